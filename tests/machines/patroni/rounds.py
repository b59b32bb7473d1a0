"""Rounds of faults: one strikes, the time without commits is taken, the nodes come back, and the next one strikes."""

from __future__ import annotations

import json
import random
import time
from collections.abc import Sequence
from pathlib import Path

import msgspec

from quorate.host import clock
from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import VIRTUAL_IP, initial_configuration_xml
from quorate.model.ids import SECOND
from quorate.tools.failure import CommandFailed
from quorate.tools.store.client import StoreConnection

from .commits import Commit, Notes, doubles, pause
from .nodes import NODES, WRITTEN

PATIENCE_NS = 600 * SECOND
AWAY_SECONDS = 12.0  # with etcd nobody fences: so long a node is off, or its cables are out
AFTER_SECONDS = 2.0
FAILING_SECONDS = 25.0  # for which a power switch refuses: longer than Patroni's ttl
_BEHIND_NS = 60 * SECOND  # by then a standby that is promoted at all accepts commits
_PATRONI_LOG = "/var/log/patroni.log"
_RECENT = 200  # commits before a fault that are looked for after it. In the end all are
_ADDRESS = f"""\
crm configure primitive pg-address IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 op monitor interval=30s timeout=120s \\
    op start timeout=120s op stop timeout=120s
crm configure location pg-address-at-primary pg-address rule -inf: not_defined service-demo-leader"""
PRIMARY, STANDBY = "power of the primary", "power of the standby"
CABLES, REPLICATION = "cables between the nodes", "cable of the replication"
SLOW, FAILING, CONFIRMED = (
    "slow fencing",
    f"fencing fails for {FAILING_SECONDS:.0f} s",
    f"a person confirms after {FAILING_SECONDS:.0f} s",
)


class Trouble(Exception):
    """The databases do not come back."""


class Round(msgspec.Struct, frozen=True, kw_only=True):
    """`pause_ns`: the longest time without a commit. `has_moved`: another node is primary. `was_stopped`: the server that was primary does
    not run any more, or was started again. `lost`: acknowledged commits."""

    fault: str
    fencing: str
    pause_ns: int
    has_moved: bool
    was_stopped: bool
    lost: int

    @property
    def kind(self) -> str:
        return f"{self.fault}, {self.fencing}" if self.fencing else self.fault

    def line(self) -> str:
        fate = (
            "; the other node took over" if self.has_moved else "; the primary was stopped" if self.was_stopped else ""
        )
        return f"{self.kind}: {self.pause_ns / SECOND:.1f} s without commits, {self.lost} lost{fate}"


