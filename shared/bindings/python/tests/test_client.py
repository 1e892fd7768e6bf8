"""Starts builds and reads their results, using a real server with a real worker."""

import json
import os
import subprocess
import time

import imgcalc
import matplotlib
import pytest
from conftest import SPEC, prepared

matplotlib.use("agg")


def ask(client, *arguments):
    command = [prepared("IMGCALC_TEST_PROGRAM"), "--data-dir", client.folder, *arguments, "--json"]
    return json.loads(subprocess.run(command, check=True, capture_output=True).stdout)


def test_data_frames_equal_the_command_line(client, build):
    expected = {row["format"]: row for row in ask(client, "explore", build.id, "--all")}
    formats = build.formats()
    assert len(formats) == len(expected) == 3
    for row in formats.to_dict("records"):
        assert row == expected[row["format"]]
    chain = build.trainings().query("stage == 'chain'").to_dict("records")
    for training, link in zip(chain, ask(client, "status", build.id)["chain"], strict=True):
        assert (training["input"], training["curve"]) == (link["format"], link["curve"])
        assert all(training[name] == expected[link["format"]][name] for name in ("accuracy", "time_us", "bytes"))
    assert set(build.tasks()["status"]) == {"done"}
    assert build.id in client.builds()["id"].tolist()
    assert build.status()["state"] == "done" and build.log()


def test_a_dataset_can_be_opened_in_the_best_format(client, build):
    best = build.best(time="2x fastest", space="4KiB")
    assert best == ask(client, "explore", build.id, "--time", "2x fastest", "--space", "4KiB")[0]
    dataset = imgcalc.Dataset(str(client.folder / "base"), "small", format=best, images=10)
    assert str(dataset.format) == best["format"]
    assert dataset.arrays()[0].shape == (10, *dataset.shape)
    with pytest.raises(imgcalc.BuildError, match="the smallest format takes"):
        build.best(space="1B")


def test_a_plot_has_formats_and_baselines(build):
    axes = build.plot("bytes")
    assert [entry.get_text() for entry in axes.get_legend().get_texts()] == ["predicted", "measured", "baselines"]


def test_notebooks_show_the_report_in_a_frame(build, tmp_path):
    report = build.report()
    report.save(tmp_path / "report.html")
    assert build.best()["format"] in (tmp_path / "report.html").read_text(encoding="utf-8")
    frame = report._repr_html_()
    assert frame.startswith("<iframe srcdoc=") and frame.count('"') == 6


def test_a_build_can_be_paused_resumed_and_cancelled(client, build):
    training = {**SPEC["training"], "epochs": 10_000}
    endless = client.submit({**SPEC, "name": "endless", "base": str(client.folder / "base"), "training": training})
    steps = [(endless.pause, "paused"), (endless.resume, "running"), (endless.cancel, "cancelled")]
    for step, state in steps:
        step()
        assert endless.status()["state"] == state
    with pytest.raises(imgcalc.BuildError, match="was cancelled"):
        endless.wait(progress=False)
    with pytest.raises(imgcalc.BuildError, match="has already ended"):
        build.pause()


def test_a_forked_process_does_not_keep_the_server_running(tmp_path):
    client = imgcalc.Client(data_dir=tmp_path, program=prepared("IMGCALC_TEST_PROGRAM"))
    assert os.getpgid(client._server.pid) != os.getpgid(0), "Ctrl-C would stop the server"
    child = os.fork()
    if child == 0:
        time.sleep(60)
        os._exit(0)
    client.close()
    running = os.waitpid(child, os.WNOHANG) == (0, 0)
    os.kill(child, 9)
    assert running, "close() waited for the forked process"


def test_errors_say_what_is_wrong(client, tmp_path):
    with pytest.raises(imgcalc.BuildError, match="line 2: "):
        client.submit('name = "x"\ndataset = 3\nbase = "base"\n')
    with pytest.raises(imgcalc.BuildError, match="there is no build"):
        client.build("other")
    with pytest.raises(imgcalc.BuildError, match="has no token"):
        imgcalc.Client("http://127.0.0.1:1/")
    with pytest.raises(imgcalc.BuildError, match="cannot be started"):
        imgcalc.Client(program=tmp_path / "missing")
    stranger = imgcalc.Client(f"{client._address}#token={'0' * 64}")
    with pytest.raises(imgcalc.BuildError, match="this needs the token"):
        stranger.builds()


def test_a_server_does_not_outlive_its_client(tmp_path):
    os.makedirs(tmp_path / "data")
    client = imgcalc.Client(data_dir=tmp_path / "data", workers=1, program=prepared("IMGCALC_TEST_PROGRAM"))
    server = client._server
    del client
    assert server.wait(60) == 0


def test_a_confirmation_leads_the_status_and_equals_the_command_line(client, capsys):
    build = client.submit({**SPEC, "name": "confirmed", "base": str(client.folder / "base")}).wait(progress=False)
    with pytest.raises(imgcalc.BuildError, match="no finished confirmation"):
        build.confirmation()
    with pytest.raises(imgcalc.BuildError, match="one percentage point is written 1%"):
        build.confirm(lose=1)
    found = build.confirm(lose="2%", goal="time", trainings=1).wait().confirmation()
    assert (found["lose"], found["for"]) == (0.02, "time")
    assert found["lead"]["headline"] in capsys.readouterr().err
    assert found == ask(client, "confirm", build.id)
