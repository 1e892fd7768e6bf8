#!/bin/sh
# Starts workers for `imgcalc scale` as processes that outlive it: machines.sh WORKER start|list|stop …
# Like many clouds, it does not say when a machine began or ended.
worker=$1 verb=$2 name=$3

is_running() {
    grep -qsF "$1" "/proc/$(cat "machines/$1")/cmdline"
}

case $verb in
start)
    shift 3
    "$worker" "$@" </dev/null >"$name.log" 2>&1 &
    echo $! >"$name.pid"
    mv "$name.pid" "machines/$name"
    ;;
list)
    for file in machines/*; do
        name=${file#*/}
        if [ -e "$file" ] && is_running "$name"; then echo "$name running"; fi
    done
    ;;
stop)
    if is_running "$name"; then kill -KILL "$(cat "machines/$name")"; fi
    ;;
esac
