"""Use the old unit names on a migrated machine, with the real systemd, pcs and dpkg. Each step begins and ends with a
running cluster of one node.
"""

from __future__ import annotations

from tests.machines.corosync_conf import format_corosync_conf
from tests.machines.storage.machines import say

from .containers import PACKAGES, Containers
from .pair import Pair, until

_NODE = "c1"
_FUNCTIONS = f"""set -ex
old={PACKAGES}/old
apt() {{ DEBIAN_FRONTEND=noninteractive apt-get -y -qq -o Dpkg::Options::=--force-unsafe-io "$@"; }}
fails() {{ ! "$@"; }}
await() {{ for _ in $(seq 120); do "$@" 2>/dev/null && return; sleep 0.5; done; "$@"; }}
all() {{ [ "$(systemctl $1 quorate pacemaker corosync | sort -u)" = $2 ]; }}
runs() {{ await test -e /run/db.state; await all is-active active; fails pgrep -x 'pacemakerd|corosync|sbd'; }}
stopped() {{ fails test -e /run/db.state; fails systemctl is-active quorate; await all is-active inactive; }}
invocation() {{ systemctl show --property=InvocationID --value quorate; }}
undisturbed() {{ before=$(invocation); "$@"; runs; all is-enabled enabled; [ $(invocation) = $before ]; }}
switch() {{ quorate import hold; quorate import switch; await quorate import manage; }}
go_back() {{ quorate import manage --undo; quorate import switch --undo; await quorate import hold --undo; }}
"""
_MIGRATE = f"""
apt install $old/*.deb {PACKAGES}/quorate_*.deb
systemctl disable --now pcsd pcsd-ruby
systemctl stop pacemaker corosync
rm -f /var/lib/pacemaker/cib/*
echo '{format_corosync_conf("shop", {"c1": ["10.77.0.1"]})}' >/etc/corosync/corosync.conf
install -m 400 {PACKAGES}/authkey /etc/corosync/authkey
mkdir /etc/systemd/system/pacemaker.service.d
printf '[Service]\\nRestart=always\\nExecStart=\\nExecStart=/usr/sbin/pacemakerd\\n' >/etc/systemd/system/pacemaker.service.d/zzz.conf
systemctl enable --now corosync pacemaker
await crm_attribute -n stonith-enabled -v false
pcs resource create db ocf:heartbeat:Dummy state=/run/db.state
await test -e /run/db.state; crm_resource --wait
quorate import; switch; runs; all is-enabled enabled
"""
_STEPS = {
    "pcs stops and starts": """
        test -S /run/crm/cib_ro
        pcs cluster stop --force; stopped; fails test -e /run/crm/cib_ro
        pcs cluster start; systemctl is-active quorate; runs""",
    "each name stops, starts and restarts": """
        for name in pacemaker corosync quorate 'corosync pacemaker'; do
            systemctl stop $name; stopped
            systemctl start $name; runs
            before=$(invocation); systemctl restart $name; runs; [ $(invocation) != $before ]
            systemctl stop $name; systemctl start $name; runs
        done""",
    "enable and disable": """
        pcs cluster disable; all is-enabled disabled; pcs cluster enable; all is-enabled enabled
        for name in pacemaker quorate; do
            systemctl disable $name; all is-enabled disabled; systemctl enable $name; all is-enabled enabled
        done""",
    "a crash or a reload of the supervisor stops nothing": """
        echo kept >/run/db.state
        systemctl kill --kill-who=main --signal=KILL quorate; sleep 3; runs
        undisturbed systemctl reload quorate; grep kept /run/db.state""",
    "a stop from inside is reported, although another unit wants the name": """
        systemd-run --unit=report --property=Wants=pacemaker.service --remain-after-exit true
        quorate stop --force; await all is-active inactive; stopped
        systemctl start pacemaker; runs; systemctl stop report
        quorate stop --force; systemctl start pacemaker; runs""",
    "a failed start fails": """
        systemctl stop pacemaker; cp -p /etc/quorate/quorate.toml .; echo nonsense >>/etc/quorate/quorate.toml
        fails systemctl start pacemaker; fails pcs cluster start
        mv quorate.toml /etc/quorate; systemctl start pacemaker; runs""",
    "unmasking starts no old daemon": """
        systemctl unmask pacemaker corosync sbd; systemctl enable sbd; fails systemctl start sbd
        undisturbed systemctl enable --now corosync pacemaker
        systemctl restart pacemaker; runs; systemctl disable sbd""",
    "a node that an earlier release switched opts in": """
        systemctl stop quorate; stopped
        rm -r /etc/systemd/system/{pacemaker.service,corosync.service,quorate.service.wants,*.d/*stand-in*}
        systemctl mask pacemaker corosync; systemctl start quorate; quorate setup --quiet
        quorate doctor --json | grep old-unit-names
        undisturbed quorate import switch
        quorate doctor --json | fails grep -E 'old-unit-names|old-stack'""",
    "an upgrade of the old packages neither stops nor starts": """
        undisturbed apt install --reinstall $old/{pacemaker,corosync}_*.deb
        systemctl stop pacemaker; apt install --reinstall $old/{pacemaker,corosync}_*.deb; stopped
        systemctl start pacemaker; runs""",
    "the names outlive the old packages": """
        cp -a /etc/corosync .
        undisturbed apt remove pacemaker corosync; undisturbed apt purge pacemaker corosync
        pcs cluster stop --force; stopped; systemctl start pacemaker; runs
        undisturbed apt install $old/{pacemaker,corosync}*.deb; cp -a corosync /etc""",
    "a stop waits for a slow unit that Pacemaker had started": """
        printf '[Service]\\nExecStart=/bin/sleep 1h\\nExecStop=/bin/sleep 3\\n' >/run/systemd/system/web.service
        mkdir /run/systemd/system/web.service.d
        printf '[Unit]\\nBefore=pacemaker.service\\n' >/run/systemd/system/web.service.d/50-pacemaker.conf
        systemctl daemon-reload; systemctl start web; pcs resource create web systemd:web; crm_resource --wait
        timeout 30 systemctl stop pacemaker; fails pgrep -xf '/bin/sleep 1h'; stopped
        systemctl start pacemaker; runs; pcs resource delete web""",
    "a stop ends a start that still waits": """
        systemctl stop quorate; mkdir /run/systemd/system/quorate.service.d
        printf '[Service]\\nExecStartPre=/bin/sleep 1h\\n' >/run/systemd/system/quorate.service.d/slow.conf
        systemctl daemon-reload
        for name in pacemaker corosync quorate; do
            systemctl --no-block start quorate; await pgrep -xf '/bin/sleep 1h'; sleep 1
            systemctl stop $name; sleep 3; fails pgrep -xf '/bin/sleep 1h'
        done
        rm -r /run/systemd/system/quorate.service.d; systemctl daemon-reload; systemctl start pacemaker; runs""",
    "a stop lasts, although the start was waiting for a unit that comes before an old name": """
        systemctl stop quorate; stopped; cd /run/systemd/system; mkdir -p quorate.service.d
        printf '[Unit]\\nWants=delay.service\\nAfter=delay.service\\n' >quorate.service.d/delay.conf
        for names in pacemaker:{quorate,pacemaker,corosync} corosync:{quorate,pacemaker}; do
            printf '%s\\n' '[Unit]' Before=${names%:*}.service '[Service]' Type=oneshot 'ExecStart=-/bin/sleep 1h' >delay.service
            systemctl daemon-reload; systemctl --no-block start quorate; await pgrep -xf '/bin/sleep 1h'; sleep 1
            systemctl stop ${names#*:}; sleep 3; systemctl kill delay; sleep 1
            fails systemctl is-active quorate pacemaker corosync; [ -z "$(systemctl list-jobs --no-legend)" ]
        done
        rm -r quorate.service.d delay.service; systemctl daemon-reload; systemctl start pacemaker; runs""",
    "a script that is named like rpm's scriptlets stops nothing": """
        echo 'systemctl try-restart corosync; systemctl --no-reload disable --now corosync; systemctl enable corosync; :' >rpm-tmp.a1
        undisturbed /bin/sh $PWD/rpm-tmp.a1""",
    "the way back": """
        echo kept >/run/db.state; go_back; crm_resource --wait; grep kept /run/db.state
        pgrep -x pacemakerd; systemctl is-enabled pacemaker; fails systemctl is-enabled quorate
        fails grep -rl stand-in /etc/systemd""",
    "the Corosync engine": """
        quorate import --undo; quorate import --engine corosync; switch
        pcs cluster stop --force; stopped; fails pgrep -x corosync
        pcs cluster start; all is-active active; await test -e /run/db.state; fails pgrep -x pacemakerd""",
    "removing quorate leaves a mask": """
        apt remove quorate; fails grep -rl stand-in /etc/systemd; fails systemctl start pacemaker
        systemctl unmask pacemaker; systemctl start pacemaker; await pgrep -x pacemakerd""",
}


def check_unit_names(machines: Containers) -> None:
    """Raise `Trouble` at the first step that goes wrong."""
    shell = Pair(machines, say)
    machines.order("up", _NODE)
    until("the machine has booted", lambda: shell.says(_NODE, "systemctl is-system-running", "running"))
    shell.type(_NODE, _FUNCTIONS + _MIGRATE)
    machines.ask(_NODE, "touch /run/first-boot; systemctl reboot")
    until("it has rebooted", lambda: not machines.ask(_NODE, "[ ! -e /run/first-boot ] && [ -e /run/db.state ]")[0])
    shell.type(_NODE, _FUNCTIONS + "runs")
    for title, script in _STEPS.items():
        shell.type(_NODE, _FUNCTIONS + script)
        say(f"unit names: {title}")
