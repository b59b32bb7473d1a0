# The OCF agent of a layer, an application or a guest, which is one sleeping process. `workloads` prepends `record_call`.
name=${OCF_RESOURCE_INSTANCE%:*}

is_running() { [ -s "/run/$1.pid" ] && read -r pid <"/run/$1.pid" && kill -0 "$pid" 2>/dev/null; }

start_process() {
    is_running "$name" && return
    setsid sleep infinity </dev/null >/dev/null 2>&1 &
    echo $! >"/run/$name.pid"
}

stop_process() {
    ! is_running "$name" || kill -KILL "$pid"
    rm -f "/run/$name.pid"
}

# A guest has its disk open on the target from the beginning of its migration.
is_arriving() {
    grep -E " ($1 migrates to {node}|{node} $1 stop|{node} $name start)\$" @CALLS_FILE@ | tail -1 | grep -q migrates
}

use_cpu() {
    while read -r _ _ _ _ _ _ _ _ _ _ _ _ _ user system _ </proc/$$/stat; do
        [ $((10 * (user + system))) -lt "$1" ] || break
    done
}

record_call "$name" "$1"
case $1 in
start) use_cpu "${OCF_RESKEY_start_cpu_ms:-0}"; start_process ;;
stop)
    for user in $OCF_RESKEY_users; do
        if is_running "$user" || is_arriving "$user"; then
            echo "ocf-exit-reason:$name is in use by $user" >&2
            exit 1
        fi
    done
    stop_process
    ;;
monitor) is_running "$name" || exit 7 ;;
migrate_to)
    record_call "$name" migrates to "$OCF_RESKEY_CRM_meta_migrate_target"
    sleep "${OCF_RESKEY_migration_s:-0}"
    is_running "$name" && stop_process
    ;;
migrate_from) start_process ;;
validate-all) ;;
meta-data)
    echo '<resource-agent name="StandIn"><version>1.0</version><parameters>'
    printf '<parameter name="%s"><content type="string"/></parameter>\n' users start_cpu_ms migration_s
    echo '</parameters><actions>'
    printf '<action name="%s" timeout="20s"/>\n' start stop monitor migrate_to migrate_from
    echo '</actions></resource-agent>'
    ;;
*) exit 3 ;;
esac
