#!/usr/bin/env python3
"""Starts workers for `imgcalc scale` through SkyPilot, one per cluster.

In pools.toml:

    command = ["./skypilot.py", "worker.yaml"]

The argument is a SkyPilot task file. Its `resources` select the machine, and its `setup` installs the programs. With `--pools`,
this script copies the worker's credentials; otherwise the task must. It sets `run`. SkyPilot deletes the machine when the worker exits.
"""

import sky
import verbs

STATES = {sky.ClusterStatus.INIT: "queued", sky.ClusterStatus.UP: "running"}
COPY = "~/.imgcalc-credentials"


def start(task, name, command):
    task = sky.Task.from_yaml(task)
    if verbs.CREDENTIALS:
        task.update_file_mounts({COPY: verbs.CREDENTIALS})
        command = f"chmod go= {COPY}/* && {command}"
    task.run = command
    sky.launch(task, cluster_name=name, down=True)


def launches():
    return [request for request in sky.api_status() if request.name == "sky.launch"]


def workers():
    # A launch that has just been requested is not a cluster yet.
    launching = {request.cluster_name for request in launches()}
    for cluster in sky.get(sky.status(refresh=sky.StatusRefreshMode.AUTO)):
        launching.discard(cluster.name)
        yield cluster.name, STATES.get(cluster.status, "ended"), ""
    for name in launching:
        yield name, "queued", ""


def stop(name):
    requests = [request.request_id for request in launches() if request.cluster_name == name]
    if requests:
        sky.get(sky.api_cancel(requests))
    sky.down(name)


verbs.run(start, workers, stop, COPY)
