"""The program behind the readiness check (`quorate drill --check`), which finds out whether this node could start a set
of services.

It collects *facts* about what each service needs, such as the owner of a configuration file, the version of a package,
or whether a port is free. A fact has a kind, a name, a value and an origin. Comparing the facts of the nodes then
reveals what would break a failover.

`python -m quorate.host.readiness.look` reads a request (`Look`) from standard input and writes a `Readiness` report.
Each service in the request is a `Candidate`. Given the run directory as an argument, it gives way to an unmount.

The check changes nothing. It is a separate process with a low priority, so that it delays nothing else.
"""

from __future__ import annotations

import contextlib
import os
import re
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

import msgspec

from quorate.base import kernel
from quorate.base.checks.programs import NotChecked
from quorate.base.nfs_init_script import NFS_INIT_SCRIPT, would_use_init_script
from quorate.base.optional_files import read_text_or_empty
from quorate.base.unit_guards import GuardFiles
from quorate.core.readiness import PEER_KIND
from quorate.core.readiness.evidence import (
    LOADED_QUESTION,
    PATTERN_QUESTION,
    TREE_QUESTION,
    UNIT_QUESTION,
    WRITABLE_QUESTION,
)
from quorate.core.readiness.runtime_paths import is_temporary_directory
from quorate.model.agents.packaged_units import mount_unit_directory
from quorate.model.agents.programs import is_valid_name, unit_name
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.readiness import FACTS_MAX, Candidate, Look, PrimitiveReport, Readiness, ReadinessFact
from quorate.model.secrets import names_a_secret
from quorate.model.sentences import LocalizedText, say
from quorate.model.values import boolean
from quorate.model.words import LocalizedError

from . import machine, network, packages, permissions, sandboxed_tests
from .bound_addresses import bound_address_facts, own_addresses
from .digests import FileDigester
from .file_facts import (
    directory_content_facts,
    parent_directory_facts,
    path_facts,
    pattern_fact,
    service_path_facts,
    unwritable_facts,
)
from .paths import ServicePathFinder, configuration_text, disk_group_ids, file_type, is_below, read_text_file
from .proposals import judge_trials
from .running_code import RunningCode
from .service_paths import add_unnamed_paths, follow_service, forget_created_paths, list_pids
from .surroundings import SURROUNDING_QUESTIONS, Surroundings, follow_pam
from .trees import tree_facts
from .units import Unit, query_units
from .unmounts import UnmountBegun, watch_for_unmounts
from .written_paths import writable_fact, written_path_facts

_PROGRAMS_MAX = 40
_REQUIRED_BINARY = re.compile(r"\b(?:check_binary|have_binary)\s+[\"']?(\$?\{?[\w./-]+\}?)")
_SHELL_ASSIGNMENT = re.compile(r"""^\s*(?::\s*\$\{)?(\w+)(?::?=)["']?([\w./-]+)["']?\}?\s*$""", re.MULTILINE)
_CREATES_MOUNT_POINT = re.compile(r"\bmkdir\b.*\bMOUNTPOINT\b")
# Units run these beside their daemon. They are compared as files, which saves a sandbox for each.
_UTILITIES = ("chmod", "chown", "install", "kill", "mkdir", "rm", "start-stop-daemon", "systemctl", "true")
_PROGRAM_DIRECTORIES = ("/usr/sbin", "/usr/bin", "/sbin", "/bin", "/usr/local/sbin", "/usr/local/bin")
OCF_BINARIES_FILE = "/usr/lib/ocf/lib/heartbeat/ocf-binaries"


def collect_readiness(request: Look) -> Readiness:
    """Collect the facts about the request's candidates.

    If `request.also` is set, this is a follow-up request. It lists individual (kind, name) items per service, such as
    ("user", "postgres"), and only those are examined.
    """
    if request.trials:
        return Readiness(node=request.node, verdicts=judge_trials(request))
    started_at = time.clock_gettime(time.CLOCK_BOOTTIME)
    if request.also:
        digester = FileDigester(
            request.salt,
            request.marks,
            [name for items in request.also.values() for kind, name in items if kind == PEER_KIND],
            own_addresses(network.list_nics(), request.virtual_ips),
        )
        surroundings, running_code = Surroundings(request), RunningCode(request)
        reports = {
            name: PrimitiveReport(
                facts=_encodable_facts(
                    (
                        *_requested_facts(requested_items, digester, tuple(request.disks), request.links),
                        *_requested_path_facts(request, requested_items),
                        *surroundings.requested_facts(requested_items),
                        *running_code.requested_facts(requested_items),
                    )
                )
            )
            for name, requested_items in request.also.items()
        }
        return Readiness(node=request.node, services=reports)
    # `marks` are the node's own names and addresses, which are expected to differ between nodes
    digester, node_facts = FileDigester(request.salt, request.marks), _NodeFacts(request)
    services = {
        candidate.id: _service_report(request, candidate, digester, node_facts) for candidate in request.candidates
    }
    versions = {name: package.version for name, package in node_facts.packages.items()}
    took_ms = int((time.clock_gettime(time.CLOCK_BOOTTIME) - started_at) * 1000)
    return Readiness(
        node=request.node,
        packages=versions,
        services=services,
        took_ms=took_ms,
        addresses=own_addresses(node_facts.nics, request.virtual_ips),
    )


