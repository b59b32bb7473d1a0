"""The cases of `make soak ONLY=upgrade` for the pair of docs/recipes/keepalived.md, which has a harmless virtual IP."""

from __future__ import annotations

import time

from tests.machines.storage.machines import CONTROLLERS, Trouble, other_than
from tests.machines.storage.stack import until

from . import packages
from .client import Client
from .pair import ADDRESS
from .upgrade_case import (
    CUT_HEARTBEATS,
    DOWNGRADE,
    FIRST,
    INSTALL,
    RELEASES,
    RESTORE_HEARTBEATS,
    SECOND,
    WAIT_SECONDS,
    UpgradeCase,
)

_INIT = f"quorate init --cluster web --node c1=10.77.0.1 --node c2=10.77.0.2 --virtual-ip {ADDRESS}/24 --start"
_EVENTS = "/run/address-events"
_MONITOR = f"systemd-run --property StandardOutput=append:{_EVENTS} ip -4 -oneline monitor address"
_ROUTE = f"10.79.0.0/24 dev adm src {ADDRESS}"
_SETTLE_SECONDS = 5  # A wrong move of the address would have happened by then.


class _AddressCase(UpgradeCase):
    def _install_release(self) -> str:
        """Set up the pair with the old release, and return the holder."""
        pair = self._pair
        pair.start()
        pair.run_on(CONTROLLERS, INSTALL)
        self._run(FIRST, "quorate --version", RELEASES[self._commit])
        self._run(FIRST, _INIT)
        pair.run_on([FIRST], "quorate invite")
        pair.run_on([SECOND], "quorate join --start 10.77.0.1")
        pair.run_on(CONTROLLERS, _MONITOR)
        return self._await_one_holder()

    def _await_one_holder(self) -> str:
        pair = self._pair
        until("both nodes are online", pair.are_online, WAIT_SECONDS)
        self._run(FIRST, "crm_resource --wait")
        until("one node has the address", lambda: sum(map(pair.has_address, CONTROLLERS)) == 1, WAIT_SECONDS)
        return pair.active()

    def _upgrade(self, node: str) -> None:
        self._pair.copy(node, packages.NEXT)
        self._install(node, INSTALL)
        if f"+g{self._commit[:7]}" in self._run(node, "quorate status"):
            raise Trouble(f"{node} still runs the old release")

    def _downgrade(self, node: str) -> None:
        self._pair.copy(node, packages.FIRST)
        self._install(node, DOWNGRADE)
        self._run(node, "quorate status", f"+g{self._commit[:7]}")

    def _install(self, node: str, command: str) -> None:
        """Install a package, which reloads the node."""
        self._run(node, command, "(before: ")

    def _forget_events(self) -> None:
        self._pair.run_on(CONTROLLERS, f"pgrep -x ip; : >{_EVENTS}")

    def _expect_unmoved(self, holder: str, step: str) -> None:
        """Check that the holder's kernel has never removed the address, and that the other has never added it."""
        time.sleep(_SETTLE_SECONDS)
        events = {node: self._pair.type(node, f"cat {_EVENTS}") for node in CONTROLLERS}
        if "Deleted" in events[holder] or not self._pair.has_address(holder):
            raise Trouble(f"{step}: {holder} has lost the address")
        if ADDRESS in events[other_than(holder)]:
            raise Trouble(f"{step}: {other_than(holder)} has added the address")
        self._pair.say(f"{step}: the address has stayed on {holder}")


