#!/bin/sh
# Unpacks Slurm into .deps/slurm, so that tests can run a real cluster on this machine without installing anything.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/cluster/setup/debian.sh"
packages="slurmctld slurmd slurm-client slurm-wlm-basic-plugins"
# The PBS commands.
packages="$packages slurm-wlm-torque"
dest=$root/.deps/slurm

debian_done "$dest" "$packages" && exit 0
debian_begin "the Slurm tests cannot run"
echo "slurm.sh: fetching Slurm into .deps/slurm" >&2
debian_unpack_all $packages
# The daemons depend on the names they are started under: under any other name, their nodes have no GPUs.
for name in slurmctld slurmd slurmstepd; do
    [ ! -e "$unpacked/usr/sbin/$name-wlm" ] || mv "$unpacked/usr/sbin/$name-wlm" "$unpacked/usr/sbin/$name"
done
debian_finish "$dest" "$packages"
