"""Asks the nodes whether they could start the services, without starting or stopping anything.

Each node reports what the services need and what it has. Comparing the reports reveals the problems that could keep a
node from starting a service.
"""

from __future__ import annotations

import os
import time
from collections.abc import Collection, Iterator, Mapping

import msgspec

from quorate.base.local_time import local_now
from quorate.core.readiness import find_problems, find_unchecked, follow_up_requests, list_compared, merge_details
from quorate.diagnosis.doctor.dependencies import prerequisite_finder
from quorate.model.boot import UNIT_CLASSES
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.model.comparison import Comparison
from quorate.model.messages.protocol import StatusReply
from quorate.model.readiness import CouldStart, Readiness, decode_readiness
from quorate.model.sentences import Sentence, say
from quorate.model.state.drills import ReadinessProblem
from quorate.model.words import in_words

from ..cluster.peer_requests import ask_peers
from .activated_devices import is_activated_by_cluster
from .service_list import DrilledService, find_services

INSPECT_TIMEOUT_S = 300.0
FOLLOW_UP_TIMEOUT_S = 60.0
_FOLLOW_UP_ROUNDS_MAX = 10  # enough for `PATHS_MAX` paths, and then their details
_COUNTED_TOPICS = ("units", "files", "directories", "certificates", "packages", "accounts", "ports", "disks", "tests")
_MARGIN_S_MAX = 10.0  # for the local peer RPC service to say which nodes have not answered
ON_OTHER_NODE_CODE = "drill.on-other-node"  # the message code for something that is on another node's disk
_PATH_CREATING_AGENTS = ("symlink", "Filesystem")


def _now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Omission(msgspec.Struct, frozen=True):
    """Something that a comparison could not inspect on one node."""

    node: str
    reason: str
    primitive_ids: tuple[str, ...] = ()  # empty if it concerns all of them

    @property
    def text(self) -> str:
        return f"{', '.join((self.node, *self.primitive_ids))}: {self.reason}"


class ReadinessCheckResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a readiness check."""

    services: tuple[DrilledService, ...]
    nodes: tuple[str, ...]
    # what each node lacks to start the services
    problems: tuple[ReadinessProblem, ...] = msgspec.field(name="lacks")
    unchecked: tuple[str, ...] = msgspec.field(name="unseen")  # what could not be inspected, with the node
    at: int  # when the check started, in seconds since the epoch
    took_s: float
    notes: tuple[str, ...] = ()  # things that cannot be compared, because their disk is in use on another node
    ports: tuple[int, ...] = ()  # the TCP ports on which the services listen
    outages: tuple[str, ...] = ()  # a description of each current outage of these services
    omissions: tuple[Omission, ...] = ()  # the comparison's own part of `unchecked`
    compared: tuple[Comparison, ...] = ()

    def coverage(self, primitive_ids: Collection[str] | None = None) -> Sentence:
        """Return how many things of each topic were compared for these primitives, or for all."""
        comparisons = [item for item in self.compared if primitive_ids is None or item.service in primitive_ids]
        counts = {
            topic: len({name for comparison in comparisons for name in comparison.items.get(topic, ())})
            for topic in _COUNTED_TOPICS
        }
        parts = [say(f"readiness.count-{topic}", count=count) for topic, count in counts.items() if count]
        if any("network" in item.items or "system" in item.items for item in comparisons):
            parts.append(say("readiness.settings"))
        if not parts:
            return say("readiness.no-coverage")
        coverage = say("readiness.coverage", parts=tuple(parts))
        if data := _local_data(comparisons):
            paths = tuple(sorted({path for service_paths in data.values() for path in service_paths}))
            coverage = say("readiness.coverage-without-data", parts=tuple(parts), names=tuple(data), paths=paths)
        if programs := {name for item in comparisons for name in item.items.get("local-services", ())}:
            coverage = say("readiness.coverage-of-helpers", what=coverage, names=tuple(sorted(programs)))
        if directories := {path for item in comparisons for path in item.items.get("partly-searched", ())}:
            return say("readiness.coverage-in-part", what=coverage, paths=tuple(sorted(directories)))
        return coverage

    @property
    def nodes_differ(self) -> bool:
        """Whether a problem is due to a difference between the nodes, and is not a defect that all of them have."""
        return any(
            {other.node for other in self.problems if other.localized_message == problem.localized_message}
            != set(self.nodes)
            for problem in self.problems
        )

    def problems_of(self, service: DrilledService, node: str | None = None) -> tuple[ReadinessProblem, ...]:
        """Return the problems that affect a service, optionally only on one node."""
        primitive_ids = {*service.primitive_ids}
        return tuple(
            problem
            for problem in self.problems
            if primitive_ids & {*problem.services} and (node is None or problem.node == node)
        )


def _local_data(comparisons: Collection[Comparison]) -> dict[str, set[str]]:
    """Return each primitive's directories of state on the nodes' own disks, whose content cannot be compared."""
    directories: dict[str, set[str]] = {}
    for comparison in comparisons:
        mounted_paths = comparison.items.get("mounted-data", ())
        for path in (*comparison.items.get("data", ()), *mounted_paths):
            if path.startswith(("/var/lib/", "/var/spool/")):
                directories.setdefault(comparison.service, set()).add("/".join(path.split("/")[:4]))
            elif path in mounted_paths:
                directories.setdefault(comparison.service, set()).add(path)
    return directories


def compare_nodes(
    environ: Mapping[str, str],
    status: StatusReply,
    cib: Cib,
    service_names: tuple[str, ...],
    timeout_s: float = INSPECT_TIMEOUT_S,
    with_tests: bool = True,
    new_group: bytes = b"",
) -> ReadinessCheckResult:
    """Ask the nodes whether they could start the services. Raises CommandFailed.

    `with_tests` includes the services' own tests, which need a sandbox. `new_group` is the XML of a group that
    `cib` has, but the nodes do not have yet.
    """
    started_at, now = _now(), int(time.time())
    services = find_services(cib, local_now(environ), service_names)
    # the nodes whose cluster daemon runs (`has_manager`) and has the cluster's replicated state (`synced`)
    online_nodes = [node for node in status.nodes if node.has_manager and node.synced]
    omissions = [
        Omission(node.name, "its release is too old to answer; upgrade it")
        for node in online_nodes
        if not node.supports_drills
    ]
    omissions += [Omission(node.name, "it is not in the cluster") for node in status.nodes if node not in online_nodes]
    nodes = tuple(node.name for node in online_nodes if node.supports_drills)
    primitive_ids = tuple(dict.fromkeys(primitive_id for service in services for primitive_id in service.primitive_ids))
    primitive_ids += _find_path_creators(cib, primitive_ids)
    salt = os.urandom(32)  # the key of the digests in the nodes' replies
    answers = (
        _ask_nodes(
            environ,
            {
                node: CouldStart(
                    services=primitive_ids, salt=salt, with_agents=with_tests, new_group=new_group, knows_digests=True
                )
                for node in nodes
            },
            timeout_s,
            omissions,
        )
        if primitive_ids
        else {}
    )
    answers = {node: _without_banned_services(answer, services) for node, answer in answers.items()}
    omissions += _unreported_services(answers, services)
    follow_up = CouldStart(services=(), salt=salt, with_agents=with_tests, new_group=new_group, knows_digests=True)
    follow_up_answers = _follow_up(environ, answers, follow_up, min(timeout_s, FOLLOW_UP_TIMEOUT_S), omissions)
    omissions += (
        Omission(node, in_words(message), names)
        for (node, message), names in find_unchecked(answers, follow_up_answers).items()
    )
    notes: list[str] = []
    for node, answer in answers.items():
        for message in dict.fromkeys(
            message for report in answer.services.values() for message in report.not_inspected
        ):
            names = tuple(name for name, report in answer.services.items() if message in report.not_inspected)
            omission = Omission(node, in_words(message), names)
            if isinstance(message, Sentence) and message.code == ON_OTHER_NODE_CODE:
                notes.append(omission.text)
            else:
                omissions.append(omission)
    problems = []
    for problem in _without_guessed_units(find_problems(answers, follow_up_answers, now), cib):
        if device := _inactive_device(problem, cib):
            note = in_words(say("readiness.inactive-device", device=device))
            notes.append(f"{problem.node}, {', '.join(problem.services)}: {note}")
        else:
            problems.append(problem)
    return ReadinessCheckResult(
        services=services,
        nodes=tuple(answers),
        problems=tuple(problems),
        unchecked=tuple(omission.text for omission in omissions),
        omissions=tuple(omissions),
        at=now,
        took_s=_now() - started_at,
        ports=tuple(dict.fromkeys(_listening_ports(answers))),
        notes=tuple(notes),
        compared=list_compared(answers, follow_up_answers),
    )


def _follow_up(
    environ: Mapping[str, str],
    answers: Mapping[str, Readiness],
    request: CouldStart,
    timeout_s: float,
    omissions: list[Omission],
) -> dict[str, Readiness]:
    """Ask the nodes about what only others have mentioned, until that brings nothing new or `timeout_s` is over."""
    details: dict[str, Readiness] = {}
    last_questions: dict[str, object] = {}
    deadline = _now() + timeout_s
    for _ in range(_FOLLOW_UP_ROUNDS_MAX):
        questions = follow_up_requests(answers, details)
        requests = {
            node: msgspec.structs.replace(request, also=items)
            for node, items in questions.items()
            if items != last_questions.get(node)
        }
        if not requests or _now() >= deadline:
            break
        last_questions |= questions
        details = merge_details(details, _ask_nodes(environ, requests, timeout_s, omissions))
    return details


def _unreported_services(answers: Mapping[str, Readiness], services: tuple[DrilledService, ...]) -> Iterator[Omission]:
    """Yield the primitives that a node may run and has said nothing about, although another node has."""
    reported_ids = {name for answer in answers.values() for name in answer.services}
    for node, answer in answers.items():
        ids = (name for service in services if node in service.allowed_nodes for name in service.primitive_ids)
        if missing_ids := tuple(name for name in ids if name in reported_ids and name not in answer.services):
            yield Omission(node, in_words(say("readiness.unanswered", names=missing_ids)), missing_ids)


def _find_path_creators(cib: Cib, primitive_ids: Collection[str]) -> tuple[str, ...]:
    """Return the other primitives that create a link or a mount point before these start.

    A node that is not asked about them would report such a path as missing. Their own reports are not compared.
    """
    creator_ids = [
        resource.id
        for resource in resolved(cib).primitives()
        if resource.agent_type in _PATH_CREATING_AGENTS and resource.id not in primitive_ids
    ]
    needed_ids = set[str]().union(*map(prerequisite_finder(cib), primitive_ids)) if creator_ids else set()
    return tuple(name for name in creator_ids if name in needed_ids)


def _without_guessed_units(problems: tuple[ReadinessProblem, ...], cib: Cib) -> Iterator[ReadinessProblem]:
    """Yield the problems, without units that merely share a program with a resource that names its own unit."""
    unit_ids = {resource.id for resource in resolved(cib).primitives() if resource.agent_class in UNIT_CLASSES}
    for problem in problems:
        if problem.localized_message.code != "drill.at-boot":
            yield problem
        elif services := tuple(name for name in problem.services if name.partition(":")[0] not in unit_ids):
            yield msgspec.structs.replace(problem, services=services)


def _inactive_device(problem: ReadinessProblem, cib: Cib) -> str:
    """Return the missing disk of a problem if the cluster would first activate it, or else ""."""
    message = problem.localized_message
    device = str(message.fields["name"]) if message.code in ("drill.no-disk", "drill.no-volume-group") else ""
    return device if device and all(is_activated_by_cluster(cib, name, device) for name in problem.services) else ""


def _listening_ports(answers: Mapping[str, Readiness]) -> Iterator[int]:
    """Yield the TCP ports on which the active services listen, except those on loopback addresses."""
    for answer in answers.values():
        for report in answer.services.values():
            for fact in report.facts if report.is_active else ():
                protocol, _, port = fact.name.partition(" ")
                # a fact of the kind "serves" is a socket on which the service listens
                if fact.kind == "serves" and protocol == "tcp" and not port.startswith(("127.", "::1 ")):
                    yield int(port.rpartition(" ")[2])


def _without_banned_services(answer: Readiness, services: tuple[DrilledService, ...]) -> Readiness:
    """Return a node's reply without the services that may not run on that node, or are not among `services`."""
    allowed_primitive_ids = {
        primitive_id
        for service in services
        if answer.node in service.allowed_nodes
        for primitive_id in service.primitive_ids
    }
    return msgspec.structs.replace(
        answer, services={name: report for name, report in answer.services.items() if name in allowed_primitive_ids}
    )


def _ask_nodes(
    environ: Mapping[str, str], requests: Mapping[str, CouldStart], timeout_s: float, omissions: list[Omission]
) -> dict[str, Readiness]:
    """Send each node its request and return the replies. Identical requests are sent only once. Failures are appended
    to `omissions`.
    """
    replies: dict[str, Readiness] = {}
    groups: list[tuple[CouldStart, list[str]]] = []
    for node, request in requests.items():
        group_nodes = next((names for group_request, names in groups if group_request == request), None)
        if group_nodes is None:
            groups.append((request, [node]))
        else:
            group_nodes.append(node)
    for request, names in groups:
        outcome = ask_peers(
            environ, request, tuple(names), timeout_seconds=timeout_s, margin_seconds=min(timeout_s / 2, _MARGIN_S_MAX)
        )
        for node, answer in outcome.answers.items():
            if answer.problem:
                omissions.append(Omission(node, answer.problem))
                continue
            try:
                replies[node] = decode_readiness(answer.data)
            except msgspec.MsgspecError:
                omissions.append(Omission(node, "its reply comes from a different release"))
    return replies
