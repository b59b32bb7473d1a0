#!/bin/bash
# The LSB script of the service that must never run twice. It appends to files that all machines share.
directory=/var/lib/grid
read -r machine <$directory/machine
read_uptime() { read -r now _ </proc/uptime; now=${now/./}0000000; }
is_running() { [ -s /run/db.pid ] && read -r pid </run/db.pid && kill -0 "$pid" 2>/dev/null; }

case $1 in
write)
    read_uptime
    started=$now
    exec 3<> <(:) # Nothing arrives here, so `read` sleeps without starting a process.
    while :; do
        read_uptime
        echo "$machine $started $now" >>$directory/writes
        read -r -t 0.2 -u 3
    done
    ;;
start)
    is_running && exit
    setsid bash "$0" write </dev/null >/dev/null 2>&1 &
    echo $! >/run/db.pid
    ;;
stop)
    ! is_running || kill -KILL "$pid"
    while is_running; do sleep 0.05; done
    rm -f /run/db.pid
    ;;
status)
    echo "$machine" >>$directory/monitors
    is_running || exit 3
    ;;
*) exit 3 ;;
esac
