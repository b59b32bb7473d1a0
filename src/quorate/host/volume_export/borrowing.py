"""The initiator's side of a front: the volume that the other controller lends.

The session gives up soon: what it cannot send goes back to the front, which waits or sends it to the volume itself. iscsid would log in
again by itself, but a lending that was taken back has no name any more.

Clients may wait for a login, and each command of iscsiadm takes long on a busy controller. So a record is made before anybody waits, and
what iscsiadm has written then is the pattern for those that are needed.

A login does not look for the disk; `attach` does, when requests are to go there. The kernel reads each new disk, and the next owner holds
this read until it is promoted. Meanwhile the session could not be ended, and a stop of this front, which comes first, would fail.
"""

from __future__ import annotations

import time

from .requests import Volume
from .system import StepFailed, System

PROBE_SECONDS = 0.3
FIND_SECONDS = 4.0
DISK_SECONDS = 5.0
INTERFACE = "quorate-fronts"  # iscsiadm's record of the name under which this controller borrows; no network card
SESSIONS = "/sys/class/iscsi_session"
HOSTS = "/sys/class/scsi_host"
RECORDS = ("/etc/iscsi/nodes", "/var/lib/iscsi/nodes")  # where distributions let iscsiadm keep its records
SETTINGS = {
    "node.startup": "manual",  # some distributions log in to all that they know at boot, and this name is gone by then
    "node.session.scan": "manual",
    "node.session.timeo.replacement_timeout": 1,
    "node.conn[0].timeo.noop_out_interval": 1,
    "node.conn[0].timeo.noop_out_timeout": 2,
    "node.conn[0].timeo.login_timeout": 3,
    "node.conn[0].timeo.logout_timeout": 2,
    "node.session.initial_login_retry_max": 1,
}


