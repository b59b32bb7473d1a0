# shellcheck shell=sh
# Forwards starts and stops from pacemaker.service and corosync.service to quorate.service.
# Usage: start UNIT | stop UNIT | release UNIT...

state() { systemctl show --property=ActiveState --value quorate.service; }

# Print the type of a unit's pending job, if it has one.
job() { systemctl list-jobs --no-legend --full "$1" | while read -r _ _ type _; do echo "$type"; done; }

is_up() {
    case $(job quorate.service) in start | restart) return 0 ;; stop) return 1 ;; esac
    case $(state) in inactive | failed | deactivating) return 1 ;; esac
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

start() {
    is_up || ! is_package_script_running || refuse stop
    # quorate.service is ordered after corosync.service, which therefore cannot wait for it.
    if [ "$unit" = corosync.service ]; then
        is_up || systemctl --no-block start quorate.service
        return
    fi
    until systemctl start quorate.service; do
        sleep 1 # systemd may be about to restart it.
        is_up || return 1
    done
}

stop() {
    # A shutdown stops quorate in its own order.
    [ "$(systemctl is-system-running)" != stopping ] || return 0
    if is_up; then
        # A unit that only follows quorate's stop must not stop its next run. That run has replaced the unit's job.
        case $(job "$unit") in stop | restart) ;; *) return 0 ;; esac
        ! is_package_script_running || refuse start
        systemctl stop quorate.service || ! is_up || exec systemctl --no-block start "$unit"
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
