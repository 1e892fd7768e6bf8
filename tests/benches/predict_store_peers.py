"""The peers of `predict_store.py`, for the store at AWS_ENDPOINT. Each prints the seconds that it took after its imports.

    predict_store_peers.py daft URL MODEL OUT.parquet SIDE SETTINGS
    predict_store_peers.py fetch PATH COUNT

Daft downloads, decodes and runs the model on batches, as in its own benchmark of image classification.
`fetch` only asks for one object many times, and so shows what the store can deliver.
"""

import asyncio
import json
import os
import re
import sys
import time
from typing import Any
from urllib.parse import urlsplit

FETCH_CONNECTIONS = 768


def with_daft(source: str, model: str, out: str, side: str, settings_json: str) -> float:
    os.environ |= {"DO_NOT_TRACK": "true", "DAFT_ANALYTICS_ENABLED": "0", "DAFT_PROGRESS_BAR": "0"}
    import daft
    import numpy as np
    import onnxruntime
    import pyarrow.parquet

    start = time.perf_counter()
    settings = json.loads(settings_json)
    connections = settings.pop("max_connections", 32)
    batch = settings.pop("into_batches", None)

    @daft.cls(use_process=settings.pop("use_process", None))
    class Classifier:
        def __init__(self) -> None:
            options = onnxruntime.SessionOptions()
            options.intra_op_num_threads = 1
            self.session = onnxruntime.InferenceSession(model, options, providers=["CPUExecutionProvider"])

        @daft.method.batch(return_dtype=daft.DataType.int64())
        def answers(self, images: Any) -> Any:
            pixels = images.to_arrow().storage.flatten().to_numpy().reshape(-1, int(side), int(side), 3)
            values = pixels.transpose(0, 3, 1, 2).astype(np.float32, order="C")
            values -= 128
            return self.session.run(None, {"images": values})[0].argmax(1)

    variables = {"endpoint_url": "AWS_ENDPOINT", "region_name": "AWS_REGION", "key_id": "AWS_ACCESS_KEY_ID", "access_key": "AWS_SECRET_ACCESS_KEY"}
    access = {name: os.environ[variable] for name, variable in variables.items()}
    config = daft.io.IOConfig(s3=daft.io.S3Config(use_ssl=False, **access, **settings))
    frame = daft.from_glob_path(f"{source}/**", io_config=config)
    if batch:
        frame = frame.into_batches(batch)
    files = daft.functions.download(daft.col("path"), max_connections=connections, io_config=config)
    frame = frame.with_column("image", daft.functions.decode_image(files, mode="RGB").cast(daft.DataType.image("RGB", int(side), int(side))))
    frame = frame.select(daft.col("path").alias("file"), Classifier().answers(daft.col("image")).alias("class"))
    pyarrow.parquet.write_table(frame.to_arrow(), out)
    return time.perf_counter() - start


async def fetch(path: str, count: str) -> float:
    start = time.perf_counter()
    endpoint = urlsplit(os.environ["AWS_ENDPOINT"])
    pending = iter(range(int(count)))

    async def on_connection() -> None:
        reader, writer = await asyncio.open_connection(endpoint.hostname, endpoint.port)
        for _ in pending:
            writer.write(f"GET {path} HTTP/1.1\r\nHost: {endpoint.netloc}\r\n\r\n".encode())
            head = await reader.readuntil(b"\r\n\r\n")
            await reader.readexactly(int(re.findall(rb"Content-Length: (\d+)", head)[0]))
        writer.close()

    await asyncio.gather(*(on_connection() for _ in range(FETCH_CONNECTIONS)))
    return time.perf_counter() - start


if __name__ == "__main__":
    print(with_daft(*sys.argv[2:]) if sys.argv[1] == "daft" else asyncio.run(fetch(*sys.argv[2:])))
