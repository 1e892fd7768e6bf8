"""Tests bases in an object store, which must return the same data as those on disk."""

import multiprocessing
import os
import pickle
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest

import imgcalc

FORMAT = "1x1-b8-k5-q20"


def test_a_store_returns_the_same_data_as_a_disk_and_reads_as_many_bytes(base, url):
    on_disk = imgcalc.Dataset(base, "small", format=FORMAT, split="validation")
    ds = imgcalc.Dataset(url, "small", format=FORMAT, split="validation")
    before, bytes_before = ds.base.requests, ds.base.bytes_read
    disk_before = on_disk.base.bytes_read
    planes, labels = ds.arrays()
    expected = on_disk.arrays()
    assert np.array_equal(planes, expected[0]) and np.array_equal(labels, expected[1])
    assert ds.base.requests - before == 2 * ds.row_group_count
    assert ds.base.bytes_read - bytes_before == on_disk.base.bytes_read - disk_before
    assert np.array_equal(pickle.loads(pickle.dumps(ds))[1][0], planes[1])
    with pytest.raises(imgcalc.DataError, match="it holds other, small"):
        imgcalc.Dataset(url, format=FORMAT)


def test_a_forked_process_can_continue_to_read(url):
    ds = imgcalc.Dataset(url, "small", format=FORMAT)
    expected = ds[len(ds) - 1][0].sum()
    # Another thread may hold the lock at the moment of the fork.
    with ds.base._lock:
        child = os.fork()
        if child == 0:
            signal.alarm(300)
            status = 1
            try:
                status = 0 if sum_of_last_image(ds) == expected else 2
            finally:
                os._exit(status)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0


def test_the_parents_waiting_threads_do_not_disturb_a_forked_process(url):
    # Each connection has idle threads. A child lacks them, and reuses their stacks for its own.
    bases = [imgcalc.open_base(url) for _ in range(16)]
    key = next(iter(bases[0].list("columns")))
    expected = bytes(bases[0].get_range(key, 0, 100))

    def read():
        signal.alarm(100)
        with ThreadPoolExecutor(4) as threads:
            assert set(threads.map(lambda base: bytes(base.get_range(key, 0, 100)), bases[:2] * 6)) == {expected}

    for _ in range(5):
        child = multiprocessing.get_context("fork").Process(target=read)
        child.start()
        child.join()
        assert child.exitcode == 0


def sum_of_last_image(ds):
    group = ds.row_group_count - 1
    return next(ds.row_groups([group]))[0][-1].sum()


def test_errors_name_missing_stores_and_objects(url, place):
    with pytest.raises(imgcalc.StorageError, match="s3://nowhere/base"):
        imgcalc.Dataset("s3://nowhere/base", "small", format=FORMAT)
    with pytest.raises(imgcalc.DataError, match=f"there is no dataset small in {place}/empty"):
        imgcalc.Dataset(f"{place}/empty", "small", format=FORMAT)
    with pytest.raises(imgcalc.DataError, match="there is no datasets/0"):
        imgcalc.Dataset(url, "0" * 64, format=FORMAT)
    base = imgcalc.open_base(url)
    key = next(iter(base.list("columns")))
    length = base.list("columns")[key]
    assert len(base.get(key)) == length
    for start in (length - 5, length, length + 5):
        with pytest.raises(imgcalc.DataError, match="truncated"):
            base.get_range(key, start, start + 10)
    for outside in ("../secret", "/etc/passwd", "a//b", ""):
        with pytest.raises(imgcalc.DataError, match="not a key"):
            base.get(outside)


def test_ctrl_c_ends_the_wait_for_a_store(place, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setenv("AWS_ENDPOINT", f"http://127.0.0.1:{silent.getsockname()[1]}")
        base, connections = imgcalc.open_base(place), []

        def interrupt():
            connections.append(silent.accept()[0])
            signal.raise_signal(signal.SIGUSR1)

        before = signal.signal(signal.SIGUSR1, signal.default_int_handler)
        threading.Thread(target=interrupt).start()
        # If the store's failure came first, it would be the context of the interruption.
        with pytest.raises(KeyboardInterrupt) as interruption:
            base.get("a/b")
        assert interruption.value.__context__ is None
        signal.signal(signal.SIGUSR1, before)
        connections[0].close()


def test_a_role_is_assumed_without_the_aws_program(url, monkeypatch, tmp_path):
    profile = "role_arn = arn:aws:iam::123456789012:role/reader\nsource_profile = role\n"
    (tmp_path / "config").write_text(f"[profile role]\n{profile}aws_access_key_id = a\naws_secret_access_key = b\n")
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.setenv("AWS_PROFILE", "role")
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", os.environ["AWS_ENDPOINT"])
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert imgcalc.open_base(url).list("columns")
    monkeypatch.setenv("AWS_PROFILE", "missing")
    with pytest.raises(imgcalc.StorageError, match='AWS_PROFILE is "missing"'):
        imgcalc.open_base(url)


@pytest.mark.parametrize(
    ("variable", "value", "says"),
    [
        ("AWS_ENDPOINT", "localhost:9000", "in front of it"),
        ("AWS_ENDPOINT", "http://localhost:port", "not a valid address"),
        ("AWS_ENDPOINT", "http://localhost:9000 ", "remove the space"),
        ("AWS_ENDPOINT", "'http://localhost:9000'", "remove the quotes"),
        ("AWS_ENDPOINT", "http://key:hush@localhost:9000", "credentials do not belong there"),
        ("AWS_ALLOW_HTTP", "", "AWS_ALLOW_HTTP=true"),
        ("AWS_ALLOW_HTTP", "maybe", "true or false"),
        ("AWS_REGION", "us-east-1\n", "line break"),
        ("AWS_SECRET_ACCESS_KEY", "", "set both"),
        ("AWS_SECRET_ACCESS_KEY", "hush ", "remove the space"),
    ],
)
def test_invalid_settings_are_refused_with_the_remedy(place, monkeypatch, variable, value, says):
    monkeypatch.setenv(variable, value)
    with pytest.raises(imgcalc.StorageError, match=says) as error:
        imgcalc.open_base(place)
    assert variable in str(error.value)
    assert "hush" not in str(error.value)


def test_empty_settings_count_as_unset(place, monkeypatch):
    for variable in ("AWS_PROFILE", "AWS_SESSION_TOKEN", "AWS_ENDPOINT_URL", "AWS_REGION"):
        monkeypatch.setenv(variable, "")
    assert imgcalc.open_base(f"{place}/empty").list("datasets") == {}
