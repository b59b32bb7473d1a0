#!/bin/sh
# The init script of the nemesis test's service: the virtual IP and writer.py. The test fills in the words between @ signs.
# A stop first waits for as many seconds as the file @STOP_DELAY@ says. The writer goes on meanwhile.
pid_file=/run/writer.pid

is_running() { [ -s $pid_file ] && read -r pid <$pid_file && kill -0 "$pid" 2>/dev/null; }

case $1 in
start)
    is_running && exit 0
    ip address replace @ADDRESS@/24 dev eth0 || exit 1
    @WRITER@ @SHARED_FILE@ @ADDRESS@ $pid_file </dev/null >>/var/log/writer.log 2>&1
    ;;
stop)
    if is_running; then
        read -r delay <@STOP_DELAY@ && sleep "$delay"
        kill -KILL "$pid"
        while is_running; do sleep 0.02; done
    fi
    rm -f $pid_file
    ip address flush dev eth0 to @ADDRESS@/32
    ;;
status) is_running || exit 3 ;;
*) exit 3 ;;
esac
