#!/bin/sh
# An OCF agent whose actions take a second, and which logs when its service begins and ceases to serve.
# A service serves from the end of its start to the beginning of its stop; a promotable one only while it is promoted.
# Its stop fails while the file /run/NAME.unstoppable exists.
name=${OCF_RESOURCE_INSTANCE%:*}
state=/run/$name.state

log() { read -r seconds _ </proc/uptime && echo "$seconds $name $1" >>/var/log/served; }
is_promotable() { [ -n "$OCF_RESKEY_CRM_meta_promoted_max" ]; }

case $1 in
start)
    sleep 1
    echo started >"$state"
    if is_promotable; then crm_attribute --promotion --update 5; else log up; fi
    ;;
stop)
    [ -e "$state" ] || exit 0
    log down
    sleep 1
    [ ! -e "/run/$name.unstoppable" ] || exit 1
    rm "$state"
    if is_promotable; then crm_attribute --promotion --delete; fi
    ;;
promote)
    crm_attribute --promotion --update 10
    sleep 1
    echo promoted >"$state"
    log up
    ;;
demote)
    log down
    crm_attribute --promotion --update 5
    sleep 1
    echo started >"$state"
    ;;
monitor)
    [ -e "$state" ] || exit 7
    read -r role <"$state"
    [ "$role" = started ] || exit 8
    ;;
validate-all) ;;
meta-data)
    cat <<'END'
<?xml version="1.0"?>
<resource-agent name="service" version="1.0">
<version>1.1</version>
<shortdesc lang="en">A service that logs when it serves</shortdesc>
<parameters>
<parameter name="revision">
<shortdesc lang="en">Any text. A change restarts the service</shortdesc>
<content type="string"/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/>
<action name="promote" timeout="20s"/>
<action name="demote" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
END
    ;;
*) exit 3 ;;
esac
