"""Measures how `imgcalc predict` grows with the number of images in tar shards, and checks every row.

It needs Linux, 11 GB in CACHE, and the packages onnx, onnxruntime and pyarrow.
"""

import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import tiny_images
from mock_store import URL, MockStore
from predict_usage import Usage, argument_parser, check_shard_table, measured, predict_command, report

SHARD_IMAGES = 10_000
RERUNS = 5


def runs(programs: Path, folder: Path, shards: list[Path], shard_images: int, has_store: bool, renames: bool) -> Iterator[tuple[str, Usage]]:
    model = tiny_images.write_model(folder, tiny_images.SHARD_SIDE)
    source = folder / "source"
    table = folder / "table"
    source.mkdir()
    store = MockStore()
    for shard in shards:
        (source / shard.name).hardlink_to(shard)
        # So that every size starts from the page cache.
        shard.read_bytes()
        for prefix in ["source", "renamed"]:
            store.put(f"{prefix}/{shard.name}", shard)

    def predict(name: str, answered: int) -> Usage:
        usage = measured(predict_command(programs, f"{URL if has_store else folder}/{name}", model, table), store.environment())
        if usage.summary["new"] - usage.summary["reused"] != answered:
            raise SystemExit(f"the model should have answered {answered} images: {usage.summary}")
        if has_store:
            usage.bytes_read = sum(request.bytes_read for request in store.take_requests())
        return usage

    yield "", predict("source", len(shards) * shard_images)
    yield ", nothing to do", sorted((predict("source", 0) for _ in range(RERUNS)), key=lambda usage: usage.seconds)[RERUNS // 2]
    if renames:
        source.rename(folder / "renamed")
        yield ", copied source" if has_store else ", renamed source", predict("renamed", 0)
    check_shard_table(sorted(table.glob("*.parquet")), len(shards), shard_images)


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("cache", type=Path, help="a folder that keeps the shards")
    parser.add_argument("--shards", type=int, nargs="+", default=[100, 1000], help=f"of {SHARD_IMAGES:,} images each")
    parser.add_argument("--store", action="store_true", help="read them from a mock of S3, which counts only their bytes")
    given = parser.parse_args()
    rows = []
    for position, (count, shard_images) in enumerate([(1, 1), *((count, SHARD_IMAGES) for count in given.shards)]):
        shards = tiny_images.shards(given.cache, count, shard_images)
        size = sum(shard.stat().st_size for shard in shards)
        name = f"{count * shard_images:,} images" if position else "start-up: one image"
        with tempfile.TemporaryDirectory(dir=given.cache.resolve()) as folder:
            for case, usage in runs(given.programs, Path(folder), shards, shard_images, given.store, renames=position == 1):
                peaks = [usage.mebibytes.get("imgcalc"), usage.mebibytes.get("imgcalc-worker"), usage.largest_mebibytes]
                cells = [f"{usage.seconds:,.2f}", f"{usage.cpu_seconds:,.2f}", *(f"{peak:,.0f}" if peak else "" for peak in peaks)]
                rows.append([name + case, *cells, f"{usage.bytes_read / size:.3f}" if position else ""])
                print(*rows[-1], sep=" | ", file=sys.stderr)
    reads = "read from the store" if given.store else "read from all files and pipes"
    head = ["seconds", "CPU seconds", "command, MiB", "worker, MiB", "largest process, MiB", f"{reads}, × the shards"]
    title = f"Tar shards of {SHARD_IMAGES:,} different images, and a model of one layer. A run with nothing to do is the median of {RERUNS}"
    report(given.publish, title, head, rows, "--store" if given.store else "")


if __name__ == "__main__":
    main()
