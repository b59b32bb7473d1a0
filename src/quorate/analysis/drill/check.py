"""`quorate drill --check`: collects each node's facts about the services and compares them. Nothing is started or
stopped.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping

import msgspec

from quorate.core.readiness import lacks, questions
from quorate.model.cib import Cib
from quorate.model.messages.courier import PIECE_BYTES
from quorate.model.messages.protocol import StatusReply
from quorate.model.readiness import CouldStart, Readiness, decode_readiness
from quorate.model.sentences import Sentence
from quorate.model.state.drills import DrillRecord, Lack, ServiceCheck
from quorate.model.words import in_words
from quorate.tools import drills
from quorate.tools.peer_requests import ask_peers

from .services import DrilledService, services

LOOK_SECONDS = 300.0
AGAIN_SECONDS = 60.0
KEPT_MAX = 50  # problems that are stored per service
ON_ANOTHER = "drill.on-other-node"


def _now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Checked(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a readiness check."""

    services: tuple[DrilledService, ...]
    nodes: tuple[str, ...]
    lacks: tuple[Lack, ...]  # what each node lacks to start the services
    unseen: tuple[str, ...]  # what could not be inspected, with the node
    at: int
    took_s: float
    notes: tuple[str, ...] = ()  # what can never be compared, because it is on a disk that another node has
    ports: tuple[int, ...] = ()  # the TCP ports on which the services listen

    def of(self, service: DrilledService, node: str | None = None) -> tuple[Lack, ...]:
        """Return the problems that affect a service, optionally only on one node."""
        parts = {*service.parts}
        return tuple(each for each in self.lacks if parts & {*each.services} and (node is None or each.node == node))


def check(environ: Mapping[str, str], status: StatusReply, cib: Cib, wanted: tuple[str, ...] = ()) -> Checked:
    """Ask the nodes whether they could start the services. Raises CommandFailed."""
    began, now = _now(), int(time.time())
    found = services(cib, now, wanted)
    up = [node for node in status.nodes if node.manager and node.synced]
    unseen = [f"{node.name}: its release is too old to answer; upgrade it" for node in up if not node.knows_drills]
    unseen += [f"{node.name}: it is not in the cluster" for node in status.nodes if node not in up]
    nodes = tuple(node.name for node in up if node.knows_drills)
    parts = tuple(dict.fromkeys(part for service in found for part in service.parts))
    salt = os.urandom(32)
    answers = (
        _asked(environ, {node: CouldStart(services=parts, salt=salt) for node in nodes}, LOOK_SECONDS, unseen)
        if parts
        else {}
    )
    answers = {node: _only(answer, found) for node, answer in answers.items()}
    again = {node: CouldStart(services=(), salt=salt, also=paths) for node, paths in questions(answers).items()}
    details = _asked(environ, again, AGAIN_SECONDS, unseen)
    notes: list[str] = []
    for node, answer in answers.items():
        for said in dict.fromkeys(said for told in answer.services.values() for said in told.unseen):
            names = ", ".join(name for name, told in answer.services.items() if said in told.unseen)
            is_elsewhere = isinstance(said, Sentence) and said.code == ON_ANOTHER
            (notes if is_elsewhere else unseen).append(f"{node}, {names}: {in_words(said)}")
    return Checked(
        services=found,
        nodes=tuple(answers),
        lacks=lacks(answers, details, now),
        unseen=tuple(unseen),
        at=now,
        took_s=_now() - began,
        ports=tuple(dict.fromkeys(_ports(answers))),
        notes=tuple(notes),
    )


def _ports(answers: Mapping[str, Readiness]) -> Iterator[int]:
    for answer in answers.values():
        for told in answer.services.values():
            for fact in told.facts if told.is_active else ():
                protocol, _, port = fact.name.partition(" ")
                if fact.kind == "serves" and protocol == "tcp" and not port.startswith(("127.", "::1 ")):
                    yield int(port.rpartition(" ")[2])


def _only(answer: Readiness, found: tuple[DrilledService, ...]) -> Readiness:
    """Return a node's reply without the services that may not run on that node."""
    allowed = {part for service in found if answer.node in service.nodes for part in service.parts}
    return msgspec.structs.replace(
        answer, services={name: told for name, told in answer.services.items() if name in allowed}
    )


def _asked(
    environ: Mapping[str, str], works: Mapping[str, CouldStart], seconds: float, unseen: list[str]
) -> dict[str, Readiness]:
    """Send each node its request and return the replies. Identical requests are sent only once. Failures are appended
    to `unseen`.
    """
    found: dict[str, Readiness] = {}
    groups: list[tuple[CouldStart, list[str]]] = []
    for node, work in works.items():
        same = next((names for other, names in groups if other == work), None)
        if same is None:
            groups.append((work, [node]))
        else:
            same.append(node)
    for work, names in groups:
        outcome = ask_peers(environ, work, tuple(names), seconds=seconds)
        for node, answer in outcome.answers.items():
            if answer.problem:
                unseen.append(f"{node}: {answer.problem}")
                continue
            try:
                found[node] = decode_readiness(answer.data)
            except msgspec.MsgspecError:
                unseen.append(f"{node}: its answer is of another release")
    return found


def remember(environ: Mapping[str, str], checked: Checked) -> tuple[str, ...]:
    """Store the result of a check on all nodes, for `quorate doctor`. Return the nodes that could not store it."""
    checks = tuple(
        ServiceCheck(
            service=part,
            at=checked.at,
            nodes=checked.nodes,
            lacks=tuple(
                msgspec.structs.replace(lack, services=(part,))
                for lack in checked.lacks
                if part in lack.services and lack.severity == "error"
            )[:KEPT_MAX],
        )
        for service in checked.services
        for part in service.parts
    )
    forgetful: dict[str, None] = {}
    for piece in pieces(checks):
        forgetful |= dict.fromkeys(drills.tell(environ, DrillRecord(checks=piece), checked.nodes))
    return tuple(forgetful)


def pieces(checks: tuple[ServiceCheck, ...]) -> Iterator[tuple[ServiceCheck, ...]]:
    """Split the checks into batches that each fit into one group message."""
    piece: list[ServiceCheck] = []
    size = 0
    for check in checks:
        more = len(msgspec.msgpack.encode(check))
        if piece and size + more > PIECE_BYTES:
            yield tuple(piece)
            piece, size = [], 0
        piece.append(check)
        size += more
    if piece:
        yield tuple(piece)
