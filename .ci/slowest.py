"""Prints the tests, modules and test programs that took the most CPU time, from a file of cpu-time.c: slowest.py FILE."""

import sys
from collections import defaultdict
from pathlib import Path

SHOWN = 30


def main() -> None:
    rows = [line.split(maxsplit=3) for line in Path(sys.argv[1]).read_text().splitlines()]
    for title, depth in (("test", None), ("module", 1), ("test program", 0)):
        cpu: dict[str, float] = defaultdict(float)
        clock: dict[str, float] = defaultdict(float)
        for cpu_seconds, clock_seconds, program, test in rows:
            name = f"{program} {'::'.join(test.split('::')[:depth])}".strip()
            cpu[name] += float(cpu_seconds)
            clock[name] += float(clock_seconds)
        print(f"\n  CPU s  clock s  {title}")
        for name in sorted(cpu, key=lambda name: -cpu[name])[:SHOWN]:
            print(f"{cpu[name]:7.1f} {clock[name]:8.1f}  {name}")
    print(f"\n{len(rows)} tests took {sum(cpu.values()):.0f} s of CPU time, with their children; {sys.argv[1]} lists them all")


if __name__ == "__main__":
    main()
