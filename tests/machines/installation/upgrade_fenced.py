"""The cases of `make soak ONLY=upgrade` for clusters with fencing.

A cluster first stores something of every kind. No service may restart, and everything stored must open: after the
upgrade, and again after a stop of the whole cluster.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Mapping
from typing import ClassVar

from bench.turns import STEADY_S
from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than
from tests.machines.storage.stack import until
from tests.releases import LAST_RELEASE

from . import packages, remote
from .client import Client
from .containers import NUMBERS
from .pair import ADDRESS
from .remote import REMOTE
from .upgrade_case import (
    CUT_HEARTBEATS,
    FIRST,
    INSTALL,
    RELEASES,
    RESTORE_HEARTBEATS,
    SECOND,
    WAIT_SECONDS,
    UpgradeCase,
)

THIRD = "c3"
_SECRET = "stored-secret"

# The service logs each start and stop, and fails without its secret. The alert agent asks for retries until it is told
# to deliver, so its alert stays in the journal.
_PREPARE = f"""
mkdir -p /usr/lib/ocf/resource.d/test
cat >/usr/lib/ocf/resource.d/test/logged <<'END'
#!/bin/sh
case $1 in start | stop) echo "$1" >>/var/log/actions ;; esac
case $1 in start | monitor) [ "$OCF_RESKEY_fake" = {_SECRET} ] || exit 7 ;; esac
exec /usr/lib/ocf/resource.d/heartbeat/Dummy "$@"
END
cat >/usr/local/bin/deliver <<'END'
#!/bin/sh
case $CRM_alert_desc in *stored-alert*) ;; *) exit 0 ;; esac
[ -e /etc/may-deliver ] || {{ echo postponed >>/var/log/alerts; exit 75; }}
echo delivered >>/var/log/alerts
END
chmod 755 /usr/lib/ocf/resource.d/test/logged /usr/local/bin/deliver
install -m 666 /dev/null /var/log/alerts
touch /var/log/actions
"""
_ADD_STORE = """printf '[store]\\nnodes = ["c1", "c2"]\\n' >>/etc/quorate/quorate.toml"""
_CONFIGURE = f"""
crm --wait configure load update - <<END
primitive fence-c1 stonith:fence_laboratory params port=c1 pcmk_host_list=c1
primitive fence-c2 stonith:fence_laboratory params port=c2 pcmk_host_list=c2
primitive address ocf:heartbeat:IPaddr2 params ip={ADDRESS} cidr_netmask=24 op monitor interval=10s
primitive service ocf:test:logged op monitor interval=5s meta target-role=Stopped
group served address service
location home served 100: c1
location past-ban fence-c2 -inf: c2
alert duty /usr/local/bin/deliver to somebody
END
cibsecret set service fake {_SECRET}
crm --wait resource start service
quorate set --yes token_ms=9000
crm_attribute --name stored-property --update stored-value
quorate claim stored-claim --for 3600 --wait 60
"""
_ADD_REMOTE_NODE = f"""
crm --wait configure load update - <<END
primitive fence-{THIRD} stonith:fence_laboratory params port={THIRD} pcmk_host_list={THIRD}
primitive fence-{REMOTE} stonith:fence_laboratory params port={REMOTE} pcmk_host_list={REMOTE}
primitive {REMOTE} ocf:pacemaker:remote params server=10.77.0.{NUMBERS[REMOTE]} op monitor interval=30s timeout=30s
primitive remote-address ocf:heartbeat:IPaddr2 params ip={remote.ADDRESS} cidr_netmask=24 op monitor interval=10s
primitive remote-service ocf:test:logged params fake={_SECRET} op monitor interval=5s
primitive crashing ocf:heartbeat:Dummy params state=/run/crashing op monitor interval=2s
group remotely-served remote-address remote-service
location only-remote remotely-served rule -inf: #uname ne {REMOTE}
location never-remote served resource-discovery=never -inf: {REMOTE}
location crashing-home crashing inf: {FIRST}
END
"""
_SLOW_RESTART = """
mkdir /run/systemd/system/quorate-remote.service.d
printf '[Service]\\nExecStartPre=sleep 25\\n' >/run/systemd/system/quorate-remote.service.d/slow.conf
systemctl daemon-reload
"""
# A user's program, which keeps the old release's library in memory through the upgrade. A job of the other node holds `long`.
_START_CLAIMING = """
cat >claiming.py <<'END'
import time
from quorate import claims

