# shellcheck shell=sh
# Forwards starts and stops from pacemaker.service and corosync.service to quorate.service.
# Usage: start UNIT | stop UNIT | release UNIT... | follow UNIT

state() { systemctl show --property=ActiveState --value quorate.service; }

# Print the type of a unit's pending job, if it has one.
job() { systemctl list-jobs --no-legend --full "$1" | while read -r _ _ type _; do echo "$type"; done; }

is_up() {
    case $(job quorate.service) in start | restart) return 0 ;; stop) return 1 ;; esac
    case $(state) in inactive | failed | deactivating) return 1 ;; esac
}

is_stand_in() { [ -e "/etc/systemd/system/$1.d/zz-stand-in.conf" ]; }

# Test whether a stand-in's start waits for a unit that is ordered before it, as drbd.service is before Pacemaker. In that
# state a stop would not reach quorate, and the start would undo a stop of quorate later.
is_waiting() {
    is_stand_in "$1" && [ "$(job "$1")" = start ] || return 1
    case $(systemctl is-active "$1") in inactive | failed) ;; *) return 1 ;; esac
}

# Print the directories of root's processes of this name.
processes() {
    grep -lsx "$1" /proc/[0-9]*/comm | while read -r file; do
        ! grep -qs '^Uid:.0' "${file%/comm}/status" || echo "${file%/comm}"
    done
}

# The old packages stop and start their units when they are upgraded or removed, and wait for the result.
is_package_script_running() {
    for process in $(processes systemctl); do
        grep -qszE '^DPKG_MAINTSCRIPT_PACKAGE=(pacemaker|corosync)' "$process/environ" && return 0
    done
    for process in $(processes sh); do
        grep -qszE '^/[^ ]*/rpm-tmp\.[[:alnum:]]+$' "$process/cmdline" && return 0
    done
    return 1
}

# Make the caller's command fail, by replacing its job with the opposite one. systemd ignores a failed stop command.
refuse() {
    echo "A package's script may not $action quorate. To do that yourself: systemctl $action quorate"
    exec systemctl --no-block "$1" "$unit"
}

# End the other stand-in if quorate's start was cancelled before it began. StopWhenUnneeded= does not notice that.
end_corosync() {
    is_stand_in corosync.service || return 0
    [ -z "$(job corosync.service)" ] || is_waiting corosync.service || return 0
    [ "$(state)" != inactive ] || is_up || systemctl --no-block stop corosync.service
}

start() {
    is_up || ! is_package_script_running || refuse stop
    # quorate.service is ordered after corosync.service, which therefore cannot wait for it.
    if [ "$unit" = corosync.service ]; then
        is_up || systemctl --no-block start quorate.service || return
        # quorate.service itself keeps Pacemaker's order.
        ! is_waiting pacemaker.service || systemctl --no-block --job-mode=ignore-dependencies start pacemaker.service
        return 0
    fi
    until systemctl start quorate.service; do
        sleep 1 # systemd may be about to restart it.
        is_up && continue
        end_corosync
        return 1
    done
}

# Wait while the stop of a unit is queued behind other jobs. If none of them runs, they wait for the caller, the second unit.
await_turn() {
    idle_polls=0
    while [ $idle_polls -lt 5 ] && jobs=$(systemctl list-jobs --no-legend --full); do
        echo "$jobs" | grep -F " $1 " | grep -q ' stop  *waiting' || return 0
        if echo "$jobs" | grep -vF " $2 " | grep -q ' running *$'; then idle_polls=0; else idle_polls=$((idle_polls + 1)); fi
        sleep 0.2
    done
}

# Let quorate's stop begin with that of the stand-in, so that what is ordered after the old unit stops first.
follow() { await_turn "$unit" quorate.service; }

stop() {
    # A shutdown stops quorate itself. The stand-in lasts as long, for the units that are ordered before it.
    if [ "$(systemctl is-system-running)" = stopping ]; then
        await_turn quorate.service "$unit"
        while [ "$(state)" = deactivating ]; do sleep 0.2; done
        return 0
    fi
    if is_up; then
        # A unit that only follows quorate's stop must not stop its next run. That run has replaced the unit's job.
        case $(job "$unit") in stop | restart) ;; *) return 0 ;; esac
        ! is_package_script_running || refuse start
        former_state=$(state)
        systemctl stop quorate.service || ! is_up || exec systemctl --no-block start "$unit"
        [ "$former_state $(job "$unit")" != "inactive stop" ] || end_corosync
    fi
    while [ "$(job quorate.service)" = stop ] || [ "$(state)" = deactivating ]; do sleep 0.2; done
}

# Stop the units after a clean stop of quorate. StopWhenUnneeded= does not, if a third unit wants them.
release() {
    [ "$SERVICE_RESULT" = success ] && ! is_up || return 0
    for unit; do
        [ -n "$(job "$unit")" ] || systemctl --no-block --job-mode=fail stop "$unit"
    done
}

action=$1 unit=$2
shift
"$action" "$@"
