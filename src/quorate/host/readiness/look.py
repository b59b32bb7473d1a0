"""Collects a node's facts about a set of services, for the readiness check: could this node start them?

`python -m quorate.host.readiness.look` reads a request (`Look`) from standard input and writes a `Readiness` report. A
`Candidate` is one service to check, and a `Fact` is one observation that can be compared between nodes. The check
changes nothing. It is a separate process with a low priority, so that it delays nothing else.
"""

from __future__ import annotations

import contextlib
import os
import re
import sys
import time
from collections.abc import Iterable, Iterator

import msgspec

from quorate.base import kernel
from quorate.model.readiness import FACTS_MAX, Candidate, Fact, Look, PrimitiveReport, Readiness
from quorate.model.sentences import Sentence, say
from quorate.model.untrusted import decode_msgpack
from quorate.model.values import boolean

from . import machine, network, packages, permissions, stage
from .paths import Contents, Reach, all_facts, facts, folders_above, is_below, kind_of, text_of

_PROGRAMS_MAX = 20
_ASKED_FOR = re.compile(r"\b(?:check_binary|have_binary)\s+[\"']?(\$?\{?[\w./-]+\}?)")
_SET = re.compile(r"""^\s*(?::\s*\$\{)?(\w+)(?::?=)["']?([\w./-]+)["']?\}?\s*$""", re.MULTILINE)
_PID = re.compile(r"\s*(\d+)\s*")
_FOLDERS_OF_PROGRAMS = ("/usr/sbin", "/usr/bin", "/sbin", "/bin", "/usr/local/sbin", "/usr/local/bin")
BINARIES = "/usr/lib/ocf/lib/heartbeat/ocf-binaries"


def gathered(look: Look) -> Readiness:
    """Collect the facts about the request's candidates. If `request.also` is set, collect only the items that it names."""
    began = time.clock_gettime(time.CLOCK_BOOTTIME)
    contents = Contents(look.salt, look.marks)
    if look.also:
        told = {name: PrimitiveReport(facts=_encodable(_named(paths, contents))) for name, paths in look.also.items()}
        return Readiness(node=look.node, services=told)
    around = _Around()
    services = {candidate.id: _of_one(look, candidate, contents, around) for candidate in look.candidates}
    versions = {name: package.version for name, package in around.packages.items()}
    took_ms = int((time.clock_gettime(time.CLOCK_BOOTTIME) - began) * 1000)
    return Readiness(node=look.node, packages=versions, services=services, took_ms=took_ms)


def _named(wanted: Iterable[tuple[str, str]], contents: Contents) -> Iterator[Fact]:
    """Yield the facts for (kind, name) items. An item that does not exist gets a fact with an empty value."""
    for kind, name in wanted:
        if kind == "path":
            yield from facts(name, "", contents, in_detail=True)
            continue
        told: list[Fact] = []
        if kind in ("user", "group"):
            told += permissions.user_facts((name,), ())
            told += permissions.limits((name,))
        elif kind == "host":
            told += network.names((name,))
        elif kind == "locale":
            told += machine.locales((name,))
        yield from told
        if not any((fact.kind, fact.name) == (kind, name) for fact in told):
            yield Fact(kind, name, "")


class _Around:
    """The facts about the whole node, collected once for all services."""

    def __init__(self) -> None:
        self.sockets = network.sockets()
        self.cards = network.cards()
        self.settings = tuple(machine.settings())
        self.firewall = tuple(permissions.firewall())
        self.way_out = tuple(network.way_out())
        self.packages = packages.installed()


def _of_one(look: Look, candidate: Candidate, contents: Contents, around: _Around) -> PrimitiveReport:
    """Collect all facts about one service, and the list of what could not be checked."""
    found: list[Fact] = []
    unseen: list[Sentence | str] = []
    given = candidate.all_parameters
    disks = tuple(look.disks)
    reach, processes = Reach(), _processes(candidate)
    units = machine.unit_files(candidate.agent) if candidate.standard in ("systemd", "service") else ()
    reach.follow({**given, **network.commands(processes)}, units)
    if reach.is_cut:
        unseen.append(say("drill.too-many-paths", most=len(reach.found)))
    found += all_facts(reach, disks, contents)
    found += folders_above(reach, disks, contents)
    programs = tuple(_programs(reach, candidate))
    found += _agent(candidate)
    found += (Fact("secret", candidate.id, candidate.no_secret),) if candidate.no_secret else ()
    found += _binaries(candidate)
    here = [path for path in reach.found if kind_of(path) == "file" and not is_below(path, disks)]
    found += packages.facts(around.packages, here, [*programs, *((candidate.program,) if candidate.program else ())])
    libraries: list[str] = []
    results = list(stage.library_facts(candidate, programs, libraries))
    texts = [*reach.texts.values()]
    owners = dict.fromkeys(fact.value for fact in found if fact.kind == "owner")
    users = permissions.named_users(given, texts)
    found += permissions.user_facts(users, owners)
    found += permissions.limits(users)
    found += permissions.confinement(programs)
    found += _network(candidate, reach, processes, programs, around, texts)
    if candidate.agent == "Filesystem":
        found += machine.file_system(given)
        found += machine.outside(given, candidate.is_active)
    found += (*around.firewall, *around.way_out) if candidate.agent in network.ADDRESS_AGENTS else ()
    found += machine.modules(given)
    found += machine.locales(texts)
    found += machine.room(machine.written_folders(found))
    found += machine.at_boot(programs)
    found += around.settings
    if candidate.standard in ("systemd", "service"):
        found += machine.unit(candidate.agent)
    elif look.with_agents and candidate.standard == "ocf" and candidate.program:
        results += stage.facts(look, candidate, reach, (*programs, *libraries))
    found += (result for result in results if isinstance(result, Fact))
    unseen += (result for result in results if not isinstance(result, Fact))
    found += (
        Fact("on-disk", disk, "present")
        for disk in disks
        if any(path != disk and is_below(path, (disk,)) for path in reach.found)
    )
    away = [place for place, is_mounted in look.disks.items() if not is_mounted]
    if any(is_below(path, away) and path not in away for path in reach.found):
        unseen.append(say("drill.on-other-node", places=tuple(away)))
    return PrimitiveReport(facts=_encodable(found), is_active=candidate.is_active, unseen=tuple(dict.fromkeys(unseen)))


