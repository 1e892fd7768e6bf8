"""Prints the slowest tests in a JUnit file, and the time of each test program: slowest.py FILE."""

import sys
from collections import defaultdict
from xml.etree import ElementTree

SHOWN = 30


def show(title: str, seconds: dict[str, float]) -> None:
    print(f"\n{title}")
    for name, time in sorted(seconds.items(), key=lambda item: -item[1])[:SHOWN]:
        print(f"{time:7.1f} s  {name}")


def main() -> None:
    tests: dict[str, float] = {}
    programs: dict[str, float] = defaultdict(float)
    for case in ElementTree.parse(sys.argv[1]).iter("testcase"):
        program = case.attrib["classname"]
        seconds = float(case.get("time", 0))
        tests[f"{program} {case.attrib['name']}"] = seconds
        programs[program] += seconds
    show(f"The {SHOWN} slowest of {len(tests)} tests, which share the cores", tests)
    show("Test programs", programs)


if __name__ == "__main__":
    main()
