"""Writes joined and damaged archives of the images in a folder, and checks with other readers what they hold.

Usage: archives.py IMAGES OUT. IMAGES has x/1.png to x/4.png and y/1.png to y/4.png.
"""

import gzip
import io
import struct
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

IMAGES, OUT = map(Path, sys.argv[1:])
FIRST = ["x/1.png", "x/2.png", "y/1.png", "y/2.png"]
SECOND = ["x/3.png", "x/4.png", "y/3.png", "y/4.png"]


def gnu_tar(names: list[str], *options: str) -> bytes:
    return subprocess.check_output(["tar", "-cf", "-", *options, *names], cwd=IMAGES)


def tar_of(files: dict[str, bytes]) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return packed.getvalue()


def zip_of(names: list[str], *, unlisted: str = "", extra: bytes = b"") -> bytes:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for name in names:
            member = zipfile.ZipInfo(name)
            member.extra = extra
            archive.writestr(member, (IMAGES / name).read_bytes(), zipfile.ZIP_DEFLATED)
        archive.filelist = [member for member in archive.filelist if member.filename != unlisted]
    return packed.getvalue()


def zip64_of(names: list[str]) -> bytes:
    usual = zipfile.ZIP64_LIMIT
    vars(zipfile)["ZIP64_LIMIT"] = 1
    packed = zip_of(names)
    vars(zipfile)["ZIP64_LIMIT"] = usual
    return packed


def main() -> None:
    first = gnu_tar(FIRST)
    second = gnu_tar(SECOND)
    both = gnu_tar(FIRST + SECOND)
    with tarfile.open(fileobj=io.BytesIO(both)) as archive:
        starts = [member.offset for member in archive]
    with (IMAGES / "holes.bin").open("wb") as sparse:
        sparse.truncate(2 << 20)
    (IMAGES / "x/link.png").hardlink_to(IMAGES / "x/1.png")
    whole_zip = zip_of(FIRST + SECOND)
    whole_tars = {
        "joined.tar": first + second,
        "records.tar": gnu_tar(FIRST, "-b1") + gnu_tar(SECOND, "-b126", "--format=pax"),
        "old.tar": gnu_tar(FIRST, "--format=v7") + gnu_tar(SECOND, "--format=v7"),
        "joined.tgz": gzip.compress(first + second),
        "members.tgz": gzip.compress(first) + gzip.compress(second),
    }
    others = {
        "nested.tar": tar_of({"0.tar": first + second}),
        "repeated.tar": first + gnu_tar(["./x/1.png", *SECOND]),
        "cut.tar": both[: starts[6]],
        "cut.tgz": gzip.compress(both[: starts[6]]),
        "unfinished.tar": both[: starts[6]].ljust(5 * 10240, b"\0"),
        "hole.tar": both[: starts[2]] + bytes(starts[5] - starts[2]) + both[starts[5] :],
        "headless.tar": both[: starts[6]] + bytes(512) + both[starts[6] + 512 :],
        "shifted.tar": first + b"\n" + second,
        "mixed.tar": first + gzip.compress(second),
        "link.tar": gnu_tar([*FIRST, "x/link.png"]),
        "sparse.tgz": gzip.compress(gnu_tar(["holes.bin", *FIRST], "--sparse", "--format=gnu")),
        "sparse.tar": gnu_tar(["holes.bin", *FIRST], "--sparse", "--format=pax"),
        "slash.tar": first + tar_of({"x/9.png/": b"data"}),
        "joined.zip": zip_of(FIRST) + zip_of(SECOND),
        "joined64.zip": zip64_of(FIRST) + zip64_of(SECOND[:1]) + zip_of(SECOND[1:]),
        "nested-zip.tar": tar_of({"0.zip": zip_of(FIRST) + zip_of(SECOND)}),
        "repeated.zip": zip_of(FIRST) + zip_of(["x/1.png", *SECOND]),
        "padded.zip": whole_zip.ljust(10240, b"\0"),
        "extras.zip": zip_of(FIRST + SECOND, extra=struct.pack("<HH60x", 0xD935, 60)),
        "unlisted.zip": zip_of(FIRST + SECOND, unlisted="x/3.png"),
        "uncounted.zip": whole_zip[:-14] + struct.pack("<HH", 7, 7) + whole_zip[-10:],
        "cut-first.zip": zip_of(FIRST)[:200] + zip_of(SECOND),
        "cut-second.zip": zip_of(FIRST) + zip_of(SECOND)[:200],
    }
    for name, content in (whole_tars | others).items():
        (OUT / name).write_bytes(content)
    for name in whole_tars:
        listed = subprocess.check_output(["tar", "--ignore-zeros", "-tf", OUT / name], text=True)
        with tarfile.open(OUT / name, ignore_zeros=True) as archive:
            assert listed.split() == archive.getnames() == FIRST + SECOND, name


main()
