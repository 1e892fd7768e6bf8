#!/usr/bin/env python3
"""Starts workers for `imgcalc scale` through SkyPilot, one per cluster.

In pools.toml:

    command = ["./skypilot.py", "worker.yaml"]

The argument is a SkyPilot task file. Its `resources` select the machine, and its `setup` installs imgcalc-worker and the
worker's credentials. This script sets `run`. SkyPilot deletes the machine when the worker exits.
"""

import sky
import verbs

STATES = {sky.ClusterStatus.INIT: "queued", sky.ClusterStatus.UP: "running"}


def start(task, name, command):
    task = sky.Task.from_yaml(task)
    task.run = command
    sky.launch(task, cluster_name=name, down=True)


def workers():
    # A launch that has just been requested is not a cluster yet.
    launching = {request.cluster_name for request in sky.api_status() if request.name == "sky.launch"}
    for cluster in sky.get(sky.status(refresh=sky.StatusRefreshMode.AUTO)):
        launching.discard(cluster.name)
        yield cluster.name, STATES.get(cluster.status, "ended"), ""
    for name in launching:
        yield name, "queued", ""


verbs.run(start, workers, sky.down)