class Borrowing:
    def __init__(self, system: System, volume: Volume, node: str) -> None:
        self._system, self._volume, self._node = system, volume, node
        self._found = ""
        self._patterns: dict[
            str, tuple[str, str]
        ] = {}  # owner -> a record's file and text, with NAME for that of the target

    def find(self, owner: str) -> None:
        """Find the target by which `owner` lends the volume. Raises StepFailed when it lends none. Quick also where it is dead."""
        portal = self._portal(owner)
        address, _, port = portal.rpartition(":")
        self._found = ""
        told = self._system.targets(
            address.strip("[]"), int(port), self._volume.borrower_of(self._node), PROBE_SECONDS, FIND_SECONDS
        )
        if told is None:
            raise StepFailed(f"{owner} does not answer at {portal}, or lends nothing")
        begin = self._volume.lending_of(owner)
        names = sorted(
            name for name in told if name.startswith(begin) and name.removeprefix(begin).isalnum()
        )  # files are called so
        if not names:
            raise StepFailed(f"{owner} does not lend {self._volume.name}")
        self._found = names[-1]

    def _introduce(self) -> None:
        """Set this controller's name as an initiator. The lender lets in only whom it knows by name."""
        record = ("iscsiadm", "-m", "iface", "-I", INTERFACE)
        try:
            self._system.run(*record)
        except StepFailed:  # there is none yet
            self._system.run(*record, "-o", "new")
        self._system.run(
            *record, "-o", "update", "-n", "iface.initiatorname", "-v", self._volume.borrower_of(self._node)
        )

    def prepare(self) -> None:
        """Make the patterns of records for a later login at any of the others. Raises StepFailed."""
        for owner in self._volume.nodes:
            if owner != self._node and owner not in self._patterns:
                name = self._volume.lending_of(owner, "pattern")
                self._make_record(owner, name)
                self._system.run(*self._record(owner, name), "-o", "delete")

    def _record(self, owner: str, name: str) -> tuple[str, ...]:
        return ("iscsiadm", "-m", "node", "-T", name, "-p", self._portal(owner), "-I", INTERFACE)

    def _make_record(self, owner: str, name: str) -> None:
        self._introduce()
        settings = [word for key, value in SETTINGS.items() for word in ("-n", key, "-v", str(value))]
        for what in (("-o", "new"), ("-o", "update", *settings)):
            self._system.run(*self._record(owner, name), *what)
        self._note_pattern(owner, name)

    def log_in(self, owner: str) -> None:
        if not self._found:
            self.find(owner)
        if not self._write_record(owner):
            self._make_record(owner, self._found)
        try:
            self._system.run(*self._record(owner, self._found), "--login")
        except StepFailed:
            self._patterns.pop(owner, None)  # perhaps it is no good
            raise

    def attach(self) -> str:
        """The lent disk, which the kernel looks for if it does not have it yet; "" without a session. Raises StepFailed."""
        sessions = self._sessions()
        if not sessions or self.disk():
            return self.disk()
        for host in self._system.list(HOSTS):
            if any(self._system.exists(f"{HOSTS}/{host}/device/{session}") for session in sessions):
                self._system.write(f"{HOSTS}/{host}/scan", "- - 0")
        deadline = time.clock_gettime_ns(time.CLOCK_BOOTTIME) + int(DISK_SECONDS * 1e9)
        while not (disk := self.disk()):
            if time.clock_gettime_ns(time.CLOCK_BOOTTIME) > deadline:
                raise StepFailed(f"{', '.join(sessions.values())} is lent, and no disk of it appears here")
            time.sleep(0.02)
        return disk

    def _note_pattern(self, owner: str, name: str) -> None:
        address, _, port = self._portal(owner).rpartition(":")
        for folder in RECORDS:
            text = self._system.read(f"{folder}/{name}/{address.strip('[]')},{port}")
            if f"node.name = {name}\n" in text:
                self._patterns[owner] = f"{folder}/NAME/{address.strip('[]')},{port}", text.replace(name, "NAME")

    def _write_record(self, owner: str) -> bool:
        """Write the record for a login from its pattern. False: there is no pattern for it."""
        if owner not in self._patterns:
            return False
        path, text = (each.replace("NAME", self._found) for each in self._patterns[owner])
        self._system.make(path.rpartition("/")[0])
        self._system.write(path, f"{text}\n")
        return True

    def log_out(self) -> None:
        """End the sessions of this volume, also those that an earlier keeper has left."""
        for name in sorted(set(self._sessions().values())):
            record = ("iscsiadm", "-m", "node", "-T", name, "-I", INTERFACE)
            self._system.run(*record, "--logout")
            self._system.run(*record, "-o", "delete")
        self._found = ""

    def session(self) -> tuple[str, bool]:
        """The node whose lending is used, "" none, and whether the session is up."""
        for session, name in self._sessions().items():
            owner = next((node for node in self._volume.nodes if name.startswith(self._volume.lending_of(node))), "")
            return owner, self._system.read(f"{SESSIONS}/{session}/state") == "LOGGED_IN"
        return "", False

    def disk(self) -> str:
        """The lent disk by the kernel's own name (sdX), because links of udev come late on a busy controller."""
        return next((disk for session in self._sessions() if (disk := self._disk_of(session))), "")

    def _sessions(self) -> dict[str, str]:
        """The sessions of this volume's lendings, each with the name of its target."""
        begin = tuple(self._volume.lending_of(node) for node in self._volume.nodes if node != self._node)
        found = {each: self._system.read(f"{SESSIONS}/{each}/targetname") for each in self._system.list(SESSIONS)}
        return {session: name for session, name in found.items() if begin and name.startswith(begin)}

    def _disk_of(self, session: str) -> str:
        device = f"{SESSIONS}/{session}/device"
        for target in self._system.list(device):
            if target.startswith("target"):
                for unit in self._system.list(f"{device}/{target}"):
                    if unit.endswith(":0") and (disks := self._system.list(f"{device}/{target}/{unit}/block")):
                        return disks[0]
        return ""

    def _portal(self, owner: str) -> str:
        portal = self._volume.inner.get(owner, "")
        if not portal:
            raise StepFailed(f"no address of {owner} between the controllers is known: give it with inner=")
        return portal
