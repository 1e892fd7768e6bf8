"""Moves the tables of version 0.4 to another folder. A table's claim holds the real path of its source, under a checksum."""

import json
import math
import struct
from pathlib import Path

from programs import ensure

# What stands for the fixture's folder in an archive.
RECORDED = Path("/recorded")


def blake3(data: bytes) -> str:
    """The BLAKE3 hash of a single chunk. The standard library lacks it."""
    ensure(0 < len(data) <= 1024, f"a claim has {len(data)} bytes, but only 1 to 1024 can be hashed; use a shorter TMPDIR")
    initial = [math.isqrt(prime << 64) % 2**32 for prime in (2, 3, 5, 7, 11, 13, 17, 19)]
    chain = initial
    for start in range(0, len(data), 64):
        block = data[start : start + 64]
        words = list(struct.unpack("<16I", block.ljust(64, b"\0")))
        flags = (start == 0) + 10 * (start + 64 >= len(data))
        state = [*chain, *initial[:4], 0, 0, len(block), flags]
        for _ in range(7):
            # Two words are mixed into each column, and then into each diagonal.
            for index, word in enumerate(words):
                a, b, c, d = (4 * row + (index // 2 + row * (index // 8)) % 4 for row in range(4))
                for total, term, rotated, message, bits in ((a, b, d, word, (16, 8)), (c, d, b, 0, (12, 7))):
                    state[total] = (state[total] + state[term] + message) % 2**32
                    state[rotated] = ((state[rotated] ^ state[total]) * (2**32 + 1) >> bits[index % 2]) % 2**32
            words = [words[int(digit, 16)] for digit in "263a704d1bc59ef8"]
        chain = [low ^ high for low, high in zip(state[:8], state[8:])]
    return struct.pack("<8I", *chain).hex()


def move(root: Path, old: Path, new: Path) -> None:
    """Makes each claim under `root` what the release would have written in `new`. A damaged claim stays damaged."""
    before, after = (json.dumps(f"{folder}/", ensure_ascii=False)[:-1] for folder in (old, new))
    for file in (root / "tables").rglob("round.claim"):
        head, value = file.read_text().split("\n", 1)
        moved = value.replace(before, after)
        file.write_text(head.replace(blake3(value.encode()), blake3(moved.encode())) + "\n" + moved)