while True:
    for name in ("long", "free"):
        try:
            with claims.claim(name) as is_held:
                print(name, is_held, flush=True)
        except claims.ClaimError as error:
            print("undecided:", error, flush=True)
    time.sleep(2)
END
systemd-run --unit claiming --property StandardOutput=append:/var/log/claims /usr/lib/quorate/bin/python3 /root/claiming.py
"""
_COPIES = "/usr/lib/quorate/lib/python3/site-packages/.quorate-builds"
# For each kind of stored data, a command that opens it and a part of its output.
_STORED = {
    "CIB": ("crm_attribute --name stored-property --query", "stored-value"),
    "history": ("quorate history --all", "stored-property"),
    "settings": ("quorate settings show", "token_ms = 9000"),
    "key": ("quorate key status --json", '"sending_epoch": 1'),
    "secret": ("cibsecret get service fake", _SECRET),
}
_DAILY_COMMANDS = (
    "crm status",
    "quorate status",
    "quorate links",
    "quorate explain service",
    "quorate settings diff",
    "quorate doctor || [ $? -le 2 ]",
    "quorate drill --check || [ $? -le 3 ]",
    "quorate claim job --wait 30 -- true",
    "stonith_admin --query fence-c1",
    "crm --wait configure primitive late ocf:heartbeat:Dummy",
)
_SAME_BUILD = """
copy() { readlink /proc/$(systemctl show -P MainPID $1)/fd/* | grep -o 'quorate-builds/[0-9a-f]*/'; }
copy quorate | grep -xF "$(copy quorate-updater)"
"""


class FencedUpgrade(UpgradeCase):
    """A cluster with fencing and with stored data of every kind."""

    members: tuple[str, ...] = CONTROLLERS
    # Each of these machines runs a logged service at a virtual IP.
    addresses_by_owner: ClassVar[Mapping[str, str]] = {FIRST: ADDRESS}
    start_script = "systemctl enable --now quorate"

    def run(self) -> str:
        self._install_release()
        recorded_at = self._run(FIRST, "sleep 1; date '+%F %T'; sleep 1").strip()
        self._run(FIRST, "crm --wait configure delete past-ban")
        clients = [Client(self._pair.machines.name, address) for address in self.addresses_by_owner.values()]
        try:
            self._upgrade_machines()
            self._check_stored(recorded_at)
            answers = {client: client.answers() for client in clients}
            until("each address answers", lambda: all(each.answers() > answers[each] for each in clients), WAIT_SECONDS)
        finally:
            gaps = [client.end() for client in clients]
        actions = {node: self._run(node, "cat /var/log/actions").split() for node in self.machines}
        first_starts = {node: ["start"] if node in self.addresses_by_owner else [] for node in self.machines}
        if any(gap.unanswered or gap.doubled for gap in gaps) or actions != first_starts:
            raise Trouble(f"the services were disturbed: {gaps}, actions {actions}")
        self._check(FIRST, f"! stonith_admin --history '*' | grep -E '{'|'.join(self.machines)}'")
        for node in self.members:
            self._check(node, _SAME_BUILD)
        self._restart_cluster()
        self._check_stored(recorded_at)
        self._finish_checks()
        return f"{sum(answers.values())} requests, all answered; no service restarted; everything stored opens"

    @abstractmethod
    def _upgrade_machines(self) -> None:
        """Bring one machine after the other to the new package."""

    def _install_release(self) -> None:
        pair = self._pair
        pair.start(self.machines)
        pair.run_on(self.machines, f"{INSTALL}\n{_PREPARE}")
        nodes = " ".join(f"--node {node}=10.77.0.{NUMBERS[node]}" for node in self.members)
        pair.run_on(self.members, f"quorate init --cluster db {nodes} --token-ms 8000\n{_ADD_STORE}")
        self._run(FIRST, "quorate --version", RELEASES[self._commit])
        key = self._run(FIRST, "quorate keygen >/dev/null 2>&1 && base64 -w0 /etc/quorate/authkey")
        pair.run_on(self.members[1:], f"umask 077; echo {key} | base64 -d >/etc/quorate/authkey")
        pair.run_on(self.members, self.start_script)
        until("all nodes are online", lambda: pair.are_online(self.members), WAIT_SECONDS)
        self._run(FIRST, f"set -ex\n{_CONFIGURE}")
        pair.say("the release runs")

    def _upgrade_node(self, node: str) -> None:
        self._pair.copy(node, packages.NEXT)
        self._run(node, INSTALL, f"(before: {RELEASES[LAST_RELEASE]}+g{LAST_RELEASE[:7]}")
        self._pair.say(f"{node} is upgraded")

    def _use_cluster(self) -> None:
        for node in CONTROLLERS:
            self._use_node(node)

    def _use_node(self, node: str) -> None:
        for command in (*_DAILY_COMMANDS, "crm --wait resource stop late && crm --wait configure delete late"):
            self._check(node, command)

    def _store_alert(self) -> None:
        self._run(FIRST, "quorate alert stored-alert")
        self._wait_for(FIRST, "cat /var/log/alerts", "postponed")

    def _deliver_alert(self) -> None:
        self._run(FIRST, "touch /etc/may-deliver")
        self._wait_for(FIRST, "cat /var/log/alerts", "delivered")

    def _restart_cluster(self) -> None:
        self._pair.run_on(self.members, "systemctl stop quorate")
        self._pair.run_on(self.members, "systemctl start quorate")
        self._wait_for(FIRST, "crm resource locate service", "is running on")
        self._pair.say("the cluster has started from its disks")

    def _check_stored(self, recorded_at: str) -> None:
        self._wait_for(SECOND, "quorate claim stored-claim --show", FIRST)
        for node in CONTROLLERS:
            self._check(node, "quorate store status", SECOND)
        for node in self.members:
            for command, expected in _STORED.values():
                self._check(node, command, expected)
            self._check(node, f"quorate history show '{recorded_at}' --xml", "past-ban")
        self._check(FIRST, f"quorate replay --at '{recorded_at}' --command 'cibadmin --query'", "past-ban")

    def _wait_for(self, node: str, command: str, text: str) -> None:
        until(f"`{command}` prints {text!r} on {node}", lambda: self._pair.says(node, command, text), WAIT_SECONDS)


class StoreUpgrade(FencedUpgrade):
    """A pair whose store has a claimed job, and a program that keeps claiming.

    The first node works for a while between the unpacking and the reload, with the old processes and the new files.
    """

    def _upgrade_machines(self) -> None:
        self._store_alert()
        self._run(FIRST, "systemd-run --unit long quorate claim long -- sleep infinity")
        self._wait_for(SECOND, "quorate claim long --show", FIRST)
        self._run(SECOND, _START_CLAIMING)
        self._await_next_claim()
        self._pair.copy(FIRST, packages.NEXT)
        self._run(FIRST, "dpkg --unpack quorate_*.deb")
        self._pair.say(f"the old processes of {FIRST} run with the new files")
        self._use_node(FIRST)
        self._run(FIRST, "dpkg --configure quorate", f"(before: {RELEASES[self._commit]}")
        self._pair.say(f"{FIRST} is upgraded")
        self._use_node(SECOND)
        self._await_next_claim()
        self._upgrade_node(SECOND)
        self._await_next_claim()
        self._check(SECOND, "! grep -B3 -A3 'long True' /var/log/claims && systemctl is-active claiming")
        self._check(FIRST, "systemctl is-active long")
        self._run(SECOND, "systemctl stop claiming; sort /var/log/claims | uniq -c")
        self._run(FIRST, "systemctl stop long")
        self._check(FIRST, "! quorate doctor --json | grep versions-differ")
        self._deliver_alert()

    def _await_next_claim(self) -> None:
        count = int(self._run(SECOND, "touch /var/log/claims; wc -l </var/log/claims"))
        self._wait_for(SECOND, f"tail -n +{count + 1} /var/log/claims", "free True")


class UncopiedUpgrade(StoreUpgrade):
    """Does the same with nodes that could not copy their build when they started, as on a full disk."""

    start_script = f"""
touch {_COPIES}
systemctl enable --now quorate
until journalctl -u quorate | grep -q 'cannot be copied'; do sleep 1; done
rm {_COPIES}
"""


class MixedPairSplits(FencedUpgrade):
    """A pair with one upgraded node is split four times: with either release as the DC, and with either serving."""

    def run(self) -> str:
        self._install_release()
        self._run(FIRST, "crm --wait configure delete past-ban home")
        self._upgrade_machines()
        for serving_node in CONTROLLERS:
            for dc in (other_than(serving_node), serving_node):  # The survivor of a split is the next DC.
                self._arrange(serving_node, dc)
                self._split(serving_node)
                self._pair.say(f"{serving_node} has survived a split and served on, with {dc} as the DC")
        self._check(FIRST, "quorate doctor --json || true", "versions-differ")
        self._check(SECOND, "quorate --version", f"+g{self._commit[:7]}")
        self._finish_checks()
        return "in each of four splits, only the standby was fenced, and the client lost no request"

    def _upgrade_machines(self) -> None:
        self._upgrade_node(FIRST)

    def _arrange(self, serving_node: str, dc: str) -> None:
        if dc not in self._run(dc, "crmadmin --dc_lookup"):
            self._run(other_than(dc), "systemctl restart quorate")
            until("both nodes are online", self._pair.are_online, WAIT_SECONDS)
        self._run(dc, "crm_resource --wait")
        if not self._pair.has_address(serving_node):
            self._run(
                dc,
                f"crm configure rsc_defaults resource-stickiness=100; crm --wait resource move served {serving_node}",
            )
            self._run(dc, "crm --wait resource clear served")
        self._run(dc, f"sleep {STEADY_S}; crmadmin --dc_lookup", dc)

    def _split(self, serving_node: str) -> None:
        pair, standby = self._pair, other_than(serving_node)
        history = "cat /proc/sys/kernel/random/boot_id /var/log/actions"
        before = {node: self._run(node, history) for node in CONTROLLERS}
        client = Client(pair.machines.name, ADDRESS)
        try:
            pair.run_on(CONTROLLERS, CUT_HEARTBEATS)
            self._wait_for(serving_node, "crm_mon -1", f"OFFLINE: [ {standby} ]")
            self._run(serving_node, RESTORE_HEARTBEATS)
            until("both nodes are online", pair.are_online, WAIT_SECONDS)
            self._run(serving_node, "crm_resource --wait")
        finally:
            gap = client.end()
        changed_nodes = [node for node in CONTROLLERS if self._run(node, history) != before[node]]
        if changed_nodes != [standby] or gap.unanswered or gap.doubled:
            raise Trouble(
                f"only {standby} should have rebooted, but {changed_nodes} have changed; the client saw {gap}"
            )


class RemoteNodeUpgrade(FencedUpgrade):
    """Three nodes and a remote node, with a stored incident. The daily commands must work in each mix of releases."""

    members = (*CONTROLLERS, THIRD)
    machines = (*members, REMOTE)
    addresses_by_owner: ClassVar[Mapping[str, str]] = {FIRST: ADDRESS, REMOTE: remote.ADDRESS}

    def _install_release(self) -> None:
        super()._install_release()
        key = self._run(FIRST, f"quorate remote-key {REMOTE} 2>/dev/null | base64 -w0")
        self._run(REMOTE, f"umask 077; mkdir -p /etc/quorate; echo {key} | base64 -d >/etc/quorate/remotekey")
        self._run(REMOTE, "systemctl enable --now quorate-remote")
        self._run(FIRST, _ADD_REMOTE_NODE)
        self._wait_for(REMOTE, "cat /var/log/actions", "start")
        self._run(FIRST, "rm /run/crashing")
        self._wait_for(FIRST, "quorate explain --incident", "crashing")
        self._run(FIRST, "crm --wait resource cleanup crashing")
        self._pair.say("the remote node serves, and an incident is stored")

    def _upgrade_machines(self) -> None:
        self._store_alert()
        for node in (FIRST, THIRD, SECOND):
            self._upgrade_node(node)
            self._use_cluster()
        self._upgrade_remote_node()
        self._use_cluster()
        self._check(FIRST, "! quorate doctor --json | grep versions-differ")
        self._deliver_alert()

    def _upgrade_remote_node(self) -> None:
        """Follow docs/operate/upgrade.md, with a daemon that returns as slowly as on a very busy machine."""
        self._pair.copy(REMOTE, packages.NEXT)
        self._run(REMOTE, _SLOW_RESTART)
        self._run(FIRST, f"crm --wait resource unmanage {REMOTE}")
        self._run(REMOTE, f"{INSTALL} && systemctl restart quorate-remote")
        self._wait_for(REMOTE, "crm status", "Node List")
        self._run(FIRST, f"crm resource manage {REMOTE}")
        self._pair.say(f"{REMOTE} is upgraded")

    def _use_cluster(self) -> None:
        super()._use_cluster()
        self._check(REMOTE, "crm_mon -1", f"RemoteOnline: [ {REMOTE} ]")

    def _check_stored(self, recorded_at: str) -> None:
        super()._check_stored(recorded_at)
        self._wait_for(FIRST, "crm resource locate remote-service", f"is running on: {REMOTE}")
        for node in self.members:
            self._check(node, "quorate explain --incident list", "crashing")
