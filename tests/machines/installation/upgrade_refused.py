"""The upgrade cases for releases below the floor: the refusals, and the two ways that they name."""

from __future__ import annotations

from quorate.model.rule_versions import OLDEST_RELEASE
from tests.machines.storage.machines import CONTROLLERS
from tests.machines.storage.stack import until

from . import packages
from .upgrade_case import DOWNGRADE, FIRST, INSTALL, LAST_PACKAGE, RELEASES, SECOND, WAIT_SECONDS
from .upgrade_fenced import FencedUpgrade

_RUNNING_COMMAND = "/run/quorate/commands/quorate"  # It belongs to the build that the node runs.
_ADD_CALLING_AGENT = """
cat >/usr/lib/ocf/resource.d/test/calling <<'END'
#!/bin/sh
case $1 in start | stop | monitor) crm_node --name && crm_attribute --lifetime reboot --name called --update "$1" || exit 1 ;; esac
exec /usr/lib/ocf/resource.d/heartbeat/Dummy "$@"
END
chmod 755 /usr/lib/ocf/resource.d/test/calling
"""


class StoppedUpgrade(FencedUpgrade):
    """Follows "The whole cluster at once" in docs/operate/upgrade.md."""

    def _upgrade_machines(self) -> None:
        pair = self._pair
        self._run(FIRST, "crm --wait configure property maintenance-mode=true")
        for node in (SECOND, FIRST):
            self._run(node, "systemctl stop quorate")
        for node in CONTROLLERS:
            pair.copy(node, packages.NEXT)
            self._run(node, INSTALL)
        pair.run_on(CONTROLLERS, "systemctl start quorate")
        until("both nodes are online", pair.are_online, WAIT_SECONDS)
        self._run(FIRST, "crm --wait configure property maintenance-mode=false")
        pair.say("the cluster is upgraded")
        self._use_cluster()


class _RefusalCase(FencedUpgrade):
    def _install_refused(self, node: str, older_node: str) -> None:
        self._pair.copy(node, packages.NEXT)
        self._run(node, INSTALL, f"{older_node} runs one")
        self._expect_refusal(node, older_node)

    def _expect_refusal(self, node: str, older_node: str) -> None:
        for option in ("", "--force"):
            self._run(node, f"quorate reload {option}; [ $? = 78 ]", f"{older_node} runs one")
        # The running release's own command knows no floor. The trial that its supervisor starts does.
        since = self._run(node, "date +%s").strip()
        self._check(node, f"! {_RUNNING_COMMAND} reload --force", "nothing has changed")
        self._check(node, f"journalctl -u quorate --since @{since}", f"{older_node} runs one")
        self._pair.say(f"the reload of {node} is refused because of {older_node}")


class UpgradeInTwoSteps(_RefusalCase):
    """Gets each refusal of a reload, and then upgrades through the last release."""

    def _upgrade_machines(self) -> None:
        self._store_alert()
        self._install_refused(FIRST, older_node=FIRST)
        self._check(FIRST, "! systemctl reload quorate && systemctl is-active quorate")
        self._use_cluster()
        self._expect_recovery(FIRST)
        self._install_last_release(FIRST)
        self._install_refused(FIRST, older_node=SECOND)
        self._run(SECOND, "systemctl stop quorate")
        self._wait_for(FIRST, "crm_mon -1", f"OFFLINE: [ {SECOND} ]")
        self._expect_refusal(FIRST, older_node=SECOND)
        self._run(SECOND, "systemctl start quorate")
        self._install_last_release(SECOND)
        self._run(FIRST, "quorate reload", f"(before: {OLDEST_RELEASE}")
        self._upgrade_node(SECOND)
        self._deliver_alert()

    def _install_last_release(self, node: str) -> None:
        self._pair.copy(node, LAST_PACKAGE)
        self._run(node, DOWNGRADE, f"(before: {RELEASES[self._commit]}")
        self._pair.say(f"{node} runs {OLDEST_RELEASE}")

    def _expect_recovery(self, node: str) -> None:
        """Check that the old processes still monitor, restart and stop a service whose agent calls commands."""
        self._pair.run_on(CONTROLLERS, _ADD_CALLING_AGENT)
        self._run(
            node,
            "crm --wait configure load update - <<END\n"
            "primitive watched ocf:test:calling params state=/run/watched op monitor interval=2s\n"
            f"location watched-home watched inf: {node}\nEND",
        )
        self._run(node, "rm /run/watched")
        self._wait_for(node, "ls /run", "watched")
        self._run(node, "crm --wait resource stop watched && [ ! -e /run/watched ]")
        self._run(node, "crm_attribute --lifetime reboot --name called --query", "value=stop")
        self._run(node, "crm --wait resource cleanup watched && crm --wait configure delete watched-home watched")
        self._pair.say(f"{node} has recovered and stopped a service")


class RefusedBoot(_RefusalCase, StoppedUpgrade):
    """The standby reboots into the new package beside the old release. Then the whole cluster is stopped."""

    def _upgrade_machines(self) -> None:
        pair = self._pair
        for node in CONTROLLERS:
            self._install_refused(node, older_node=node)
        self._run(SECOND, "systemctl stop quorate")
        pair.machines.order("reboot", SECOND)
        self._wait_for(SECOND, "crm status", f"{FIRST} runs a release older than {OLDEST_RELEASE}")
        boot_id = self._run(SECOND, "cat /proc/sys/kernel/random/boot_id")
        self._run(FIRST, "sleep 40; crm_mon -1", f"OFFLINE: [ {SECOND} ]")  # A fencing would have come by now.
        self._run(SECOND, "cat /proc/sys/kernel/random/boot_id", boot_id)
        self._check(FIRST, f"! stonith_admin --history '*' | grep -E '{FIRST}|{SECOND}'")
        pair.say(f"{SECOND} has booted and is refused; nobody is fenced")
        super()._upgrade_machines()