def _requested_facts(
    items: Iterable[tuple[str, str]], digester: FileDigester, disks: tuple[str, ...], links: tuple[str, ...]
) -> Iterator[ReadinessFact]:
    """Yield the facts for (kind, name) items. An item that does not exist gets a fact with an empty value."""
    for kind, name in items:
        if kind in (*SURROUNDING_QUESTIONS, LOADED_QUESTION):
            continue
        if kind == "path":
            yield from path_facts(name, "", digester, disks, digest_per_line=True)
            continue
        if kind == TREE_QUESTION:
            yield from tree_facts(name, digester, (*disks, *links), with_files=True)
            continue
        if kind == WRITABLE_QUESTION:
            yield writable_fact(name, (*disks, *links))
            continue
        if kind == PATTERN_QUESTION:
            yield pattern_fact(name, digester)
            continue
        if kind == UNIT_QUESTION:
            yield from query_units((unit_name(name),), with_parts=False)[0].list_facts(name)
            continue
        item_facts: list[ReadinessFact] = []
        if kind in ("user", "group"):
            item_facts += permissions.user_facts((name,), ())
            item_facts += permissions.limit_facts((name,))
        elif kind == "host":
            item_facts += network.host_name_facts((name,))
        elif kind == "locale":
            item_facts += machine.locale_facts((name,))
        yield from item_facts
        if not any((fact.kind, fact.name) == (kind, name) for fact in item_facts):
            yield ReadinessFact(kind, name, "")


def _requested_path_facts(request: Look, items: Iterable[tuple[str, str]]) -> Iterator[ReadinessFact]:
    """Yield what follows from the programs, files and directories that only the service's process on another node named."""
    paths = [name for kind, name in items if kind == "path"]
    texts = {path: text for path in paths if (text := configuration_text(path)) is not None}
    node_addresses = own_addresses(network.list_nics(), request.virtual_ips)
    yield from bound_address_facts(texts, node_addresses, request.virtual_ips)
    yield from network.host_name_facts(texts.values())
    yield from machine.started_at_boot_facts(os.path.realpath(path) for path in paths if _is_installed_program(path))
    yield from directory_content_facts(paths, tuple(request.disks))


class _NodeFacts:
    """The facts about the whole node, collected once for all services."""

    def __init__(self, request: Look) -> None:
        candidates, self.surroundings = request.candidates, Surroundings(request)
        # The symbolic links that exist only where the cluster runs their resource.
        self.cluster_links = [
            os.path.normpath(candidate.parameters["link"])
            for candidate in candidates
            if candidate.agent == "symlink" and candidate.parameters.get("link")
        ]
        self.created_mount_points = {
            os.path.normpath(candidate.parameters.get("directory", ""))
            for candidate in candidates
            if candidate.agent == "Filesystem" and _CREATES_MOUNT_POINT.search(read_text_file(candidate.program) or "")
        }
        self.created_mount_points |= {  # systemd creates the mount point of a mount unit.
            mount_unit_directory(candidate.agent) for candidate in candidates if candidate.standard == "systemd"
        }
        self.running_code = RunningCode(request)
        self.sockets = network.listening_sockets()
        self.nics = network.list_nics()
        self.sysctl_facts = tuple(machine.sysctl_facts())
        self.firewall_facts = tuple(permissions.firewall_facts())
        self.packages = packages.list_installed_packages()


