"""`imgcalc predict` on mock GPUs."""

import json
from collections import Counter
from itertools import groupby

import pytest
from node import MODEL_OPTIONS, read_table, total, write_images

IMAGES = 600


@pytest.fixture(scope="module")
def predict(inputs):
    def run(node, *options, source=inputs / "images", model="small.onnx", fails=False):
        return node.run("predict", source, "--model", inputs / model, *MODEL_OPTIONS, "--out=table.csv", *options, fails=fails)

    return run


@pytest.fixture(scope="module")
def assert_as_on_cpu(machine, predict):
    cpu = machine(2)
    assert summary(predict(cpu, "--device=cpu", "--json"))["devices"] == ["cpu"]
    assert {session["device"] for session in cpu.events("open")} == {"cpu"}
    expected = read_table(cpu.folder / "table.csv")
    assert len(expected) == IMAGES and len({row["class"] for row in expected}) == 6

    def check(node):
        for own, theirs in zip(read_table(node.folder / "table.csv"), expected, strict=True):
            assert (own["file"], own["class"]) == (theirs["file"], theirs["class"])
            assert float(own["confidence"]) == pytest.approx(float(theirs["confidence"]), abs=1e-4)

    return check


@pytest.fixture(scope="module")
def many_images(tmp_path_factory):
    folder = tmp_path_factory.mktemp("many")
    write_images(folder, 2000, 16)
    return folder


def summary(ended):
    return json.loads(ended.stdout)


def devices(events):
    return sorted(int(event["device"]) for event in events)


def left_out(found):
    return {one["device"]: one["reason"] for one in found["devices_left_out"]}


def test_eight_gpus_share_ten_thousand_files_in_full_batches(machine, predict, tmp_path):
    write_images(tmp_path / "images", 10_000, 16)
    # A model that is slow on the CPU must not get small batches on a GPU.
    node = machine(8, SIM_CPU_MS=80, SIM_CORES=16)
    found = summary(predict(node, "--json", source=tmp_path / "images"))
    assert (found["rows"], found["errors"], found["halved_batch"]) == (10_000, 0, None)
    assert found["devices"] == [f"cuda:{number}" for number in range(8)] and not left_out(found)
    assert devices(node.on_gpus("open")) == list(range(8))
    batches = node.on_gpus("run")
    assert 10_000 <= total(batches, "images") <= 11_000
    assert len(batches) <= 11_000 / 32 + 8
    assert min(Counter(devices(batches)).values()) >= 10 and len(set(devices(batches))) == 8
    assert total(batches, "planned") <= 2 * 8
    # The runtime for CUDA 12 plans at every change of shape.
    in_turn = sorted(batches, key=lambda batch: batch["device"])
    assert len(list(groupby((batch["device"], batch["inputs"]) for batch in in_turn))) <= 4 * 8
    assert all(batch["inputs"].startswith("uint8:") for batch in batches)


def test_the_sessions_outlive_the_rounds_of_faster(machine, predict, assert_as_on_cpu):
    node = machine(2)
    found = summary(predict(node, "--faster", "--json"))
    assert found["faster"]["proofs"] == []
    sessions = Counter((session["net"], session["device"]) for session in node.on_gpus("open"))
    assert set(sessions.values()) == {1}
    assert_as_on_cpu(node)


def test_a_shortage_halves_the_batch_and_says_so(machine, predict, assert_as_on_cpu):
    node = machine(1, SIM_MAX_BATCH=16)
    assert "halved to 16, for lack of memory" in predict(node).stdout
    sizes = Counter(int(batch["images"]) for batch in node.on_gpus("run"))
    assert 16 * sizes[16] >= IMAGES - 16 and len(node.on_gpus("shortage")) == 1
    assert len(node.on_gpus("open")) == 1
    assert_as_on_cpu(node)


def test_bad_gpus_are_named_and_the_others_answer(machine, predict, assert_as_on_cpu):
    # GPU 0 is full, 1 has room only for the trial, and 2 breaks during the run.
    node = machine(5, SIM_FULL=0, SIM_MAX_BATCH="32,0,32", SIM_BROKEN=2, SIM_BROKEN_AFTER=3)
    ended = predict(node, "--json")
    reasons = left_out(summary(ended))
    assert list(reasons) == ["cuda:0", "cuda:1", "cuda:2"] and all(f"{name} is left out" in ended.stderr for name in reasons)
    assert "out of memory" in reasons["cuda:0"] and "allocate" in reasons["cuda:1"] and "ECC" in reasons["cuda:2"]
    assert {"cuda:3", "cuda:4"} <= set(summary(ended)["devices"]) <= {"cuda:2", "cuda:3", "cuda:4"}
    assert set(devices(node.on_gpus("run"))) == {2, 3, 4} and len(node.on_gpus("fault")) == 1
    assert_as_on_cpu(node)


def test_the_device_counts_among_the_visible_gpus(machine, predict, assert_as_on_cpu):
    node = machine(8, CUDA_VISIBLE_DEVICES="4,5,6,7")
    assert summary(predict(node, "--device=cuda:1,3", "--json"))["devices"] == ["cuda:1", "cuda:3"]
    assert {session["device"] for session in node.events("open")} == {"cpu", "5", "7"}
    assert_as_on_cpu(node)
    assert "cuda:2" in predict(machine(2), "--device=cuda:2", fails=True).stderr


def test_without_a_usable_gpu_the_cpu_answers_unless_one_is_required(machine, predict, assert_as_on_cpu):
    node = machine(2, SIM_FULL="0,1")
    refusal = predict(node, "--device=cuda", fails=True).stderr
    assert "requires a GPU" in refusal and "out of memory" in refusal
    found = summary(predict(node, "--json"))
    assert found["devices"] == ["cpu"] and list(left_out(found)) == ["cuda:0", "cuda:1"]
    assert_as_on_cpu(node)


def test_a_gpu_without_room_for_one_image_names_the_way_on(machine, predict, assert_as_on_cpu):
    node = machine(1, SIM_MAX_BATCH=0)
    assert "--device cpu" in " ".join(predict(node, fails=True).stderr.split())
    predict(node, "--device=cpu")
    assert_as_on_cpu(node)


def test_many_cores_share_one_copy_of_the_weights(machine, predict, assert_as_on_cpu):
    node = machine(0, SIM_CORES=24)
    predict(node)
    # The other process only examines the model.
    (process, _), *_ = Counter(batch["process"] for batch in node.events("run")).most_common()
    assert len(node.events("open", process=process)) == 1
    assert_as_on_cpu(node)


@pytest.mark.parametrize("cuda", [13, 12])
def test_the_real_runtime_uploads_bytes_and_plans_rarely(machine, predict, many_images, cuda):
    node = machine(2, f"gpu-null-{cuda}")
    found = summary(predict(node, "--json", source=many_images, model="224.onnx"))
    assert (found["rows"], found["devices"]) == (2000, ["cuda:0", "cuda:1"])
    # Warm-ups count too. All outputs are zero, so the check of batches fails, and the images then run singly.
    assert 3 * 224 * 224 <= total(node.events("upload"), "bytes") / 2000 <= 160_000
    assert set(devices(node.events("convolution"))) == {0, 1} and len(node.events("plan")) <= 2 * 5
