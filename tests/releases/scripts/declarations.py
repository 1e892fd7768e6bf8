"""Reads the names that a checkout declares: gRPC, Python, C, JavaScript, metrics and environment variables."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path


def only_file(source: Path, pattern: str) -> Path:
    """The file under `shared` that matches, wherever the bindings are kept."""
    files = (source / "shared").rglob(pattern)
    (file,) = (file for file in files if not {"target", "node_modules", "site-packages"} & set(file.relative_to(source).parts))
    return file


def without_comments(file: Path) -> str:
    return re.sub(r"/\*.*?\*/|//[^\n]*", "", file.read_text(), flags=re.DOTALL)


def rust(source: Path) -> str:
    """The Rust code of the programs, without its tests."""
    folders = ("cluster/src", "coordinator/src", "coordinator/*/src", "proto/src", "shared/*/src", "worker/src", "worker/*/src")
    files = sorted(file for folder in folders for file in source.glob(f"{folder}/**/*.rs"))
    files = [file for file in files if not re.search(r"tests(/|\.rs)", str(file.relative_to(source)))]
    return "\n".join(re.split(r"#\[cfg\(test\)\]\nmod \w+ \{", file.read_text())[0] for file in files)


def variables(source: Path) -> Iterator[str]:
    """The environment variables that the programs name, without the two that give tests recorded times."""
    text = rust(source)
    yield from re.findall(r'"(?!IMGCALC_TEST_TIMES|IMGCALC_TEST_RUN)((?:IMGCALC|AWS|AZURE|GOOGLE|HF|ORT|XDG|CUDA)_[A-Z_]*[A-Z])"', text)
    # `Settings::own` puts the prefix of the store's cloud before a name.
    for name in re.findall(r'\.own\("([A-Z_]+)"\)', text):
        yield from (f"{cloud}_{name}" for cloud in ("AWS", "AZURE", "GOOGLE"))


def metrics(source: Path) -> Iterator[str]:
    """Metrics with their types, without the prefix. A server leaves out those that have no values, such as the pools'."""
    yield from (f"{name} {kind}" for kind, name in re.findall(r'\b(gauge|counter)\(\s*"(\w+)"', rust(source)))


def grpc(source: Path) -> Iterator[str]:
    """Methods with their messages, fields with their types and numbers, and the values of enums."""
    for file in source.glob("proto/proto/*.proto"):
        scopes: list[str] = []
        for text, end in re.findall(r"([^;{}]*)([;{}])", without_comments(file)):
            words = text.split()
            if end == "{" or words[:1] == ["package"]:
                scopes.append(words[1])
            elif end == "}":
                scopes.pop()
            elif words and words[0] not in ("syntax", "import", "option", "reserved"):
                yield " ".join([".".join(scopes), *words]).split(" [")[0]


def python(source: Path) -> Iterator[str]:
    """Public names, and parameters with their positions, and with `optional` if they have a default."""
    package = only_file(source, "imgcalc/__init__.py").parent
    modules = {file.stem: ast.parse(file.read_text()).body for file in package.glob("*.py*")}
    (public,) = (ast.literal_eval(node.value) for node in modules["__init__"] if ast.unparse(node).startswith("__all__ ="))
    yield from (f"imgcalc.{name}" for name in public)
    imports = (node for node in modules["__init__"] if isinstance(node, ast.ImportFrom) and node.module in modules)
    for module, name in ((node.module, alias.name) for node in imports for alias in node.names if alias.name in public):
        for node in modules[module]:
            if getattr(node, "name", None) == name:
                yield from python_names(node, f"imgcalc.{name}")
    for node in modules.get("export", []):
        if not getattr(node, "name", "_").startswith("_"):
            yield from python_names(node, f"imgcalc.export.{node.name}")


def python_names(node: ast.stmt, name: str) -> Iterator[str]:
    yield name
    if isinstance(node, ast.ClassDef):
        for member in node.body:
            own = member.target.id if isinstance(member, ast.AnnAssign) else getattr(member, "name", "_")
            if not own.startswith("_") or own.endswith("__"):
                yield from python_names(member, f"{name}.{own}")
    elif isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
        arguments = node.args
        positional = [one.arg for one in arguments.posonlyargs + arguments.args if one.arg not in ("self", "cls")]
        yield from (f"{name}({parameter}) at {index}" for index, parameter in enumerate(positional))
        yield from (f"{name}({one.arg})" for one in arguments.args + arguments.kwonlyargs if one.arg not in ("self", "cls"))
        optional = positional[len(positional) - len(arguments.defaults) :]
        optional += [one.arg for one, default in zip(arguments.kwonlyargs, arguments.kw_defaults) if default]
        yield from (f"{name}({parameter}) optional" for parameter in optional)


def c(source: Path) -> Iterator[str]:
    """Whole declarations: structs are passed by value, so even a new field breaks compiled callers."""
    text = re.sub(r'(?m)^(#.*|extern "C" \{|\})$', "", without_comments(only_file(source, "imgcalc.h")))
    yield from (" ".join(found.split()) for found in re.findall(r"((?:[^;{]|\{[^}]*\})+);", text))


def javascript(source: Path) -> Iterator[str]:
    """Exported names, and the members, parameters and options within them."""
    for export in re.split(r"(?m)^export ", without_comments(only_file(source, "index.d.ts")))[1:]:
        kind, name, rest = re.split(r"\W+", export, maxsplit=2)
        yield f"{kind} {name}"
        for member in rest.split(";\n") if kind in ("class", "interface") else [f"{name}({rest}"]:
            words = re.findall(r"(\w+)\??[:(]", member)
            path = f"{name}.{words[0]}" if kind in ("class", "interface") and words else name
            yield f"{kind} {path}"
            yield from (f"{kind} {path} {word}" for word in words[1:])


READERS = {"variable": variables, "metric": metrics, "grpc": grpc, "python": python, "c": c, "javascript": javascript}