def _service_report(
    request: Look, candidate: Candidate, digester: FileDigester, node_facts: _NodeFacts
) -> PrimitiveReport:
    """Collect all facts about one service, and the list of what could not be checked."""
    facts: list[ReadinessFact] = []
    skipped_checks: list[LocalizedText] = []
    try:
        for result in _inspect_service(request, candidate, digester, node_facts):
            if isinstance(result, ReadinessFact):
                facts.append(result)
            else:
                skipped_checks.append(result)
    except NotChecked as refusal:
        skipped_checks.append(refusal.reason)
    except LocalizedError as error:
        skipped_checks.append(error.localized_message)
    except OSError as error:
        skipped_checks.append(say("readiness.unread", path=str(error.filename), why=str(error.strerror)))
    reported_facts = _encodable_facts(
        fact
        for fact in facts
        if not is_below(fact.name, node_facts.cluster_links)
        or (candidate.is_active and fact.kind in ("certificate", "certificate-from"))  # They need no comparison.
    )
    if len(reported_facts) == FACTS_MAX:
        skipped_checks.append(say("drill.too-many-paths", most=sum(fact.kind == "path" for fact in reported_facts)))
    return PrimitiveReport(
        facts=reported_facts, is_active=candidate.is_active, not_inspected=tuple(dict.fromkeys(skipped_checks))
    )


def _inspect_service(
    request: Look, candidate: Candidate, digester: FileDigester, node_facts: _NodeFacts
) -> Iterator[ReadinessFact | LocalizedText]:
    """Yield the facts about a service, and a message for each skipped check. Raises NotChecked, LocalizedError or OSError."""
    units = query_units((unit_name(candidate.agent),)) if _runs_as_unit(candidate) else ()
    pids = {pid for unit in units for pid in unit.pids} if candidate.is_active else set()
    path_finder = follow_service(candidate, units, pids := pids | _cgroup_pids(candidate))
    pids = list_pids(path_finder, pids) if candidate.is_active else pids
    programs = tuple(_service_programs(path_finder, candidate))
    created_directories = [path for unit in units for path in unit.list_created_directories()]
    # A test is not skipped for the sake of a file that only lies beside the configuration, so the tests come first.
    if request.with_agents:
        yield from _test_results(request, candidate, units, path_finder, programs, created_directories)
    skipped_paths = (*request.disks, *request.links)
    trees = add_unnamed_paths(path_finder, units, pids, skipped_paths)
    pam_stack = follow_pam(path_finder, units, programs)
    if candidate.program:
        path_finder.add(candidate.program, candidate.agent, is_searched=False)
    user = units[0].command.user if units else sandboxed_tests.service_user(candidate)
    yield from unwritable_facts(path_finder.paths, user or "root")
    forget_created_paths(path_finder, created_directories, skipped_paths)
    for number, unit in enumerate(units):
        yield from unit.list_facts(unit.name if number else candidate.agent)
    if candidate.standard == "systemd" and not candidate.is_active and units[0].state != "present":
        yield ReadinessFact("unloadable", candidate.agent, units[0].state or "not-found")
    file_results = list(_file_results(request, path_finder, digester, node_facts))
    yield from file_results
    for directory in trees:
        if directory in path_finder.paths:
            yield from tree_facts(directory, digester, skipped_paths)
    if candidate.is_active:
        yield from written_path_facts((user, *permissions.process_users(pids)), path_finder.paths, trees, skipped_paths)
        yield from node_facts.running_code.service_facts(pids, path_finder.paths, node_facts.packages)
    file_facts = [result for result in file_results if isinstance(result, ReadinessFact)]
    yield from machine.space_facts(machine.directories_written_by_service(file_facts))
    yield from _account_facts(request, candidate, units, pids, path_finder, file_facts)
    yield from _installation_facts(request, candidate, path_finder, programs, node_facts)
    yield from _network_facts(request, candidate, path_finder, pids, programs, node_facts)
    yield from _storage_results(request, candidate, units, path_finder)
    if units and any(socket.pid == 1 for socket in node_facts.sockets):
        yield from machine.activating_socket_facts(candidate.agent)
    yield from node_facts.surroundings.service_results(candidate, path_finder, units, pids, pam_stack)


def _runs_as_unit(candidate: Candidate) -> bool:
    """Return whether systemd runs a service. An init script hands over to it."""
    is_init_script = candidate.standard == "lsb" and is_valid_name("systemd", candidate.agent)
    return candidate.standard == "systemd" or (is_init_script and GuardFiles().has_systemd())


def _test_results(
    request: Look,
    candidate: Candidate,
    units: Sequence[Unit],
    path_finder: ServicePathFinder,
    programs: Sequence[str],
    created_directories: Sequence[str],
) -> Iterator[ReadinessFact | LocalizedText]:
    libraries: list[str] = []
    user = units[0].command.user if units and units[0].command.user in units[0].accounts else ""
    yield from sandboxed_tests.library_facts(request, candidate, programs, libraries, user)
    if candidate.standard == "ocf" and candidate.program:
        yield from sandboxed_tests.validation_facts(request, candidate, path_finder, (*programs, *libraries))
    places = [path for path, is_mounted in request.disks.items() if not is_mounted]
    places += (path for path in (*created_directories, *request.links) if not os.path.exists(path))
    places += [path for path in path_finder.paths if is_below(os.path.realpath(path), places)]
    for unit in units:
        yield from sandboxed_tests.unit_test_facts(request, candidate, unit.command, places)