class AddressUpgrade(_AddressCase):
    """Upgrades the nodes and goes back, in both orders."""

    def run(self) -> str:
        holder = self._install_release()
        self._run(holder, f"ip route add {_ROUTE}")
        self._forget_events()
        client = Client(self._pair.machines.name, ADDRESS)
        try:
            for nodes in ((other_than(holder), holder), (holder, other_than(holder))):
                for node in nodes:
                    self._upgrade(node)
                    self._expect_unmoved(holder, f"{node} is upgraded")
                self._check(holder, f"ip address show to {ADDRESS}", "valid_lft forever preferred_lft forever")
                self._check(holder, f"cp {_EVENTS} before; sleep 2; diff before {_EVENTS}")
                for node in reversed(nodes):
                    self._downgrade(node)
                    self._expect_unmoved(holder, f"{node} has gone back")
            answers = client.answers()
        finally:
            gap = client.end()
        if gap.unanswered or gap.doubled:
            raise Trouble(f"the client was disturbed: {gap}")
        self._check(holder, f"ip route show {_ROUTE} | grep .")
        self._finish_checks()
        return f"{answers} requests, all answered; the address never left the kernel"


class MaintenanceUpgrade(AddressUpgrade):
    """Does the same by the method "With maintenance" of docs/operate/upgrade.md."""

    def _install(self, node: str, command: str) -> None:
        for step in (f"crm node maintenance {node}", "systemctl stop quorate", command, "systemctl start quorate"):
            self._run(node, step)
        until(f"{node} is online", lambda: self._pair.says(node, "crm_mon -1", f"{node}: maintenance"), WAIT_SECONDS)
        self._run(node, f"crm node ready {node}")


class MixedPairFaults(_AddressCase):
    """Upgrades one node, and then lets the holder of either release fail."""

    def run(self) -> str:
        old_node = self._install_release()
        new_node = other_than(old_node)
        self._upgrade(new_node)
        self._pair.say(f"{new_node} is upgraded")
        for holder in (old_node, new_node):
            self._cut_heartbeats(holder)
            self._hang(holder)
            self._cut_power(holder)
        self._finish_checks()
        return "a heartbeat cut keeps one holder, and the address is served after each hang and power cut"

    def _move_to(self, node: str) -> None:
        if self._await_one_holder() != node:
            self._run(node, f"crm --wait resource move vip {node} && crm --wait resource clear vip")
        time.sleep(_SETTLE_SECONDS)  # The standby tests its probe meanwhile.
        if self._await_one_holder() != node:
            raise Trouble(f"the address is not on {node}")
        self._forget_events()

    def _await_answer(self, node: str) -> None:
        until(f"{node} has the address", lambda: self._pair.has_address(node), WAIT_SECONDS)
        client = Client(self._pair.machines.name, ADDRESS)
        try:
            until("the address answers", lambda: client.answers() > 1, WAIT_SECONDS)
        finally:
            client.end()

    def _await_loss(self, node: str) -> None:
        peer = other_than(node)
        until(f"{node} is lost", lambda: self._pair.says(peer, "crm_mon -1", f"Online: [ {peer} ]"), WAIT_SECONDS)

    def _cut_heartbeats(self, holder: str) -> None:
        self._move_to(holder)
        self._pair.run_on(CONTROLLERS, CUT_HEARTBEATS)
        self._await_loss(holder)
        self._expect_unmoved(holder, "the heartbeats are cut")
        self._pair.run_on(CONTROLLERS, RESTORE_HEARTBEATS)
        self._await_one_holder()
        self._expect_unmoved(holder, "the heartbeats are back")

    def _hang(self, holder: str) -> None:
        """Stop the holder's cluster software."""
        self._move_to(holder)
        self._run(holder, "systemctl kill --signal STOP quorate")
        self._await_loss(holder)
        self._await_answer(other_than(holder))
        self._run(holder, "systemctl kill --signal CONT quorate")
        self._pair.say(f"after the hang of {holder}, only {self._await_one_holder()} has the address")

    def _cut_power(self, holder: str) -> None:
        self._move_to(holder)
        self._pair.machines.order("off", holder)
        self._await_answer(other_than(holder))
        self._pair.start()
        self._run(holder, _MONITOR)
        self._pair.say(f"after the power cut of {holder}, only {self._await_one_holder()} has the address")
