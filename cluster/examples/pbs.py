#!/usr/bin/env python3
"""Starts workers for `imgcalc scale` on OpenPBS or PBS Professional, one per job.

In pools.toml:

    command = ["./pbs.py", "-q gpu -l select=1:ncpus=8:ngpus=1 -l walltime=12:00:00"]

The argument is passed on to `qsub`. The nodes need imgcalc-worker and imgcalc-trainer in their PATH.
PBS gives a job 10 s to shut down, unless
the server's `kill_delay` says otherwise, so add "--grace-seconds", "8" to `worker` in pools.toml.
"""

import getpass
import re
import shlex
import subprocess
import sys
import tempfile

import verbs

STATES = {"Q": "queued", "H": "queued", "W": "queued", "T": "queued", "S": "queued", "R": "running", "E": "running"}
# Exit statuses of `qstat` when some of the jobs have ended.
ENDED = (35, 153)


def pbs(*command, fine=()):
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode and done.returncode not in fine:
        sys.exit(f"{command[0]}: {(done.stderr or done.stdout).strip()}")
    return done.stdout


def start(options, name, command):
    with tempfile.NamedTemporaryFile("w") as script:
        script.write(f"#!/bin/sh\nexec {command}\n")
        script.flush()
        pbs("qsub", "-N", name, "-j", "oe", "-r", "n", *shlex.split(options), script.name)


def workers():
    jobs = pbs("qselect", "-u", getpass.getuser()).split()
    listed = pbs("qstat", "-f", *jobs, fine=ENDED) if jobs else ""
    for job in listed.split("Job Id:")[1:]:
        value = dict(re.findall(r"^\s+(\w+) = (.*)", job, re.MULTILINE))
        state = STATES.get(value["job_state"], "ended")
        yield value["Job_Name"], state, value.get("comment", "") if state == "queued" else ""


def stop(name):
    jobs = pbs("qselect", "-u", getpass.getuser(), "-N", name).split()
    if jobs:
        pbs("qdel", *jobs)


verbs.run(start, workers, stop)
