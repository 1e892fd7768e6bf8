"""Sphinx's configuration for `make site`.

The pages are written for GitHub, so they hold no navigation and link to any file of the repository. Sphinx therefore reads a
copy, which has the same paths, the navigation, and a page for each file or folder that a link leads to.
"""

import os
import re
import shutil
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
# These lists only give the order: other pages of the folder follow them.
TUTORIALS = "format-and-net cluster predictions"
GUIDES = {
    "Set up": "install sources gpu",
    "Find a format and a net": "two-budgets learning deploy",
    "Run a model": "predict predictor serve",
    "Make it faster or smaller": "faster model formats classes confirm",
    "Store images": "convert only-copy data storage",
    "Train": "photos nets detection loader frameworks",
    "Steer the search": "builds budget cost searches web",
    "Use many machines": "group scale containers skypilot ec2 google-cloud azure monitoring",
    "Keep your data": "upgrade",
}
REFERENCE = "commands spec limits"
PYTHON = "shared/bindings/python/README.md"
PROJECT = ["docs/architecture.md", "CONTRIBUTING.md", "CHANGELOG.md"]
# Sphinx shows these as pictures or offers them for download.
COPIED = {".gif", ".ipynb", ".jpg", ".json", ".png", ".svg", ".webp"}
LINK = re.compile(r"(?:\]\(|^\[[^]]+\]: +)([^\s#)]+)", re.MULTILINE)

project = html_title = "Image Calculator"
extensions = ["myst_parser", "autoapi.extension"]
root_doc = "README"
html_theme = "furo"
html_copy_source = html_show_copyright = False
# It would turn the two hyphens of an option into a dash.
smartquotes = False
highlight_language = "text"
suppress_warnings = [
    # Like GitHub, show code plainly if its language is unknown.
    "misc.highlighting_failure",
    # AutoAPI misses constants that are assigned as a tuple.
    "autoapi.python_import_resolution",
]
myst_heading_anchors = 6
myst_enable_extensions = ["strikethrough", "tasklist"]

autoapi_dirs = [str(ROOT / "shared/bindings/python/python/imgcalc")]
autoapi_root = "python"
autoapi_options = ["members", "undoc-members", "imported-members", "inherited-members", "special-members", "show-module-summary"]
autoapi_own_page_level = "function"
autoapi_add_toctree_entry = False
default_role = "code"
python_use_unqualified_type_names = True
python_maximum_signature_line_length = 90
toc_object_entries_show_parents = "hide"


def pages_in(folder: str, first: str = "") -> list[str]:
    found = sorted(str(path.relative_to(ROOT)) for path in (ROOT / folder).rglob("*.md"))
    listed = [f"{folder}/{name}.md" for name in ["README", *first.split()]]
    return [page for page in dict.fromkeys(listed + found) if page in found]


def toctree(pages: list[str], *options: str) -> str:
    return "\n".join(["\n\n```{toctree}", ":maxdepth: 1", *options, "", *pages, "```\n"])


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def copy(name: str, to: Path, done: set[str]) -> None:
    """Copies a file or folder, and all that it links to. Broken links are left for Sphinx to report."""
    path = ROOT / name
    if name in done or name.startswith("..") or not path.exists():
        return
    done.add(name)
    # MyST resolves a link to NAME with the page NAME.md, so no link has to be rewritten.
    head = f"---\norphan: true\nno-search: true\n---\n# `{name}`\n\n"
    links = []
    if path.is_dir():
        links = sorted(f"{path.name}/{child.name}" for child in path.glob("[!.]*") if child.name != "__pycache__")
        write(to / f"{name}.md", head + "".join(f"- [`{link}`]({link})\n" for link in links))
    elif path.suffix == ".md":
        text = path.read_text(encoding="utf-8")
        links = LINK.findall(text)
        write(to / name, text)
    elif path.suffix in COPIED or b"\0" in path.read_bytes():
        (to / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, to / name)
    else:
        write(to / f"{name}.md", f"{head}~~~~~~~~{path.suffix[1:]}\n{path.read_text(encoding='utf-8')}\n~~~~~~~~\n")
    for link in links:
        copy(os.path.relpath(path.parent / link, ROOT), to, done)


def gather(to: Path) -> None:
    done: set[str] = set()
    # All of docs is copied, so that Sphinx reports a page that no section takes.
    for page in ["README.md", PYTHON, *PROJECT, *pages_in("docs")]:
        copy(page, to, done)

    def topic(title: str, pages: list[str]) -> str:
        name = f"{title.lower().replace(' ', '-')}.md"
        write(to / name, f"# {title}{toctree(pages)}")
        return name

    guides = pages_in("docs/guide", " ".join(GUIDES.values()))
    topics = {title: [page for page in guides if Path(page).stem in names.split()] for title, names in GUIDES.items()}
    topics["More guides"] = [page for page in guides if not any(page in pages for pages in topics.values())]
    notes = sorted(name for name in done - {"README.md", PYTHON, *PROJECT} if name.endswith(".md") and not name.startswith("docs/"))
    sections = {
        "Tutorials": pages_in("docs/tutorials", TUTORIALS),
        "Guides": [topic(title, pages) for title, pages in topics.items() if pages],
        "Reference": pages_in("docs/reference", REFERENCE),
        "Python": [f"The package <{PYTHON}>", "API reference <python/imgcalc/index>"],
        "Benchmarks": pages_in("docs/benchmarks"),
        "Project": [*PROJECT, topic("Notes on the code", notes)],
    }
    with (to / "README.md").open("a", encoding="utf-8") as home:
        home.writelines(toctree(pages, ":hidden:", f":caption: {title}") for title, pages in sections.items() if pages)


def is_private(_app: Any, what: str, name: str, member: Any, *_: Any) -> bool | None:
    """The public API is what the package exports, without modules and undocumented special methods. None lets AutoAPI decide."""
    return True if what == "module" or (name.endswith("__") and not member.docstring) else None


def setup(app: Any) -> None:
    gather(Path(app.srcdir))
    app.connect("autoapi-skip-member", is_private)
    # Links lead to README.html, but a web server looks for index.html.
    app.connect("build-finished", lambda _, error: error or shutil.copyfile(app.outdir / "README.html", app.outdir / "index.html"))
