"""Upgrade a pair from the Debian package of each earlier release to the one in dist/, under a client.

The pair first stores something of every kind. It also gets a configuration that violates a precondition of the upgrade,
so the first package's reload is refused, and the old processes must work on with the new files. The second node is
reloaded by its package. No service may restart, and everything stored must open: after the upgrade, and again after a
stop of the whole cluster. The cases of a pair without fencing are in upgrade_address.py.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.machines.storage.machines import CONTROLLERS, Trouble, make_ready, say
from tests.machines.storage.stack import until

from . import packages
from .client import Client
from .containers import Containers
from .pair import ADDRESS, Pair
from .releases import build_release_package
from .upgrade_address import AddressUpgrade, MaintenanceUpgrade, MixedPairFaults
from .upgrade_case import FIRST, INSTALL, LOGS, RELEASES, SECOND, WAIT_SECONDS, UpgradeCase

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
quorate init --cluster db --node c1=10.77.0.1 --node c2=10.77.0.2 --token-ms 8000
printf '[store]\\nnodes = ["c1", "c2"]\\n' >>/etc/quorate/quorate.toml
"""
_CONFIGURE = f"""
crm --wait configure load update - <<END
primitive fence-c1 stonith:fence_laboratory params port=c1 pcmk_host_list=c1
primitive fence-c2 stonith:fence_laboratory params port=c2 pcmk_host_list=c2
primitive address ocf:heartbeat:IPaddr2 params ip={ADDRESS} cidr_netmask=24 op monitor interval=10s
primitive service ocf:test:logged op monitor interval=5s meta target-role=Stopped
group served address service
location home served 100: c1
location stray-ban fence-c2 rule -inf: #uname eq c1
alert duty /usr/local/bin/deliver to somebody
END
cibsecret set service fake {_SECRET}
crm --wait resource start service
quorate set --yes token_ms=9000
crm_attribute --name stored-property --update stored-value
quorate claim stored-claim --for 3600 --wait 60
"""
# For each kind of stored data, a command that opens it and a part of its output.
_STORED = {
    "CIB": ("crm_attribute --name stored-property --query", "stored-value"),
    "history": ("quorate history --all", "stored-property"),
    "settings": ("quorate settings show", "token_ms = 9000"),
    "key": ("quorate key status --json", '"sending_epoch": 1'),
    "secret": ("cibsecret get service fake", _SECRET),
    "store": ("quorate store status", SECOND),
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


class Upgrade(UpgradeCase):
    """A pair with fencing and with stored data of every kind."""

    def run(self) -> str:
        self._install_release()
        recorded_at = self._run(FIRST, "sleep 1; date '+%F %T'").strip()
        client = Client(self._pair.machines.name, ADDRESS)
        try:
            self._upgrade_first_node()
            self._upgrade_second_node()
            self._check_stored(recorded_at)
            answers = client.answers()
            until("the address answers", lambda: client.answers() > answers, WAIT_SECONDS)
        finally:
            gap = client.end()
        actions = [self._run(node, "cat /var/log/actions").split() for node in CONTROLLERS]
        if gap.unanswered or gap.doubled or actions != [["start"], []]:
            raise Trouble(f"the services were disturbed: {gap}, actions {actions}")
        self._check(FIRST, "! stonith_admin --history '*' | grep c[12]")
        for node in CONTROLLERS:
            self._check(node, _SAME_BUILD)
        self._restart_cluster()
        self._check_stored(recorded_at)
        self._finish_checks()
        return f"{answers} requests, all answered; no service restarted; everything stored opens"

    def _install_release(self) -> None:
        pair = self._pair
        pair.start()
        pair.run_on(CONTROLLERS, f"{INSTALL}\n{_PREPARE}")
        self._run(FIRST, "quorate --version", RELEASES[self._commit])
        key = self._run(FIRST, "quorate keygen >/dev/null 2>&1 && base64 -w0 /etc/quorate/authkey")
        self._run(SECOND, f"umask 077; echo {key} | base64 -d >/etc/quorate/authkey")
        pair.run_on(CONTROLLERS, "systemctl enable --now quorate")
        until("both nodes are online", pair.are_online, WAIT_SECONDS)
        self._run(FIRST, f"set -ex\n{_CONFIGURE}")
        pair.say("the release runs")

    def _upgrade_first_node(self) -> None:
        self._pair.copy(FIRST, packages.NEXT)
        output = self._run(FIRST, INSTALL, "Nothing has changed")
        if "[device-bans]" not in output:
            raise Trouble(f"the reload was refused for another reason: {output}")
        self._check(FIRST, "! systemctl reload quorate && systemctl is-active quorate")
        self._pair.say("the reload is refused, and the old processes run with the new files")
        for command in _DAILY_COMMANDS:
            self._check(FIRST, command)
        self._check(SECOND, "quorate doctor || [ $? -le 2 ]")
        self._run(FIRST, "crm --wait configure delete stray-ban && quorate alert stored-alert")
        until(
            "the alert is postponed", lambda: self._pair.says(FIRST, "cat /var/log/alerts", "postponed"), WAIT_SECONDS
        )
        self._run(FIRST, "quorate reload --timeout 90", f"(before: {RELEASES[self._commit]}")
        self._run(FIRST, "touch /etc/may-deliver")
        self._pair.say(f"{FIRST} is upgraded")

    def _upgrade_second_node(self) -> None:
        self._pair.copy(SECOND, packages.NEXT)
        self._run(SECOND, INSTALL, f"(before: {RELEASES[self._commit]}")
        until(
            "the stored alert arrives",
            lambda: self._pair.says(FIRST, "cat /var/log/alerts", "delivered"),
            WAIT_SECONDS,
        )
        self._pair.say(f"{SECOND} is upgraded")

    def _restart_cluster(self) -> None:
        self._pair.run_on(CONTROLLERS, "systemctl stop quorate")
        self._pair.run_on(CONTROLLERS, "systemctl start quorate")
        until(
            "the service runs",
            lambda: self._pair.says(FIRST, "crm resource locate service", "is running on"),
            WAIT_SECONDS,
        )
        self._pair.say("the cluster has started from its disks")

    def _check_stored(self, recorded_at: str) -> None:
        until(
            "the claim is known",
            lambda: self._pair.says(SECOND, "quorate claim stored-claim --show", FIRST),
            WAIT_SECONDS,
        )
        for node in CONTROLLERS:
            for command, expected in _STORED.values():
                self._check(node, command, expected)
            self._check(node, f"quorate history show '{recorded_at}' --xml", "stray-ban")
        self._check(FIRST, f"quorate replay --at '{recorded_at}' --command 'cibadmin --query'", "stray-ban")


# Each name begins with the commit of its release.
CASES: dict[str, type[UpgradeCase]] = {
    "f90bde2e": Upgrade,
    "cea87e147": Upgrade,
    "cea87e147-address": AddressUpgrade,
    "cea87e147-mixed": MixedPairFaults,
    "25be449b0-address": AddressUpgrade,
    "25be449b0-maintenance": MaintenanceUpgrade,
    "25be449b0-mixed": MixedPairFaults,
}


def run_case(case: str, new_package: Path) -> bool:
    """Upgrade a pair of one release, print the result, and return whether it passed."""
    commit = case.partition("-")[0]
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        shared = Path(directory) / "packages"
        for name, package in ((packages.FIRST, build_release_package(commit)), (packages.NEXT, new_package)):
            (shared / name).mkdir(parents=True)
            shutil.copy(package, shared / name)
        machines = Containers(f"upgrade-{os.getpid()}-{case}", shared, Path(directory))
        pair = Pair(machines, lambda text: say(f"{case}: {text}"))
        try:
            pair.say(f"passed: {CASES[case](case, commit, pair).run()}")
        except (Trouble, ValueError, subprocess.SubprocessError) as error:
            pair.say(f"FAILED: {error}\nThe logs are in {LOGS}")
            return False
        finally:
            try:
                for node in CONTROLLERS:
                    (LOGS / f"{case}.{node}.journal").write_text(machines.ask(node, "journalctl")[1])
            finally:
                machines.order("down")
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", default=list(CASES))
    cases = parser.parse_args().cases
    if not CASES.keys() >= set(cases):
        parser.error(f"the cases are: {' '.join(CASES)}")
    try:
        make_ready()
        if (package := packages.built()) is None:
            raise Trouble("there is no package in dist/: run `make deb`")
        shutil.rmtree(LOGS, ignore_errors=True)
        LOGS.mkdir(parents=True)
        # The cases run in turn, because one pair's installations could stall another beyond its token timeout of 1 s.
        results = [run_case(case, package) for case in cases]
        return 0 if all(results) else 1
    except Trouble as error:
        print(f"upgrade: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
