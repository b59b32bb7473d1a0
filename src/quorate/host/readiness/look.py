"""Collects a node's facts about a set of services, for the readiness check: could this node start them?

`python -m quorate.host.readiness.look` reads a request from standard input and writes a `Readiness` report. A
`Candidate` is one service to check, and a `Fact` is one observation (kind, name, value, origin) that can be compared
between nodes. `say` creates a localized message. The check changes nothing. It is a separate process with a low
priority, so that it delays nothing else.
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

from . import machine, network, packages, permissions, sandboxed_tests
from .paths import Contents, Reach, all_facts, facts, is_below, kind_of, parent_directory_facts, text_of

_PROGRAMS_MAX = 20
_REQUIRED_BINARY = re.compile(r"\b(?:check_binary|have_binary)\s+[\"']?(\$?\{?[\w./-]+\}?)")
_ASSIGNMENT = re.compile(r"""^\s*(?::\s*\$\{)?(\w+)(?::?=)["']?([\w./-]+)["']?\}?\s*$""", re.MULTILINE)
_PID = re.compile(r"\s*(\d+)\s*")
_PROGRAM_DIRECTORIES = ("/usr/sbin", "/usr/bin", "/sbin", "/bin", "/usr/local/sbin", "/usr/local/bin")
BINARIES = "/usr/lib/ocf/lib/heartbeat/ocf-binaries"


def collect_readiness(request: Look) -> Readiness:
    """Collect the facts about the request's candidates. If `request.also` is set, collect only the items that it names."""
    started_at = time.clock_gettime(time.CLOCK_BOOTTIME)
    contents = Contents(request.salt, request.marks)
    if request.also:
        reports = {
            name: PrimitiveReport(facts=_encodable(_requested_facts(paths, contents)))
            for name, paths in request.also.items()
        }
        return Readiness(node=request.node, services=reports)
    node_facts = _NodeFacts()
    services = {
        candidate.id: _service_report(request, candidate, contents, node_facts) for candidate in request.candidates
    }
    versions = {name: package.version for name, package in node_facts.packages.items()}
    took_ms = int((time.clock_gettime(time.CLOCK_BOOTTIME) - started_at) * 1000)
    return Readiness(node=request.node, packages=versions, services=services, took_ms=took_ms)


def _requested_facts(items: Iterable[tuple[str, str]], contents: Contents) -> Iterator[Fact]:
    """Yield the facts for (kind, name) items. An item that does not exist gets a fact with an empty value."""
    for kind, name in items:
        if kind == "path":
            yield from facts(name, "", contents, in_detail=True)
            continue
        item_facts: list[Fact] = []
        if kind in ("user", "group"):
            item_facts += permissions.user_facts((name,), ())
            item_facts += permissions.limits((name,))
        elif kind == "host":
            item_facts += network.names((name,))
        elif kind == "locale":
            item_facts += machine.locales((name,))
        yield from item_facts
        if not any((fact.kind, fact.name) == (kind, name) for fact in item_facts):
            yield Fact(kind, name, "")


class _NodeFacts:
    """The facts about the whole node, collected once for all services."""

    def __init__(self) -> None:
        self.sockets = network.sockets()
        self.nics = network.nics()
        self.settings = tuple(machine.settings())
        self.firewall = tuple(permissions.firewall())
        self.default_route = tuple(network.default_route())
        self.packages = packages.list_installed()


def _service_report(request: Look, candidate: Candidate, contents: Contents, node_facts: _NodeFacts) -> PrimitiveReport:
    """Collect all facts about one service, and the list of what could not be checked."""
    collected: list[Fact] = []
    unseen: list[Sentence | str] = []
    parameters = candidate.all_parameters
    disks = tuple(request.disks)
    reach, processes = Reach(), _processes(candidate)
    units = machine.unit_files(candidate.agent) if candidate.standard in ("systemd", "service") else ()
    reach.follow({**parameters, **network.commands(processes)}, units)
    if reach.is_truncated:
        unseen.append(say("drill.too-many-paths", most=len(reach.paths)))
    collected += all_facts(reach, disks, contents)
    collected += parent_directory_facts(reach, disks, contents)
    programs = tuple(_programs(reach, candidate))
    collected += _agent(candidate)
    collected += (Fact("secret", candidate.id, candidate.no_secret),) if candidate.no_secret else ()
    collected += _binaries(candidate)
    local_files = [path for path in reach.paths if kind_of(path) == "file" and not is_below(path, disks)]
    collected += packages.facts(
        node_facts.packages, local_files, [*programs, *((candidate.program,) if candidate.program else ())]
    )
    libraries: list[str] = []
    results = list(sandboxed_tests.library_facts(candidate, programs, libraries))
    texts = [*reach.texts.values()]
    owners = dict.fromkeys(fact.value for fact in collected if fact.kind == "owner")
    users = permissions.named_users(parameters, texts)
    collected += permissions.user_facts(users, owners)
    collected += permissions.limits(users)
    collected += permissions.confinement(programs)
    collected += _network(candidate, reach, processes, programs, node_facts, texts)
    if candidate.agent == "Filesystem":
        collected += machine.file_system(parameters)
        collected += machine.unmanaged_mounts(parameters, candidate.is_active)
    collected += (*node_facts.firewall, *node_facts.default_route) if candidate.agent in network.ADDRESS_AGENTS else ()
    collected += machine.modules(parameters)
    collected += machine.locales(texts)
    collected += machine.space_facts(machine.written_directories(collected))
    collected += machine.at_boot(programs)
    collected += node_facts.settings
    if candidate.standard in ("systemd", "service"):
        collected += machine.unit(candidate.agent)
    elif request.with_agents and candidate.standard == "ocf" and candidate.program:
        results += sandboxed_tests.facts(request, candidate, reach, (*programs, *libraries))
    collected += (result for result in results if isinstance(result, Fact))
    unseen += (result for result in results if not isinstance(result, Fact))
    collected += (
        Fact("on-disk", disk, "present")
        for disk in disks
        if any(path != disk and is_below(path, (disk,)) for path in reach.paths)
    )
    unmounted = [mount_point for mount_point, is_mounted in request.disks.items() if not is_mounted]
    if any(is_below(path, unmounted) and path not in unmounted for path in reach.paths):
        unseen.append(say("drill.on-other-node", places=tuple(unmounted)))
    return PrimitiveReport(
        facts=_encodable(collected), is_active=candidate.is_active, unseen=tuple(dict.fromkeys(unseen))
    )


def _encodable(collected: Iterable[Fact]) -> tuple[Fact, ...]:
    """Return the facts without duplicates, at most `FACTS_MAX`, with file names that are not UTF-8 made encodable."""
    return tuple(
        Fact(fact.kind, *map(kernel.decode_name, (fact.name, fact.value, fact.by))) for fact in dict.fromkeys(collected)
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
    real_paths: dict[str, None] = {}
    for path in reach.paths:
        if is_below(path, ("/usr", "/bin", "/sbin", "/opt")) and kind_of(path) == "file" and os.access(path, os.X_OK):
            real_paths[os.path.realpath(path)] = None
    for value in candidate.all_parameters.values():  # a program name without a directory
        if re.fullmatch(r"[\w.-]+", value) and boolean(value) is None:
            search_paths = (f"{directory}/{value}" for directory in _PROGRAM_DIRECTORIES)
            if (program := next(filter(os.path.isfile, search_paths), None)) is not None:
                real_paths[os.path.realpath(program)] = None
    yield from list(real_paths)[:_PROGRAMS_MAX]


def _binaries(candidate: Candidate) -> Iterator[Fact]:
    """Yield a fact for each program that the agent requires with `check_binary` or `have_binary`."""
    text = text_of(candidate.program) if candidate.program else None
    if text is None:
        return
    variables = (
        dict(_ASSIGNMENT.findall(text_of(BINARIES) or ""))
        | dict(_ASSIGNMENT.findall(text))
        | {f"OCF_RESKEY_{name}": value for name, value in candidate.all_parameters.items()}
    )
    for word in dict.fromkeys(_REQUIRED_BINARY.findall(text)):
        name = variables.get(word.strip("${}"), "") if word.startswith("$") else word
        if name:
            search_paths = (
                (name,) if name.startswith("/") else tuple(f"{directory}/{name}" for directory in _PROGRAM_DIRECTORIES)
            )
            yield Fact(
                "program",
                name,
                "present" if any(os.access(path, os.X_OK) for path in search_paths) else "",
                candidate.agent,
            )


def _network(
    candidate: Candidate,
    reach: Reach,
    processes: set[int],
    programs: tuple[str, ...],
    node_facts: _NodeFacts,
    texts: list[str],
) -> Iterator[Fact]:
    """Yield the facts about a service's ports, virtual IP and host names."""
    pids = set(processes)
    if candidate.is_active:
        for path in reach.paths:
            if path.endswith(".pid") and (match := _PID.match(text_of(path) or "")):
                pids.add(int(match[1]))
        pids = network.with_descendants(pids)
    yield from network.ports(node_facts.sockets, programs, pids)
    yield from network.addresses(candidate.agent, candidate.all_parameters, node_facts.nics)
    yield from network.names([*texts, *candidate.parameters.values()])


def main() -> int:
    with contextlib.suppress(OSError):
        os.nice(5)  # with a higher nice value it would get almost no CPU time on a busy node
    request = decode_msgpack(sys.stdin.buffer.read(), Look)
    facts = msgspec.to_builtins(collect_readiness(request), builtin_types=(bytes,))
    # they include names of files that belong to a service's user
    sys.stdout.buffer.write(msgspec.msgpack.encode(kernel.decode_names(facts)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
