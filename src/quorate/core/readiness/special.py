"""Readiness checks that need their own rule: paths, file contents, packages, user IDs, ports, certificates and the
output of test commands.

Each check takes the facts about one service on one node and on the reference node, where the service is known to work.
It yields a severity and a localized message for each problem.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from typing import Literal

import msgspec

from quorate.model.readiness import Fact
from quorate.model.sentences import Said, Sentence, say

Found = Iterator[tuple[Literal["error", "warning"], Sentence]]
SOON_SECONDS = 21 * 86_400
_ANY = ("0.0.0.0", "*", "::", "")  # noqa: S104 - read, not bound
_OPEN = "policy accept;"  # ends the header of an nftables chain that blocks nothing by default
_NO_SHELLS = ("nologin", "false")


class ComparedService(msgspec.Struct, frozen=True, kw_only=True):
    """The facts about one service on `node` and on the `reference` node, which may be the same node."""

    node: str
    reference: str
    own: Mapping[tuple[str, str], Fact]  # the facts of `node`, by (kind, name)
    theirs: Mapping[tuple[str, str], Fact]  # the facts of `reference`, by (kind, name)
    now: int
    is_active: bool  # the service runs on `node`
    packages: Mapping[str, str] = {}  # all packages installed on `node`; empty if unknown

    def value(self, kind: str, name: str) -> str:
        fact = self.own.get((kind, name))
        return "" if fact is None else fact.value

    def of(self, kind: str) -> Iterator[Fact]:
        """Return the reference node's non-empty facts of one kind."""
        return (fact for (each, _), fact in self.theirs.items() if each == kind and fact.value)

    def own_of(self, kind: str) -> Iterator[Fact]:
        return (fact for (each, _), fact in self.own.items() if each == kind and fact.value)

    @property
    def is_same(self) -> bool:
        return self.node == self.reference


def _named_by(fact: Fact) -> Said:
    return say("drill.named-by", by=fact.by) if fact.by and fact.by != fact.name else ""


def _paths(pair: ComparedService) -> Found:
    """Report paths that differ. A missing directory is reported instead of its contents, and a missing package instead
    of its files.
    """
    missing: list[str] = []
    for fact in sorted(pair.of("path"), key=lambda each: each.name):
        own = pair.value("path", fact.name)
        if is_made(fact.name, fact.value) or own == fact.value or ("path", fact.name) not in pair.own:
            continue
        if own:
            yield "error", say("drill.other-kind", path=fact.name, kind=own, other=fact.value, reference=pair.reference)
            continue
        package = pair.theirs.get(("from", fact.name))
        is_of_missing = package is not None and bool(pair.packages) and package.value not in pair.packages
        if is_of_missing or any(fact.name.startswith(above + "/") for above in missing):
            continue
        missing.append(fact.name)
        yield "error", say("drill.no-path", path=fact.name, by=_named_by(fact), reference=pair.reference)
    # the service keeps running on the reference, but would not start there again
    for fact in pair.own_of("path"):
        there = pair.theirs.get(("path", fact.name))
        if (
            there is not None
            and not there.value
            and not is_made(fact.name, fact.value)
            and fact.name.startswith("/etc/")
        ):
            yield "warning", say("drill.only-here", path=fact.name, node=pair.node, reference=pair.reference)


def patterns(pair: ComparedService) -> Found:
    """Report files that match a pattern only on this node and so are read only here, as with `include conf.d/*.conf`."""
    for fact in pair.own_of("pattern"):
        there = pair.theirs.get(("pattern", fact.name), fact).value.splitlines()
        for path in fact.value.splitlines():
            if path not in there and not is_made(path, "file"):
                yield "warning", say("drill.one-more", path=path, pattern=fact.name, reference=pair.reference)


def _rights(pair: ComparedService) -> Found:
    for kind, code in (("mode", "drill.mode"), ("owner", "drill.owner")):
        for fact in pair.of(kind):
            own = pair.value(kind, fact.name)
            of = pair.theirs.get(("path", fact.name))
            if own and own != fact.value and not is_made(fact.name, of.value if of is not None else "file"):
                yield "error", say(code, path=fact.name, value=own, other=fact.value, reference=pair.reference)


def _contents(pair: ComparedService) -> Found:
    for fact in pair.of("content"):
        own = pair.value("content", fact.name)
        if own and own != fact.value:
            line = _first_difference(pair.value("lines", fact.name), pair.theirs.get(("lines", fact.name)))
            where = say("drill.from-line", line=line) if line else ""
            yield "warning", say("drill.content", path=fact.name, where=where, reference=pair.reference)


