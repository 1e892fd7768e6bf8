"""The second archive of a release, and the parts in which it is checked. Each part works on a copy of its own."""

import json
import sys
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import extra_programs
import extra_python
from answers import NET_TOLERANCE, TOLERANCE
from programs import HERE, Programs, extract

ARCHIVE = "extra.tar.gz"
# In the archive: the result of each probe, by its name.
EXPECTED = "expected.json"

Probe = Callable[[Programs], Any]

# The probes in the order in which they run, each with its tolerance.
PARTS: dict[str, dict[Probe, float]] = {
    "design": {
        extra_programs.the_design_keeps_its_tables_and_scores: TOLERANCE,
        extra_programs.the_confirmation_keeps_its_answer_without_new_work: TOLERANCE,
        extra_programs.the_backup_is_restored: TOLERANCE,
        extra_programs.small_files_decode_to_the_pictures_of_whole_files: TOLERANCE,
        extra_programs.the_codebook_and_the_table_write_the_same_bytes: TOLERANCE,
        extra_programs.the_package_with_a_table_classifies_all_kinds_of_file: NET_TOLERANCE,
        extra_programs.the_int8_package_is_served: 0.05,
        extra_programs.archives_tables_shards_and_parquet_give_the_same_datasets: TOLERANCE,
        extra_programs.the_same_append_adds_nothing: TOLERANCE,
        extra_programs.find_imports_the_same_dataset: TOLERANCE,
        extra_programs.gc_leaves_datasets_appended_images_and_weights: TOLERANCE,
        extra_programs.the_copy_without_pixels_keeps_its_values_and_can_be_copied: TOLERANCE,
        extra_programs.a_new_deploy_trains_nothing_and_takes_the_old_small_files: NET_TOLERANCE,
        extra_programs.the_shared_net_trains_on: TOLERANCE,
    },
    "hub": {
        extra_programs.the_package_of_a_hub_net_is_served_and_crops: NET_TOLERANCE,
        extra_programs.the_hub_net_trains_in_a_new_build: TOLERANCE,
        extra_programs.the_hub_net_is_exported_again: NET_TOLERANCE,
    },
    "python": {
        extra_python.python_decodes_small_files_to_the_same_values: TOLERANCE,
        extra_python.the_loader_keeps_ids_labels_and_names_of_appended_images: TOLERANCE,
        extra_python.the_loader_keeps_its_order: TOLERANCE,
        extra_python.the_loader_continues_from_a_saved_state: TOLERANCE,
        extra_python.the_loader_keeps_its_pictures_and_augmentation: 2e-3,
    },
}
PACKAGES = {"hub": ("torch", "onnx"), "python": ("torch", "imgcalc")}


def missing_packages(part: str) -> list[str]:
    return [package for package in PACKAGES.get(part, ()) if not find_spec(package)]


def name(probe: Probe) -> str:
    return probe.__name__.replace("_", " ")


def result(probe: Probe, programs: Programs) -> Any:
    """As it is read back from JSON, with lists instead of tuples."""
    return json.loads(json.dumps(probe(programs)))


def programs_in(folder: Path, root: Path) -> Programs:
    """The programs in `folder`, which export nets with this Python."""
    programs = Programs(folder, root)
    programs.environment |= {
        "IMGCALC_DATA_DIR": f"{HERE}/data",
        "IMGCALC_PYTHON": sys.executable,
        "HF_HUB_OFFLINE": "1",
        "OMP_NUM_THREADS": "1",
    }
    return programs


def unpack(release: Path, part: str, folder: Path, root: Path) -> Programs:
    extract(release / ARCHIVE, root)
    programs = programs_in(folder, root)
    # Every part also shows that gc leaves what it needs. In "design", a probe runs it.
    if part != "design":
        extra_programs.collect_garbage(programs)
    return programs
