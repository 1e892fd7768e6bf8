#!/usr/bin/env python3
"""Starts workers for `imgcalc scale` on EC2, one per spot instance.

In pools.toml:

    command = ["./ec2.py", "workers"]

The argument is the name of a launch template, which sets the image (which contains the programs), the
instance type, the network and the role. Instances shut themselves down when the worker exits, which terminates them. Needs
boto3, which reads the region and the keys in the same way as the AWS CLI.

With `--pools`, the worker's credentials travel in the instance's user data; otherwise the image must contain them.
"""

import re
import shlex
from datetime import datetime
from pathlib import Path

import boto3
import verbs

STATES = {"pending": "queued", "running": "running"}
TAG = "imgcalc-worker"
COPY = "/run/imgcalc"

ec2 = boto3.client("ec2")


def instances(name):
    """Yields the instances with this tag; `*` means all."""
    pages = ec2.get_paginator("describe_instances").paginate(Filters=[{"Name": f"tag:{TAG}", "Values": [name]}])
    for page in pages:
        for reservation in page["Reservations"]:
            yield from reservation["Instances"]


def start(template, name, command):
    if verbs.CREDENTIALS:
        writes = (f"printf %s {shlex.quote(file.read_text())} >{COPY}/{file.name}" for file in Path(verbs.CREDENTIALS).iterdir())
        command = "\n".join(["umask 077", f"mkdir {COPY}", *writes, command])
    script = f"#!/bin/sh\nexport AWS_REGION={ec2.meta.region_name}\n{command} --notice ec2\nshutdown -h now\n"
    tags = [{"Key": TAG, "Value": name}, {"Key": "Name", "Value": name}]
    ec2.run_instances(
        LaunchTemplate={"LaunchTemplateName": template},
        MinCount=1,
        MaxCount=1,
        ClientToken=name,
        UserData=script,
        InstanceInitiatedShutdownBehavior="terminate",
        InstanceMarketOptions={"MarketType": "spot"},
        TagSpecifications=[{"ResourceType": "instance", "Tags": tags}],
    )


def workers():
    for instance in instances("*"):
        name = next(tag["Value"] for tag in instance["Tags"] if tag["Key"] == TAG)
        reason = instance.get("StateReason", {}).get("Code", "")
        state = "preempted" if "Spot" in reason else STATES.get(instance["State"]["Name"], "ended")
        # EC2 names the time of an end only in a sentence, and not always.
        end = re.search(r"\((\d{4}-\S+ \S+) (?:GMT|UTC)\)", instance.get("StateTransitionReason", ""))
        if state == "running":
            state += f"@{instance['LaunchTime'].timestamp():.0f}"
        elif state != "queued" and end:
            state += f"@{datetime.fromisoformat(end[1] + '+00:00').timestamp():.0f}"
        yield name, state, reason


def stop(name):
    ids = [instance["InstanceId"] for instance in instances(name)]
    if ids:
        ec2.terminate_instances(InstanceIds=ids)


verbs.run(start, workers, stop, COPY)