def _first_difference(own: str, other: Fact | None) -> int:
    """Return the number of the first line of `own` that differs from the other file, or 0 if that is unknown."""
    if not own or other is None:
        return 0
    mine, theirs = (
        [each.partition(":") for each in own.split()],
        [each.partition(":")[2] for each in other.value.split()],
    )
    for position, (number, _, digest) in enumerate(mine):
        if position >= len(theirs) or theirs[position] != digest:
            return int(number)
    return int(mine[-1][0]) + 1


def packages(pair: ComparedService) -> Found:
    """Report missing packages and differing versions.

    Versions of packages that contain the service's own files are reported individually, and those of their many
    dependencies in one message.
    """
    direct = {fact.value for fact in pair.of("from")}
    below = []
    for fact in pair.of("package") if pair.packages else ():
        own = pair.packages.get(fact.name, "")
        if not own:
            yield "error", say("drill.no-package", name=fact.name, version=fact.value, reference=pair.reference)
        elif own != fact.value and fact.name in direct:
            yield (
                "warning",
                say("drill.other-version", name=fact.name, version=own, other=fact.value, reference=pair.reference),
            )
        elif own != fact.value:
            below.append(fact.name)
    if below:
        yield "warning", say("drill.other-versions", names=tuple(sorted(below)), reference=pair.reference)


def _people(pair: ComparedService) -> Found:
    """Report differences in users and groups. Numeric IDs matter only if files move with the service, because the files
    keep their IDs.
    """
    moves = [fact.name for fact in pair.of("on-disk")]
    for kind, code in (("user-number", "drill.user-number"), ("group-number", "drill.group-number")):
        for fact in pair.of(kind) if moves else ():
            own = pair.value(kind, fact.name)
            if own and own != fact.value:
                yield (
                    "error",
                    say(code, name=fact.name, number=own, other=fact.value, reference=pair.reference, disk=moves[0]),
                )
    for fact in pair.of("shell"):
        own = pair.value("shell", fact.name)
        if own.endswith(_NO_SHELLS) and not fact.value.endswith(_NO_SHELLS):
            yield "error", say("drill.no-shell", name=fact.name, shell=own, other=fact.value, reference=pair.reference)
    for fact in pair.of("groups-of"):
        own_groups = pair.value("groups-of", fact.name)
        absent = tuple(sorted(set(fact.value.split()) - set(own_groups.split()))) if own_groups else ()
        if absent:
            yield "error", say("drill.not-in-group", name=fact.name, groups=absent, reference=pair.reference)


def _ports(pair: ComparedService) -> Found:
    """Report ports that the service listens on at the reference node and that are already in use here."""
    if pair.is_active:
        return
    taken = {fact.name: fact.value for fact in pair.own_of("taken")}
    told = set()
    for fact in pair.of("serves"):
        protocol, address, port = fact.name.split(" ")
        for name, program in taken.items():
            other_protocol, other, other_port = name.split(" ")
            if (
                (protocol, port) == (other_protocol, other_port)
                and (address == other or address in _ANY or other in _ANY)
                and port not in told
            ):
                told.add(port)
                yield "error", say("drill.port-taken", port=int(port), protocol=protocol, program=program)


def _day(value: str) -> str:
    return f"{datetime.fromtimestamp(int(value), UTC):%F}"


def _guards(pair: ComparedService) -> Found:
    """Report security settings that would block the service on this node only.

    A firewall difference is reported by the first rule that only one of the two nodes has.
    """
    for fact in pair.own_of("confined"):
        there = pair.theirs.get(("confined", fact.name))
        if fact.value == "enforce" and there is not None and there.value != "enforce":
            yield "warning", say("drill.confined", name=fact.name, reference=pair.reference)
    there, own = pair.theirs.get(("firewall", "input")), pair.own.get(("firewall", "input"))
    if there is not None and own is not None and own.value != there.value:
        here, elsewhere = (
            [rule for rule in each.value.splitlines() if not rule.endswith(_OPEN)] for each in (own, there)
        )
        only = next((rule for rule in here if rule not in elsewhere), "")
        missing = next((rule for rule in elsewhere if rule not in here), "")
        if only or missing:
            code = "drill.firewall-has" if only else "drill.firewall-lacks"
            yield "warning", say(code, rule=only or missing, reference=pair.reference)