def _file_results(
    request: Look, path_finder: ServicePathFinder, digester: FileDigester, node_facts: _NodeFacts
) -> Iterator[ReadinessFact | LocalizedText]:
    disks = tuple(request.disks)
    if path_finder.is_truncated:
        yield say("drill.too-many-paths", most=len(path_finder.paths))
    yield from service_path_facts(path_finder, disks, digester, node_facts.created_mount_points)
    yield from parent_directory_facts(path_finder, disks, digester)
    for fact in directory_content_facts(path_finder.paths, disks):
        yield fact
        if fact.value == "unknown" and not is_temporary_directory(fact.name):
            yield say("readiness.unread-directory", path=fact.name)


def _account_facts(
    request: Look,
    candidate: Candidate,
    units: Sequence[Unit],
    pids: set[int],
    path_finder: ServicePathFinder,
    file_facts: Sequence[ReadinessFact],
) -> Iterator[ReadinessFact]:
    owners = dict.fromkeys(fact.value for fact in file_facts if fact.kind == "owner")
    users = (
        *permissions.named_users(candidate.all_parameters, path_finder.texts.values()),
        *(name for unit in units for name in unit.accounts if name != "root"),
        *permissions.process_users(pids),
    )
    yield from permissions.user_facts(users, owners)
    if candidate.is_active:  # Only this node sees the files on the cluster's disks.
        yield from permissions.local_group_facts(users, owners, disk_group_ids(path_finder.paths, request.disks))
    yield from permissions.limit_facts(users)


def _installation_facts(
    request: Look, candidate: Candidate, path_finder: ServicePathFinder, programs: Sequence[str], node_facts: _NodeFacts
) -> Iterator[ReadinessFact]:
    yield from _agent_facts(candidate)
    if candidate.no_secret:  # the reason why a secret parameter has no value on this node
        yield ReadinessFact("secret", candidate.id, candidate.no_secret)
    yield from _required_binary_facts(candidate)
    local_files = [
        path for path in path_finder.paths if file_type(path) == "file" and not is_below(path, request.disks)
    ]
    yield from packages.package_facts(
        node_facts.packages, local_files, [*programs, *((candidate.program,) if candidate.program else ())]
    )
    yield from permissions.confinement_facts(programs)
    yield from machine.kernel_module_facts(candidate.all_parameters)
    yield from machine.locale_facts(path_finder.texts.values())
    yield from machine.started_at_boot_facts(programs)
    yield from node_facts.sysctl_facts


def _storage_results(
    request: Look, candidate: Candidate, units: Sequence[Unit], path_finder: ServicePathFinder
) -> Iterator[ReadinessFact | LocalizedText]:
    parameters, disks = candidate.all_parameters, tuple(request.disks)
    if candidate.agent == "Filesystem":
        yield from machine.file_system_facts(parameters)
        yield from machine.unmanaged_mount_facts(parameters, candidate.is_active, disks)
    if candidate.agent in ("LVM", "LVM-activate"):
        yield from machine.volume_group_facts(parameters, candidate.is_active)
    for unit in units:
        yield from machine.file_system_facts(unit.file_system)
    for disk in disks:  # An "on-disk" fact says that the service has files on this file system of the cluster.
        if any(path != disk and is_below(path, (disk,)) for path in path_finder.paths):
            yield ReadinessFact("on-disk", disk, "present")
    unmounted_disks = [mount_point for mount_point, is_mounted in request.disks.items() if not is_mounted]
    if any(is_below(path, unmounted_disks) and path not in unmounted_disks for path in path_finder.paths):
        yield say("drill.on-other-node", places=tuple(unmounted_disks))


def _encodable_facts(raw_facts: Iterable[ReadinessFact]) -> tuple[ReadinessFact, ...]:
    """Return the facts without duplicates, at most `FACTS_MAX`, with file names that are not UTF-8 made encodable."""
    return tuple(
        ReadinessFact(fact.kind, *map(kernel.decode_name, (fact.name, fact.value, fact.referenced_by)))
        for fact in dict.fromkeys(raw_facts)
    )[:FACTS_MAX]