def _encodable(found: Iterable[Fact]) -> tuple[Fact, ...]:
    """Return the facts without duplicates, at most `FACTS_MAX`, with file names that are not UTF-8 made encodable."""
    return tuple(
        Fact(fact.kind, *map(kernel.decode_name, (fact.name, fact.value, fact.by))) for fact in dict.fromkeys(found)
    )[:FACTS_MAX]


def _processes(candidate: Candidate) -> set[int]:
    """Return the PIDs in a service's control group."""
    if not candidate.is_active or not candidate.group:
        return set()
    try:
        with open(os.path.join(candidate.group, "cgroup.procs"), errors="replace") as file:
            return {int(line) for line in file if line.strip().isdigit()}
    except OSError:
        return set()


def _agent(candidate: Candidate) -> Iterator[Fact]:
    if candidate.standard in ("ocf", "lsb"):
        yield Fact("agent", f"{candidate.standard}:{candidate.agent}", "present" if candidate.program else "")


def _programs(reach: Reach, candidate: Candidate) -> Iterator[str]:
    """Yield the programs that the service runs, with symlinks resolved."""
    found: dict[str, None] = {}
    for path in reach.found:
        if is_below(path, ("/usr", "/bin", "/sbin", "/opt")) and kind_of(path) == "file" and os.access(path, os.X_OK):
            found[os.path.realpath(path)] = None
    for value in candidate.all_parameters.values():  # a program name without a directory
        if re.fullmatch(r"[\w.-]+", value) and boolean(value) is None:
            places = (f"{folder}/{value}" for folder in _FOLDERS_OF_PROGRAMS)
            if (place := next(filter(os.path.isfile, places), None)) is not None:
                found[os.path.realpath(place)] = None
    yield from list(found)[:_PROGRAMS_MAX]


def _binaries(candidate: Candidate) -> Iterator[Fact]:
    """Yield a fact for each program that the agent requires with `check_binary` or `have_binary`."""
    text = text_of(candidate.program) if candidate.program else None
    if text is None:
        return
    known = (
        dict(_SET.findall(text_of(BINARIES) or ""))
        | dict(_SET.findall(text))
        | {f"OCF_RESKEY_{name}": value for name, value in candidate.all_parameters.items()}
    )
    for word in dict.fromkeys(_ASKED_FOR.findall(text)):
        name = known.get(word.strip("${}"), "") if word.startswith("$") else word
        if name:
            places = (name,) if name.startswith("/") else tuple(f"{folder}/{name}" for folder in _FOLDERS_OF_PROGRAMS)
            yield Fact(
                "program",
                name,
                "present" if any(os.access(place, os.X_OK) for place in places) else "",
                candidate.agent,
            )


def _network(
    candidate: Candidate,
    reach: Reach,
    processes: set[int],
    programs: tuple[str, ...],
    around: _Around,
    texts: list[str],
) -> Iterator[Fact]:
    pids = set(processes)
    if candidate.is_active:
        for path in reach.found:
            if path.endswith(".pid") and (match := _PID.match(text_of(path) or "")):
                pids.add(int(match[1]))
        pids = network.family(pids)
    yield from network.ports(around.sockets, programs, pids)
    yield from network.addresses(candidate.agent, candidate.all_parameters, around.cards)
    yield from network.names([*texts, *candidate.parameters.values()])


def main() -> int:
    with contextlib.suppress(OSError):
        os.nice(5)  # with a higher nice value it would get almost no CPU time on a busy node
    look = decode_msgpack(sys.stdin.buffer.read(), Look)
    facts = msgspec.to_builtins(gathered(look), builtin_types=(bytes,))
    # they include names of files that belong to a service's user
    sys.stdout.buffer.write(msgspec.msgpack.encode(kernel.decode_names(facts)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
