"""The peers of `make bench-storage`. They run on one core, because the benchmark measures CPU time."""

import os

ALL_CORES = sorted(os.sched_getaffinity(0))
os.sched_setaffinity(0, ALL_CORES[-1:])

# Libraries determine the number of cores when they are loaded.
import columns  # noqa: E402
import containers  # noqa: E402
import images  # noqa: E402
import peer  # noqa: E402

peer.serve(
    store=columns.store,
    read=columns.read,
    pack=containers.pack,
    timed=containers.timed,
    pictures=images.pictures,
    read_pictures=images.read_pictures,
    decode_all=lambda **request: images.decode_all(cores=ALL_CORES, **request),
)
