"""The further archives of a release, and the parts in which they are checked."""

import json
import sys
import tarfile
from collections.abc import Callable, Iterator
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import extra_programs
import extra_python
import faster_programs
import faster_python
import faster_receipts
import joint_columns
import joint_commands
import joint_programs
import joint_tables
import model_data
import model_programs
import model_python
import table_builds
import table_claims
import table_programs
import table_python
from answers import NET_TOLERANCE, TOLERANCE
from programs import HERE, Programs, extract

EXTRA = "extra.tar.gz"
MODEL = "model.tar.gz"
FASTER = "faster.tar.gz"
# Tables repeat much, so xz takes a quarter of the bytes of gzip.
TABLES = "tables.tar.xz"
JOINT = "joint.tar.xz"
# In each archive: the result of each probe, by its name.
EXPECTED = "expected.json"

# Recorded results that are about new builds.
NOT_STORED = {"a new find keeps its fields and can be deployed", "the specs run as new builds"}

# Places in a probe's result that held only while a continued search kept the rules of its release.
REPLANNED = {
    ("a55b8344", "the same find does no new work"): [0],
    ("a55b8344", "the interrupted find goes on"): [1],
    ("2a150bc2", "the same search does no new work"): [0],
    ("2a150bc2", "the interrupted student goes on from its checkpoint"): [2],
    ("2a150bc2", "the half filled table is kept and completed"): [1, 2],
}

Probe = Callable[[Programs], Any]

