"""Codings and containers for the values of a format, each configured as its documentation recommends for such integers.

Most store the values of all images as one column of i16 in the order of our own objects: chunk by chunk, where a chunk is
one anti-diagonal of one channel. A smaller keep is therefore always a prefix of the rows.
"""

import shutil
import time
from pathlib import Path

import imagecodecs
import lance.file
import numpy as np
import pcodec
import pyarrow as pa
import pyarrow.parquet as pq
import vortex as vx
import zarr
from pcodec import standalone
from zarr.codecs import BloscCodec

# Values per compressed chunk of a zarr shard (512 KiB). Larger chunks compress no better and waste more when a prefix is read.
ZARR_CHUNK = 1 << 18
# For each peer, a function that reads its values back.
READERS = {}


def store(column, chunks, triangles, images, folder):
    """Stores values with every peer and checks that they can be read back. Returns each peer's size in bytes."""
    values, ends = np.fromfile(column, np.int16), np.cumsum(chunks)
    shutil.rmtree(folder, ignore_errors=True)
    answer = []
    for name, (write, read) in COLUMNS.items():
        to = Path(folder) / str(len(answer))
        to.parent.mkdir(exist_ok=True)
        write(values, ends, to)
        READERS[name] = lambda read=read, to=to: read(to, chunks)
        files = [to] if to.is_file() else [file for file in to.rglob("*") if file.is_file()]
        answer.append([name, sum(file.stat().st_size for file in files)])
        check(name, values)
    runs = np.fromfile(triangles, np.int16).reshape(images, -1)
    files = [imagecodecs.deflate_encode(run.tobytes(), level=6, raw=True) for run in runs]
    READERS[DEFLATE] = lambda: [
        np.frombuffer(imagecodecs.deflate_decode(file, out=runs[0].nbytes, raw=True), np.int16) for file in files
    ]
    check(DEFLATE, runs.reshape(-1))
    return {"bytes": [*answer, [DEFLATE, sum(map(len, files))]]}


def check(name, values):
    if not np.array_equal(np.concatenate(READERS[name]())[: len(values)], values):
        raise ValueError(f"{name} returns different values")


def read(name):
    """Returns the CPU time to read the values that a peer stored most recently, with warm memory and caches."""
    READERS[name]()
    spent = time.process_time()
    READERS[name]()
    return {"cpu_s": time.process_time() - spent}


def write_pco(values, ends, to):
    """Writes the pco data of all chunks to one file, and their lengths to another."""
    config = pcodec.ChunkConfig(compression_level=8)
    parts = [standalone.simple_compress(part, config) for part in np.split(values, ends[:-1])]
    to.mkdir()
    (to / "chunks").write_bytes(b"".join(parts))
    np.array([len(part) for part in parts], "<u4").tofile(to / "lengths")


def read_pco(to, chunks):
    data, out, at, start = memoryview((to / "chunks").read_bytes()), np.empty(sum(chunks), np.int16), 0, 0
    for length, values in zip(np.fromfile(to / "lengths", "<u4"), chunks):
        standalone.simple_decompress_into(bytes(data[start : start + length]), out[at : at + values])
        start, at = start + length, at + values
    return [out]


def write_parquet(values, ends, to):
    schema = pa.schema([("v", pa.int16())])
    with pq.ParquetWriter(
        to, schema, compression="zstd", compression_level=3, use_dictionary=True, write_statistics=False,
        data_page_version="2.0",
    ) as writer:
        for part in np.split(values, ends[:-1]):
            writer.write_table(pa.table({"v": part}, schema=schema), row_group_size=len(part))


def read_parquet(to, chunks):
    file = pq.ParquetFile(pa.memory_map(str(to)), pre_buffer=False)
    column = file.read_row_groups(range(len(chunks)), use_threads=False)["v"]
    return [chunk.to_numpy() for chunk in column.chunks]


def write_lance(values, _ends, to):
    field = pa.field("v", pa.int16(), nullable=False, metadata={
        "lance-encoding:compression": "zstd",
        "lance-encoding:compression-level": "3",
    })
    schema = pa.schema([field])
    with lance.file.LanceFileWriter(str(to), schema, version="2.1") as writer:
        writer.write_batch(pa.table({"v": values}, schema=schema))


def read_lance(to, chunks):
    table = lance.file.LanceFileReader(str(to)).read_range(0, sum(chunks), batch_size=1 << 20).to_table()
    return [chunk.to_numpy() for chunk in table["v"].chunks]


def write_vortex(options):
    return lambda values, _ends, to: options().write(vx.array(pa.table({"v": values})), str(to))


def read_vortex(to, _chunks):
    return [batch["v"].to_numpy() for batch in vx.open(str(to)).to_arrow()]


def write_zarr(values, _ends, to):
    shard = -(-len(values) // ZARR_CHUNK) * ZARR_CHUNK
    array = zarr.create_array(
        str(to), shape=values.shape, dtype="int16", chunks=(ZARR_CHUNK,), shards=(shard,), zarr_format=3,
        compressors=BloscCodec(cname="zstd", clevel=5, shuffle="bitshuffle"), filters=None,
    )
    array[:] = values


def read_zarr(to, _chunks):
    return [zarr.open_array(str(to), mode="r")[:]]


DEFLATE = "each image: DEFLATE 6, libdeflate"
COLUMNS = {
    "pco level 8": (write_pco, read_pco),
    "Parquet, dictionary + zstd 3": (write_parquet, read_parquet),
    "Lance 2.1, zstd 3": (write_lance, read_lance),
    "Vortex, default": (write_vortex(vx.io.VortexWriteOptions.default), read_vortex),
    "Vortex, compact": (write_vortex(vx.io.VortexWriteOptions.compact), read_vortex),
    "zarr v3, sharded, Blosc zstd 5": (write_zarr, read_zarr),
}
