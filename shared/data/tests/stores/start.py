"""Runs a server for an object store on the loopback interface, with an empty bucket or container called `place`.

    start.py azurite|google|seaweedfs

When the server is ready, this prints one line of JSON with the environment variables for a client. It ends the server and
deletes its files when stdin is closed, so nothing outlives a test that was killed.
"""

import base64
import contextlib
import email.utils
import hmac
import http.client
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

DEPS = Path(__file__).absolute().parents[4] / ".deps"
HOST = "127.0.0.1"
#: Nothing listens here. Clients get it as their metadata service, so that they never ask a real one.
NOWHERE = f"http://{HOST}:1"
#: The machine may be busy.
START_SECONDS_MAX = 300

Variables = dict[str, str]


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


@contextlib.contextmanager
def running(command: list[str], folder: Path, variables: Variables, prepare: Callable[[], None]) -> Iterator[None]:
    """Runs a server, and repeats `prepare` until that succeeds."""
    if not Path(command[0]).exists():
        sys.exit(f"{command[0]} is not set up: run `make setup-test-all`")
    env = {"PATH": os.environ["PATH"], "HOME": str(folder), "TMPDIR": str(folder), **variables}
    with open(folder / "output", "w") as output:
        server = subprocess.Popen(command, cwd=folder, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        end = time.monotonic() + START_SECONDS_MAX
        while True:
            try:
                prepare()
                break
            except Exception as error:  # noqa: BLE001 - each client has its own errors
                if server.poll() is not None or time.monotonic() > end:
                    sys.exit(f"the server did not start: {error}\n{(folder / 'output').read_text()}")
                time.sleep(0.1)
        yield
    finally:
        server.kill()
        server.wait()


@contextlib.contextmanager
def azurite(folder: Path) -> Iterator[Variables]:
    (port,) = free_ports(1)
    account, secret = "account", b"test-secret"
    key = base64.b64encode(secret).decode()

    def create_container() -> None:
        headers = {"x-ms-date": email.utils.formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        # The method, eleven standard headers that are absent, Azure's own headers, and the resource.
        lines = ["PUT", *[""] * 11, *(f"{name}:{value}" for name, value in headers.items())]
        signed = "\n".join([*lines, f"/{account}/{account}/place", "restype:container"])
        signature = base64.b64encode(hmac.digest(secret, signed.encode(), "sha256")).decode()
        headers["Authorization"] = f"SharedKey {account}:{signature}"
        with contextlib.closing(http.client.HTTPConnection(HOST, port)) as connection:
            connection.request("PUT", f"/{account}/place?restype=container", headers=headers)
            if (status := connection.getresponse().status) != 201:
                sys.exit(f"Azurite does not create a container: status {status}")

    command = [str(DEPS / "azurite/node_modules/.bin/azurite-blob"), "--blobHost", HOST, "--blobPort", str(port)]
    command += ["--disableTelemetry", "--inMemoryPersistence", "--silent"]
    with running(command, folder, {"AZURITE_ACCOUNTS": f"{account}:{key}"}, create_container):
        address = f"http://{HOST}:{port}/{account}"
        yield {
            "AZURE_STORAGE_CONNECTION_STRING": f"AccountName={account};AccountKey={key};BlobEndpoint={address};",
            "AZURE_MSI_ENDPOINT": NOWHERE,
            **direct("AZURE"),
        }


@contextlib.contextmanager
def seaweedfs(folder: Path) -> Iterator[Variables]:
    from botocore.config import Config
    from botocore.session import Session

    key, secret = "test-key", "test-secret"
    identity = {"name": "test", "credentials": [{"accessKey": key, "secretKey": secret}], "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    names = [f"{part}.port{kind}" for part in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]
    ports = free_ports(len(names))
    command = [str(DEPS / "seaweedfs/weed"), "server", "-s3", f"-ip={HOST}", f"-dir={folder}", "-s3.config=s3.json"]
    command += [f"-{name}={port}" for name, port in zip(names, ports, strict=True)]
    command += ["-master.telemetry=false", "-master.peers=none", "-s3.port.iceberg=0", "-volume.minFreeSpace=0"]
    command += ["-master.volumeSizeLimitMB=256", "-volume.max=32"]
    command += [f"-{part}.localSocket={folder}/{part}.sock" for part in ("s3", "filer")]
    address = f"http://{HOST}:{ports[0]}"
    config = Config(retries={"total_max_attempts": 1}, proxies={}, defaults_mode="legacy")
    client = Session().create_client(
        "s3", "us-east-1", endpoint_url=address, aws_access_key_id=key, aws_secret_access_key=secret, config=config
    )

    def create_bucket() -> None:
        if not client.list_buckets()["Buckets"]:
            client.create_bucket(Bucket="place")
        # Succeeds only when the server for the data is up too.
        client.put_object(Bucket="place", Key="ready", Body=bytes(10_000))
        client.delete_object(Bucket="place", Key="ready")

    with contextlib.ExitStack() as stack:
        # No option moves these sockets.
        for name, port in zip(names[1::2], ports[1::2], strict=True):
            stack.callback(Path(f"/tmp/seaweedfs-{name.partition('.')[0]}-grpc-{port}.sock").unlink, missing_ok=True)
        stack.enter_context(running(command, folder, {}, create_bucket))
        yield {
            "AWS_ENDPOINT": address,
            "AWS_ACCESS_KEY_ID": key,
            "AWS_SECRET_ACCESS_KEY": secret,
            "AWS_METADATA_ENDPOINT": NOWHERE,
            **direct("AWS"),
        }


@contextlib.contextmanager
def google(folder: Path) -> Iterator[Variables]:
    import google_mock

    with google_mock.serving(HOST, folder / "key.json") as port:
        yield {
            "GOOGLE_BASE_URL": f"http://{HOST}:{port}",
            "GOOGLE_APPLICATION_CREDENTIALS": str(folder / "key.json"),
            "GCE_METADATA_HOST": f"{HOST}:{port}",
            "GCE_METADATA_IP": f"{HOST}:{port}",
            **direct("GOOGLE"),
        }


def direct(cloud: str) -> Variables:
    """Allows plain HTTP, and replaces any proxy of the environment with one that is not used for this host."""
    return {f"{cloud}_ALLOW_HTTP": "true", f"{cloud}_PROXY_URL": NOWHERE, f"{cloud}_PROXY_EXCLUDES": HOST}


def main() -> None:
    sys.path.append(str(DEPS / "python"))
    start = {"azurite": azurite, "google": google, "seaweedfs": seaweedfs}[sys.argv[1]]
    with tempfile.TemporaryDirectory() as folder, start(Path(folder)) as variables:
        print(json.dumps(variables), flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