class Databases:
    """On the nodes of a laboratory."""

    def __init__(self, lab: Laboratory, *, synchronous: bool, with_etcd: bool) -> None:
        self._lab, self._synchronous, self._with_etcd = lab, synchronous, with_etcd
        self._notes = [Notes(Path(lab.directory) / node / WRITTEN.removeprefix("/var/"), node) for node in NODES]
        self._commits: list[Commit] = []
        self._counted: set[int] = set()  # numbers of commits that an earlier round has lost

    def configure(self) -> None:
        """The fencing of docs/install.md, and the address of docs/patroni.md."""
        QuorateStack().wait_until_online(self._lab)
        self._lab.run(
            NODES[0], ["cibadmin", "--modify", "--allow-create", "--xml-text", initial_configuration_xml(NODES)]
        )
        self._lab.run(NODES[0], ["sh", "-c", _ADDRESS])

    def commits(self) -> list[Commit]:
        self._commits += sorted(each for notes in self._notes for each in notes.news())
        return self._commits

    def primary(self) -> str:
        """ "": there is none, or its standby or its address do not follow it yet."""
        for node in NODES:
            try:
                done = self._lab.run(node, ["curl", "-s", "-m", "20", "http://127.0.0.1:8008/cluster"], check=False)
                members = json.loads(done.stdout)["members"]
            except (LaboratoryError, ValueError, KeyError):
                return ""
            roles = {each["name"]: (each["role"], each["state"]) for each in members}
            standby = "sync_standby" if self._synchronous else "replica"
            leaders = [
                name for name, (role, state) in roles.items() if role in ("leader", "master") and state == "running"
            ]
            others = [
                name for name, (role, state) in roles.items() if role == standby and state in ("running", "streaming")
            ]
            if len(leaders) != 1 or len(others) != 1:
                return ""
        if not self._with_etcd:
            if not all(map(self._has_store, NODES)):
                return ""
            if VIRTUAL_IP not in self._lab.run(leaders[0], ["ip", "-4", "address", "show"], check=False).stdout:
                return ""
        return str(leaders[0])

    def _has_store(self, node: str) -> bool:
        """Asked from here: a command would cost more than all the rest."""
        try:
            with StoreConnection({"QUORATE_RUN": f"/proc/{self._lab.state(node)['pid']}/root/run/quorate"}) as store:
                looks = store.query_state()
        except CommandFailed:
            return False
        return looks.mode == "both" and not looks.why

    def settle(self) -> tuple[str, str]:
        """The primary and its server (`_server`), once both databases work. Raises Trouble."""
        deadline = clock.now() + PATIENCE_NS
        while not (primary := self.primary()) or not self._writes() or not (server := self._server(primary)):
            if clock.now() > deadline:
                raise Trouble(f"the databases are not both back after {PATIENCE_NS // SECOND} s\n{self._logs()}")
            time.sleep(1.5)
        return primary, server

    def _writes(self) -> bool:
        latest = max((each.acknowledged for each in self.commits()[-_RECENT:]), default=0)
        return clock.now() - latest < 2 * SECOND

    def _logs(self) -> str:
        pages = []
        for node in NODES:
            pages.append(f"---- {node}")
            pages += (*self._tail(node, _PATRONI_LOG), *self._tail(node, "/var/log/boot-0.log"))
        return "\n".join(pages)

    def _tail(self, node: str, path: str) -> list[str]:
        return (Path(self._lab.directory) / node / path.removeprefix("/var/")).read_text().splitlines()[-12:]

    def strike(self, fault: str, fencing: str, chance: random.Random) -> Round:
        """Raises Trouble."""
        primary, server = self.settle()
        standby = _other(primary)
        victim = standby if fault == STANDBY else primary if fault == PRIMARY else chance.choice(NODES)
        boots, known = self._boots(), max(0, len(self.commits()) - _RECENT)
        self._lab.set_fence_device_mode({SLOW: "slow", FAILING: "fail", CONFIRMED: "fail"}.get(fencing, "ok"))
        struck = clock.now()
        if fault in (PRIMARY, STANDBY):
            self._lab.power_off(victim)
        else:
            self._lab.cut(victim, *(("net0",) if fault == REPLICATION else ()))
        if fencing in (FAILING, CONFIRMED):
            time.sleep(FAILING_SECONDS)
            if fencing == CONFIRMED:
                self._lab.run(_other(victim), ["stonith_admin", "--confirm", victim])
            else:
                self._lab.set_fence_device_mode("ok")
        if fault == CABLES and not self._with_etcd:
            self._await_fencing(boots)
        self._await_commits(struck)
        self._lab.set_fence_device_mode("ok")
        if fault in (CABLES, REPLICATION):
            self._lab.heal(victim)
        self._lab.power_on()  # whoever is off, or was fenced and not started again
        now, server_now = self.settle()
        recent = self.commits()[known:]
        lost = {each.number for each in self._missing(now, recent)} - self._counted
        self._counted |= lost
        return Round(
            fault=fault,
            fencing=fencing,
            pause_ns=pause(recent, struck, clock.now()),
            has_moved=now != primary,
            was_stopped=now != primary or server_now != server,
            lost=len(lost),
        )

    def _ask(self, node: str, query: str) -> str:
        return self._lab.run(node, ["psql", "-h", "/run/postgresql", "-U", "postgres", "-Atc", query]).stdout

    def _server(self, node: str) -> str:
        """Another one after each start, and after each promotion. "": it is no primary, though Patroni's keys may still say so."""
        try:
            return self._ask(node, "SELECT pg_postmaster_start_time(), left(pg_walfile_name(pg_current_wal_lsn()), 8)")
        except LaboratoryError:
            return ""

    def _boots(self) -> list[int]:
        return [self._lab.state(node)["pid"] for node in NODES]

    def _await_fencing(self, boots: list[int]) -> None:
        """One of the two must go: until then both are there, and a primary without `synchronous_mode` accepts commits."""
        deadline = clock.now() + PATIENCE_NS
        while self._boots() == boots:
            if clock.now() > deadline:
                raise Trouble(f"no node is fenced after {PATIENCE_NS // SECOND} s\n{self._logs()}")
            time.sleep(0.2)

    def _await_commits(self, struck: int) -> None:
        """Until the one that is left accepts them again, and has done so for a moment. With etcd it may never do, nor does a
        standby that is too far behind."""
        deadline = struck + (int(AWAY_SECONDS * SECOND) if self._with_etcd else PATIENCE_NS)
        since = max(struck + 3 * SECOND, clock.now())
        while clock.now() < deadline:
            if clock.now() > struck + _BEHIND_NS and self._is_too_far_behind():
                return
            later = [each for each in self.commits()[-_RECENT:] if each.began > since]
            if not self._with_etcd and later and clock.now() - min(later).acknowledged > AFTER_SECONDS * SECOND:
                return
            time.sleep(0.3)
        if not self._with_etcd:
            raise Trouble(f"nobody accepts commits after {PATIENCE_NS // SECOND} s\n{self._logs()}")

    def _is_too_far_behind(self) -> bool:
        """Patroni does not promote the standby that is left (`maximum_lag_on_failover`)."""
        return any(
            "exceeds maximum replication lag" in line for node in NODES for line in self._tail(node, _PATRONI_LOG)
        )

    def lost(self) -> list[Commit]:
        """Acknowledged, and not in the database. Raises Trouble."""
        return self._missing(self.settle()[0], list(self.commits()))

    def _missing(self, primary: str, noted: Sequence[Commit]) -> list[Commit]:
        """`noted`: before the question, because later ones may not be in its answer."""
        query = f"SELECT number FROM written WHERE number >= {min(each.number for each in noted)}"
        try:
            found = self._ask(primary, query)
        except LaboratoryError:
            if not self._with_etcd:
                raise
            found = self._ask(
                self.settle()[0], query
            )  # while the members of etcd find each other, Patroni may demote it once more
        there = set(map(int, found.split()))
        return [each for each in noted if each.number not in there]

    def doubles(self) -> list[tuple[Commit, Commit]]:
        return doubles(self.commits())


def _other(node: str) -> str:
    return NODES[1 - NODES.index(node)]


def drawn(count: int, chance: random.Random) -> Sequence[tuple[str, str]]:
    """So many power cuts, and so many cable cuts, each with what the power switch does. It is slow or fails for about two of five."""
    faults = [(PRIMARY, STANDBY)[number % 2] for number in range(count)]
    faults += [(CABLES, REPLICATION)[number % 4 == 3] for number in range(count)]
    chance.shuffle(faults)
    power = ("",) * 6 + (SLOW, SLOW, FAILING, CONFIRMED)
    switches = {PRIMARY: power, STANDBY: power, CABLES: ("",) * 6 + (SLOW, SLOW, FAILING, FAILING), REPLICATION: ("",)}
    return [(fault, chance.choice(switches[fault])) for fault in faults]