# The probes in the order in which they run, each with its tolerance.
EXTRA_PARTS: dict[str, dict[Probe, float]] = {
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
MODEL_PARTS: dict[str, dict[Probe, float]] = {
    "model": {
        model_programs.the_finished_build_keeps_its_answer_and_candidates: TOLERANCE,
        model_programs.the_same_find_does_no_new_work: TOLERANCE,
        model_programs.the_interrupted_find_goes_on: TOLERANCE,
        model_programs.the_backup_is_restored: TOLERANCE,
        model_programs.the_package_describes_itself: TOLERANCE,
        model_programs.the_package_classifies_images_and_small_files: NET_TOLERANCE,
        model_programs.the_codebook_writes_the_same_small_files_and_reads_them: TOLERANCE,
        model_programs.a_new_deploy_takes_the_old_small_files: NET_TOLERANCE,
        model_programs.the_cascade_of_three_steps_answers: NET_TOLERANCE,
        model_programs.the_cascade_is_deployed_again_without_training: TOLERANCE,
    },
    "data": {
        model_data.a_converted_folder_gets_only_what_is_new: TOLERANCE,
        model_data.a_converted_folder_refuses_another_storage: TOLERANCE,
        model_data.unfinished_shards_are_completed: TOLERANCE,
        model_data.a_converted_base_keeps_its_values_through_gc: TOLERANCE,
        model_data.a_converted_base_gets_only_what_is_new: TOLERANCE,
        model_data.a_half_encoded_conversion_is_completed: TOLERANCE,
        model_data.an_encoded_conversion_is_mixed_by_parts: TOLERANCE,
        model_data.the_dataset_without_pixels_keeps_its_parts_through_gc: TOLERANCE,
        model_data.it_knows_its_images_and_takes_more: TOLERANCE,
        model_data.it_is_copied: TOLERANCE,
        model_data.a_part_of_it_is_removed: TOLERANCE,
    },
    "python": {
        model_python.python_decodes_small_files_to_the_same_pictures: TOLERANCE,
        model_python.python_takes_the_steps_of_the_cascade: NET_TOLERANCE,
        model_python.the_loader_reads_the_converted_base_by_the_name_of_its_build: 2e-3,
        model_python.the_loader_reads_each_version: 2e-3,
        model_python.the_loader_continues_on_the_version_of_its_state: TOLERANCE,
        model_python.the_loader_draws_the_same_weighted_subset: TOLERANCE,
    },
}
FASTER_PARTS: dict[str, dict[Probe, float]] = {
    "faster": {
        faster_programs.the_finished_build_keeps_its_answer_and_students: TOLERANCE,
        faster_programs.the_same_search_does_no_new_work: TOLERANCE,
        faster_programs.the_interrupted_student_goes_on_from_its_checkpoint: TOLERANCE,
        faster_programs.the_backup_is_restored: TOLERANCE,
        faster_programs.a_lost_table_of_labels_is_written_again: TOLERANCE,
        faster_programs.the_half_filled_table_is_kept_and_completed: TOLERANCE,
        faster_programs.the_package_describes_itself: TOLERANCE,
        faster_programs.student_and_model_answer_ordinary_and_converted_files: NET_TOLERANCE,
        faster_programs.posted_files_are_answered_and_audited: NET_TOLERANCE,
        faster_programs.the_name_of_the_build_encodes_the_same_files: TOLERANCE,
        faster_programs.a_new_deploy_after_gc_takes_the_old_files: NET_TOLERANCE,
        faster_programs.the_segmenter_and_the_tagger_keep_their_answers: TOLERANCE,
        faster_programs.the_host_gives_regions_and_labels: NET_TOLERANCE,
    },
    "receipts": {
        faster_receipts.old_results_are_verified: NET_TOLERANCE,
        faster_receipts.another_run_converts_nothing: TOLERANCE,
        faster_receipts.a_skipped_image_is_converted_once_it_is_mended: TOLERANCE,
        faster_receipts.lost_masks_and_boxes_are_noticed_and_made_again: TOLERANCE,
        faster_receipts.a_changed_original_keeps_its_former_result: TOLERANCE,
        faster_receipts.checksums_find_damage_after_the_original_is_gone: TOLERANCE,
    },
    "python": {
        faster_python.python_takes_the_steps_of_students_and_gets_labels: NET_TOLERANCE,
        faster_python.a_new_drop_in_file_gives_the_same_outputs: 2e-3,
    },
}
TABLES_PARTS: dict[str, dict[Probe, float]] = {
    "tables": {
        table_programs.finished_tables_need_no_work: TOLERANCE,
        table_programs.deleted_tables_are_written_again: TOLERANCE,
        table_programs.new_tables_have_the_same_columns_and_answers: NET_TOLERANCE,
        table_programs.only_new_and_changed_files_are_answered: NET_TOLERANCE,
        table_programs.another_model_and_an_edited_table_are_refused: NET_TOLERANCE,
        table_programs.the_killed_table_goes_on: NET_TOLERANCE,
        table_programs.the_killed_table_goes_on_with_a_pool: NET_TOLERANCE,
        table_programs.old_columns_give_the_answers_of_the_files: NET_TOLERANCE,
        table_programs.old_columns_take_more_images: NET_TOLERANCE,
    },
    "proofs": {
        table_programs.the_table_with_a_student_keeps_its_rows_and_its_proof: NET_TOLERANCE,
        table_programs.the_killed_proof_goes_on: NET_TOLERANCE,
        table_programs.the_killed_student_goes_on_under_its_proof: NET_TOLERANCE,
        table_programs.the_stored_student_answers_added_files: NET_TOLERANCE,
    },
    "protection": {
        table_builds.builds_keep_their_answers: TOLERANCE,
        table_builds.the_same_searches_train_nothing: NET_TOLERANCE,
        table_builds.the_noted_students_are_offered_for_a_changed_folder: NET_TOLERANCE,
        table_builds.packages_describe_themselves_and_are_served: NET_TOLERANCE,
        table_builds.a_new_deploy_after_gc_gives_the_same_answers: NET_TOLERANCE,
        table_builds.pools_with_an_image_or_a_file_give_the_same_pods: NET_TOLERANCE,
    },
    "parquet": {
        table_python.parquet_tables_keep_their_types_and_rows: NET_TOLERANCE,
    },
    "python": {
        table_python.tables_of_a_converted_model_and_of_settings_beside_a_file_go_on: NET_TOLERANCE,
        table_python.the_predictor_takes_every_kind_of_input: NET_TOLERANCE,
        table_python.the_pickled_predictor_opens_without_its_file: NET_TOLERANCE,
        table_python.python_continues_a_table_and_raises_its_error: NET_TOLERANCE,
    },
}
JOINT_PARTS: dict[str, dict[Probe, float]] = {
    "joint": {
        joint_programs.the_finished_search_opens_and_explains: TOLERANCE,
        joint_programs.the_same_spec_trains_nothing: TOLERANCE,
        joint_programs.the_finished_search_deploys_the_same_net_after_gc: NET_TOLERANCE,
        joint_columns.packages_describe_themselves_and_are_served: NET_TOLERANCE,
        joint_columns.stored_columns_keep_their_values: NET_TOLERANCE,
        joint_columns.converted_columns_take_more_images: NET_TOLERANCE,
    },
    "budgets": {
        joint_programs.a_raised_budget_continues_the_finished_search: NET_TOLERANCE,
        joint_programs.budgets_stay_in_the_ledger_and_its_backup: TOLERANCE,
        joint_programs.the_refused_build_goes_on_with_a_larger_budget: NET_TOLERANCE,
    },
    "killed": {
        joint_programs.killed_searches_open_with_their_results_and_spending: TOLERANCE,
        joint_programs.the_same_find_continues_the_killed_search: NET_TOLERANCE,
        joint_programs.the_same_spec_continues_the_killed_trials: NET_TOLERANCE,
    },
    "truncated": {
        joint_programs.the_search_with_truncated_nets_opens_and_trains_nothing: TOLERANCE,
        joint_programs.the_truncated_net_is_deployed_again: NET_TOLERANCE,
    },
    "reuse": {
        joint_tables.tables_are_written_again_from_their_answers: TOLERANCE,
        joint_tables.moved_images_and_a_table_beside_reuse_the_answers: NET_TOLERANCE,
        joint_tables.the_limited_table_keeps_its_answers_for_the_full_run: NET_TOLERANCE,
        joint_tables.the_killed_table_goes_on: NET_TOLERANCE,
    },
    "heads": {
        joint_tables.the_table_with_a_head_keeps_its_rows_and_its_proof: TOLERANCE,
        joint_tables.the_killed_head_goes_on_with_its_kept_features: NET_TOLERANCE,
    },
    "parquet": {
        joint_tables.the_parquet_table_keeps_its_types_and_rows: TOLERANCE,
    },
    "python": {
        joint_columns.python_loads_old_and_new_columns_and_the_packages: 2e-3,
    },
}
# The folder of JOINT in which each part runs.
JOINT_FOLDERS = {
    **dict.fromkeys(("joint", "budgets", "python"), "done"),
    **dict.fromkeys(("reuse", "heads", "parquet"), "predictions"),
    "killed": "half",
    "truncated": "truncated",
}
ARCHIVES = {EXTRA: EXTRA_PARTS, MODEL: MODEL_PARTS, FASTER: FASTER_PARTS, TABLES: TABLES_PARTS, JOINT: JOINT_PARTS}
PARTS = tuple(dict.fromkeys(part for parts in ARCHIVES.values() for part in parts))
PACKAGES = {"hub": ("torch", "onnx"), "python": ("torch", "onnx", "onnxruntime", "imgcalc"), "parquet": ("pyarrow",)}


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


def expected(archive: Path) -> dict[str, Any]:
    with tarfile.open(archive) as packed:
        return json.load(packed.extractfile(next(entry for entry in packed if Path(entry.name) == Path(EXPECTED))))


def prepared(archive: Path, part: str, folder: Path, temporary: Path) -> Iterator[tuple[Probe, Programs]]:
    """The probes of a part, each with the programs in an unpacked copy. Those of EXTRA share one, and build on each other."""
    for number, probe in enumerate(ARCHIVES[archive.name][part]):
        root = temporary / (part if archive.name == EXTRA else f"{part}-{probe.__name__}")
        programs = programs_in(folder, root)
        if archive.name == JOINT:
            joint_commands.unpack(archive, root, JOINT_FOLDERS[part])
            joint_commands.set_variables(programs)
        elif not root.exists():
            extract(archive, root)
        if archive.name == TABLES:
            table_claims.move(root, table_claims.RECORDED, programs.root)
        # These parts also show that gc leaves what they need. In the others, probes run it.
        if archive.name == EXTRA and part != "design" and number == 0:
            extra_programs.collect_garbage(programs)
        yield probe, programs