def _cgroup_pids(candidate: Candidate) -> set[int]:
    """Return the PIDs in a service's cgroup, whose directory is `candidate.group`."""
    if not candidate.is_active or not candidate.group:
        return set()
    return set(map(int, read_text_or_empty(os.path.join(candidate.group, "cgroup.procs")).split()))


def _agent_facts(candidate: Candidate) -> Iterator[ReadinessFact]:
    if candidate.standard in ("ocf", "lsb"):
        yield ReadinessFact("agent", f"{candidate.standard}:{candidate.agent}", "present" if candidate.program else "")
    if (candidate.standard, candidate.agent) == ("ocf", "nfsserver") and would_use_init_script(candidate.parameters):
        yield ReadinessFact("nfs-init-script", NFS_INIT_SCRIPT, "executable")


def _is_installed_program(path: str) -> bool:
    return is_below(path, ("/usr", "/bin", "/sbin", "/opt")) and file_type(path) == "file" and os.access(path, os.X_OK)


def _service_programs(path_finder: ServicePathFinder, candidate: Candidate) -> Iterator[str]:
    """Yield the programs that the service runs, with symlinks resolved."""
    real_paths: dict[str, None] = {}
    for path in path_finder.paths:
        if _is_installed_program(path) and os.path.basename(path) not in _UTILITIES:
            real_paths[os.path.realpath(path)] = None
    for value in candidate.all_parameters.values():  # a program name without a directory
        if re.fullmatch(r"[\w.-]+", value) and boolean(value) is None:
            search_paths = (f"{directory}/{value}" for directory in _PROGRAM_DIRECTORIES)
            if (program := next(filter(os.path.isfile, search_paths), None)) is not None:
                real_paths[os.path.realpath(program)] = None
    yield from list(real_paths)[:_PROGRAMS_MAX]  # The digests and packages of any others are still compared.


def _required_binary_facts(candidate: Candidate) -> Iterator[ReadinessFact]:
    """Yield a fact for each program that the agent requires with `check_binary` or `have_binary`."""
    text = read_text_file(candidate.program) if candidate.program else None
    if text is None:
        return
    variables = (
        dict(_SHELL_ASSIGNMENT.findall(read_text_file(OCF_BINARIES_FILE) or ""))
        | dict(_SHELL_ASSIGNMENT.findall(text))
        | {f"OCF_RESKEY_{name}": value for name, value in candidate.all_parameters.items()}
    )
    for word in dict.fromkeys(_REQUIRED_BINARY.findall(text)):
        name = variables.get(word.strip("${}"), "") if word.startswith("$") else word
        if name:
            search_paths = (
                (name,) if name.startswith("/") else tuple(f"{directory}/{name}" for directory in _PROGRAM_DIRECTORIES)
            )
            yield ReadinessFact(
                "program",
                name,
                "present" if any(os.access(path, os.X_OK) for path in search_paths) else "",
                candidate.agent,
            )


def _network_facts(
    request: Look,
    candidate: Candidate,
    path_finder: ServicePathFinder,
    pids: set[int],
    programs: tuple[str, ...],
    node_facts: _NodeFacts,
) -> Iterator[ReadinessFact]:
    """Yield the facts about a service's ports, addresses and host names."""
    yield from network.port_facts(node_facts.sockets, programs, pids)
    yield from network.address_facts(candidate.agent, candidate.all_parameters, node_facts.nics)
    yield from network.host_name_facts([*path_finder.texts.values(), *candidate.parameters.values()])
    yield from bound_address_facts(
        {
            **path_finder.texts,
            **{name: f"{name} {value}" for name, value in candidate.parameters.items() if not names_a_secret(name)},
        },
        own_addresses(node_facts.nics, request.virtual_ips),
        request.virtual_ips,
    )
    if candidate.agent in network.ADDRESS_AGENTS:
        yield from node_facts.firewall_facts
        yield from network.default_route_facts(candidate.all_parameters.get("ip", ""))


def main() -> int:
    with contextlib.suppress(OSError):
        os.nice(5)  # with a higher nice value it would get almost no CPU time on a busy node
    request = decode_msgpack(sys.stdin.buffer.read(), Look)
    try:
        has_sandboxes = bool(sys.argv[1:]) and request.with_agents
        with watch_for_unmounts(Path(sys.argv[1])) if has_sandboxes else contextlib.nullcontext():
            readiness = collect_readiness(request)
    except UnmountBegun as interruption:
        sys.stderr.write(f"{interruption}\n")
        return 1
    facts = msgspec.to_builtins(readiness, builtin_types=(bytes,))
    # the facts include file names that a service's user has chosen, which may not be valid UTF-8
    sys.stdout.buffer.write(msgspec.msgpack.encode(kernel.decode_names(facts)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
