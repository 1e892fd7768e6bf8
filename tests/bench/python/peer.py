"""Runs a benchmark's comparison programs. Reads JSON requests from stdin and writes answers to stdout, one per line."""

import importlib.metadata
import json
import os
import sys
import traceback


# Output from libraries must not mix with the answers, so it goes to stderr.
ANSWERS = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)


def ask_back(question):
    """Sends a question to the benchmark before answering, and returns the benchmark's reply."""
    print(json.dumps({"ask": question}), file=ANSWERS, flush=True)
    return json.loads(sys.stdin.readline())


def versions(packages):
    return {name: importlib.metadata.version(name) for name in packages}


def photos(**request):
    import photos  # needs NumPy and Pillow, which are not in every package list in cluster/setup

    return photos.cut_all(**request)


def serve(**actions):
    """Answers each request `{"do": NAME, ...}` by calling the function of that name with the other fields."""
    actions = {"versions": versions, "photos": photos, **actions}
    for line in iter(sys.stdin.readline, ""):
        request = json.loads(line)
        name = request.pop("do")
        try:
            answer = actions[name](**request)
        except Exception as error:  # the benchmark prints it and stops
            traceback.print_exc()
            answer = {"error": f"{name}: {type(error).__name__}: {error}"}
        print(json.dumps(answer), file=ANSWERS, flush=True)
