#!/bin/sh
# systemctl of a laboratory's node, which has no systemd: for quorate's unit, under both of its names. Others are left to the machine's own.
lock=/run/quorate/supervisor.lock
runs() { [ -e $lock ] && ! flock --nonblock $lock true; }
is_ours() { case ${1%.service} in quorate | pacemaker) ;; *) false ;; esac; }

verb= ours= now= quiet= others=
for word; do
    case $word in
    --now) now=1 ;;
    --quiet | -q) quiet=1 ;;
    -*) ;;
    *) if [ -z "$verb" ]; then verb=$word; elif is_ours "$word"; then ours=1; else others=1; fi ;;
    esac
done
[ "$verb" != daemon-reload ] || exit 0
if [ -z "$ours" ] || [ -n "$others" ]; then
    [ ! -x /usr/bin/systemctl ] || exec /usr/bin/systemctl "$@"
    echo "systemctl: a lab node has no systemd, only quorate.service" >&2
    exit 4
fi

start() {
    runs && return
    setsid quorate run --config "$QUORATE_CONFIG" </dev/null >>/var/log/boot-0.log 2>&1 &
    for _ in $(seq 600); do crm_mon -1 >/dev/null 2>&1 && return; sleep 0.1; done
    echo "quorate.service has not started: see /var/log/boot-0.log" >&2
    exit 1
}
stop() {
    runs && kill "$(cat $lock)"
    while runs; do sleep 0.1; done
}
say() { [ -n "$quiet" ] || echo "$1"; }

case $verb in
is-active) if runs; then say active; else say inactive; exit 3; fi ;;
is-enabled) say enabled ;;
status) if runs; then echo "quorate.service: active (running)"; quorate status || true; else echo "quorate.service: inactive (dead)"; exit 3; fi ;;
start) start ;;
stop) stop ;;
restart) stop; start ;;
reload) exec quorate reload ;;
enable) [ -z "$now" ] || start ;;
disable) [ -z "$now" ] || stop ;;
*) echo "systemctl: a lab node does not know \`$verb\` for quorate.service" >&2; exit 1 ;;
esac
