"""What the programs make of the design, confirmation, codebook, sources and Hub net in extra.tar.gz.

Each probe returns what must stay the same. Results are recorded under the probes' names, so those never change.
"""

import hashlib
import shutil
from pathlib import Path
from typing import Any

import work
from answers import Asker
from programs import BASE, Programs

TABLE = "1x1-b8-square-k4-q45-z30-tkiihhfgj.jijhefjk.7bcbijjk"
# With so many workers, each has one thread on any machine.
FIND = 'find photos --net {"name":"small_resnet","width":4,"blocks":[1]} --size 16 --epochs 24 --lose 10% --workers 64'
SOURCES = {
    "cropped": "sources/table.zip --fit crop --group-column patient",
    "padded": "sources/shards --fit pad",
    "rows": "sources/rows.parquet",
}


def ask(programs: Programs, question: str, *fields: str) -> Any:
    with Asker(programs) as asker:
        answer = asker.ask(question)
    return {field: answer[field] for field in fields} if fields else answer


def digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:16]


def files(programs: Programs, name: str) -> dict[str, str]:
    """The digest of each file in a folder, by its path there. The hidden records of a conversion are left out."""
    folder = programs.root / name
    paths = (str(file.relative_to(folder)) for file in sorted(filter(Path.is_file, folder.rglob("*"))))
    return {path: digest((folder / path).read_bytes()) for path in paths if not path.startswith(".")}


def done(programs: Programs, build: str = "photos") -> set[str]:
    return set(work.tasks(programs, build, "done"))


def confirmation(programs: Programs, options: str = "", build: str = "photos") -> Any:
    """Without its sentences, which may be reworded."""
    found = ask(programs, f"imgcalc {options} status {build}")["confirmation"]
    return {field: value for field, value in found.items() if field != "lead"}


def classes(programs: Programs, package: str, folder: str) -> Any:
    inputs = " ".join(f"{folder}/{name}" for name in files(programs, folder))
    return ask(programs, f"imgcalc-host {package} => imgcalc classify --host ADDRESS {inputs}")


def collect_garbage(programs: Programs) -> None:
    for base in (BASE, "copy"):
        programs.run(f"imgcalc gc --base {base} --older-than 0s --yes")


def the_design_keeps_its_tables_and_scores(programs: Programs) -> Any:
    return ask(programs, "imgcalc status photos", "state", "design"), ask(programs, "imgcalc explore photos --all")


def the_confirmation_keeps_its_answer_without_new_work(programs: Programs) -> Any:
    before = done(programs)
    programs.run("imgcalc confirm photos")
    return confirmation(programs), done(programs) == before


def the_backup_is_restored(programs: Programs) -> Any:
    programs.run("imgcalc --data-dir restored restore ledger.backup")
    return confirmation(programs, "--data-dir restored")


def small_files_decode_to_the_pictures_of_whole_files(programs: Programs) -> Any:
    programs.run("imgcalc decode small --codebook photos.codebook --out small-decoded")
    programs.run("imgcalc decode whole --out whole-decoded")
    decoded = files(programs, "small-decoded")
    return len(decoded), decoded == files(programs, "whole-decoded")


def the_codebook_and_the_table_write_the_same_bytes(programs: Programs) -> Any:
    format = programs.json("imgcalc inspect photos.onnx")["format"]
    programs.run("imgcalc encode inputs --codebook photos.codebook --out small-again")
    programs.run(f"imgcalc encode inputs --format {format} --out whole-again")
    return files(programs, "small-again"), files(programs, "whole-again")


def the_package_with_a_table_classifies_all_kinds_of_file(programs: Programs) -> Any:
    return [classes(programs, "photos.onnx", folder) for folder in ("inputs", "whole", "small")]


def the_int8_package_is_served(programs: Programs) -> Any:
    return classes(programs, "int8.onnx", "small")


def archives_tables_shards_and_parquet_give_the_same_datasets(programs: Programs) -> Any:
    commands = (f"imgcalc data import {source} --base fresh --name {name} --size 16" for name, source in SOURCES.items())
    return [ask(programs, command, "digest", "splits", "classes") for command in commands]


def the_same_append_adds_nothing(programs: Programs) -> Any:
    shutil.copytree(programs.root / "base", programs.root / "appended")
    return ask(programs, "imgcalc data append more --base appended --name photos", "name", "digest", "splits")


def find_imports_the_same_dataset(programs: Programs) -> Any:
    programs.run(f"imgcalc --data-dir other {FIND} --base found --spec-only")
    return ask(programs, "imgcalc data verify photos --base found", "digest")


def gc_leaves_datasets_appended_images_and_weights(programs: Programs) -> Any:
    collect_garbage(programs)
    programs.run("imgcalc repair photos --dry-run")
    names = ["photos", (programs.root / "appended-name").read_text(), *SOURCES]
    return [ask(programs, f"imgcalc data verify {name} --base {BASE}", "digest") for name in names]


def the_copy_without_pixels_keeps_its_values_and_can_be_copied(programs: Programs) -> Any:
    programs.run(f"imgcalc data columns many --base copy --format {TABLE} --copy-to second")
    values = (ask(programs, f"imgcalc data cat second/columns/{key}") for key in files(programs, "second/columns"))
    return sorted(digest(text.encode()) for text in values)


def a_new_deploy_trains_nothing_and_takes_the_old_small_files(programs: Programs) -> Any:
    before = done(programs)
    programs.run("imgcalc deploy photos --out again.onnx")
    return done(programs) == before, classes(programs, "again.onnx", "small")


def the_shared_net_trains_on(programs: Programs) -> Any:
    before = done(programs)
    programs.run("imgcalc deploy photos --format 1x1-b8-square-k6-q20-z30 --out further.onnx")
    return before < done(programs)


def the_package_of_a_hub_net_is_served_and_crops(programs: Programs) -> Any:
    return classes(programs, "vit.onnx", "wide")


def the_hub_net_trains_in_a_new_build(programs: Programs) -> Any:
    spec = (programs.root / "vit.toml").read_text()
    (programs.root / "new.toml").write_text(spec.replace("epochs = 2", "epochs = 1"))
    programs.run("imgcalc --data-dir new build new.toml")
    return ask(programs, "imgcalc --data-dir new status vit", "state", "missing", "quarantined")


def the_hub_net_is_exported_again(programs: Programs) -> Any:
    programs.run("imgcalc deploy vit --out vit-again.onnx")
    return classes(programs, "vit-again.onnx", "wide")