def _certificates(pair: ComparedService) -> Found:
    """Report invalid or expiring certificates on any node, including the reference. Clients would otherwise be the
    first to notice.
    """
    for fact in pair.own_of("certificate"):
        if not fact.value.isdigit():
            yield "error", say("drill.certificate-damaged", path=fact.name)
        elif int(fact.value) <= pair.now:
            yield "error", say("drill.certificate-ended", path=fact.name, day=_day(fact.value))
        elif int(fact.value) <= pair.now + SOON_SECONDS:
            yield "warning", say("drill.certificate-ends", path=fact.name, day=_day(fact.value))
    for fact in pair.own_of("certificate-from"):
        if fact.value.isdigit() and int(fact.value) > pair.now:
            yield "error", say("drill.certificate-early", path=fact.name, day=_day(fact.value))
    for fact in pair.of("certificate-for"):
        own = pair.own.get(("certificate-for", fact.name), fact).value.split()
        if absent := tuple(
            name for name in fact.value.split() if name not in own and f"*.{name.partition('.')[2]}" not in own
        ):
            yield "warning", say("drill.certificate-names", path=fact.name, names=absent, reference=pair.reference)


def _everywhere(pair: ComparedService) -> Found:
    """Report defects of a node even if the reference has them too, because the most common defects affect both."""
    for fact in pair.own_of("in-fstab"):
        yield "error", say("drill.in-fstab", name=fact.name)
    for fact in pair.own_of("account-ended"):
        yield "error", say("drill.account-ended", name=fact.name)
    for fact in pair.own_of("at-boot"):
        yield "warning", say("drill.at-boot", name=fact.name)


_ROOM: Mapping[str, str] = {"full": "drill.full", "no-inodes": "drill.no-inodes", "read-only": "drill.read-only"}


def room(pair: ComparedService) -> Found:
    for fact in pair.own_of("room"):
        there = pair.theirs.get(("room", fact.name))
        if (
            fact.value != "read-only" or there is None or there.value != fact.value
        ):  # if it is read-only on the reference too, the service runs without writing to it
            yield "error", say(_ROOM[fact.value], path=fact.name)


def _checks(pair: ComparedService) -> Found:
    """Report a missing agent, and failures of the agent's validation or of the service's own test.

    A validation that fails in the same way on the reference is ignored, because the service runs there. The service's
    own test is trusted on every node.
    """
    for (kind, name), fact in pair.own.items():
        if kind == "agent" and not fact.value:
            yield "error", say("drill.no-agent", name=name)
    for fact in pair.own_of("test-says"):
        if fact.value != "0":
            yield "error", say("drill.test-fails", command=fact.name, text=_reason(fact.value))
    for fact in pair.own_of("agent-says"):
        there = pair.theirs.get(("agent-says", fact.name))
        if fact.value != "0" and (there is None or there.value.split(" ")[0] != fact.value.split(" ")[0]):
            yield "error", say("drill.agent-refuses", agent=fact.name, text=_reason(fact.value))


def _reason(value: str) -> Said:
    if value == "late":
        return say("drill.no-end")
    code, _, text = value.partition(" ")
    return text or say("drill.exit-code", code=code)


_OF_A_PAIR = (_paths, patterns, _rights, _contents, packages, _people, _ports, _guards)


def _between(pair: ComparedService) -> Found:
    for rule in () if pair.is_same else _OF_A_PAIR:
        yield from rule(pair)


SPECIAL: tuple[Callable[[ComparedService], Found], ...] = (_between, _everywhere, _certificates, room, _checks)


# Paths that a service or the system creates at run time. It is normal for them to exist on one node and not on another.

_AT_RUNTIME = ("/run/", "/var/run/", "/var/lock/", "/var/cache/", "/var/spool/", "/var/log/", "/tmp/", "/var/tmp/")
_VOLATILE = ("/run/", "/var/run/", "/var/lock/", "/tmp/", "/var/tmp/")
_ENDS = (".pid", ".sock", ".socket", ".log", ".lock", ".state", ".err", ".rdb", ".aof")


def is_made(path: str, kind: str) -> bool:
    """Return whether a service or the system creates this path at run time. A directory counts only if it does not
    survive a reboot.
    """
    if kind == "folder":
        return path.startswith(_VOLATILE)
    return kind in ("socket", "pipe") or path.startswith(_AT_RUNTIME) or path.endswith(_ENDS)
