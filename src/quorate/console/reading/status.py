"""The whole status, from one look."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from itertools import zip_longest

import msgspec

from quorate.model.messages.protocol import StatusReply

from ..values import Fencing, Status
from .incidents import cases
from .look import Look
from .nodes import arbiters, links, nodes
from .operations import is_at_work
from .questions import questions
from .resources import resources
from .texts import masked, of_manager, quoted
from .verdict import is_told, points

_encoder = msgspec.json.Encoder(order="deterministic")


def status(look: Look, consoles: Mapping[str, str]) -> Status:
    """The status of the cluster for pages and API. Its `etag` is made of all it shows but the time."""
    reply = look.reply
    services = tuple(resources(look))
    verdict, *more = points(look)
    pairs = zip_longest(look.status.banners, reply.sentences)
    warnings = [of_manager(text, said, "warning") for text, said in pairs if not is_told(said, (verdict, *more))]
    found = Status(
        cluster=reply.cluster,
        node=reply.node,
        version=version(look),
        at=int(look.now),
        etag="",
        verdict=verdict,
        is_quorate=reply.quorate,
        votes=reply.votes,
        expected_votes=reply.expected_votes,
        dc=reply.dc or "",
        is_idle=not is_at_work(look.ws) and not any(fence.state == "pending" for fence in reply.fences),
        is_maintenance=look.ws.maintenance_mode,
        notes=(*more, *warnings),
        questions=tuple(questions(reply)),
        nodes=tuple(nodes(look, consoles)),
        links=tuple(links(reply)),
        arbiters=tuple(arbiters(reply)),
        resources=services,
        incidents=tuple(case.incident for case in cases(look, services)),
    )
    return msgspec.structs.replace(found, etag=digest(msgspec.structs.replace(found, at=0)))


def version(look: Look) -> str:
    root = look.status.cib
    return ".".join(root.get(part, "0") for part in ("admin_epoch", "epoch", "num_updates"))


def digest(value: object) -> str:
    return hashlib.blake2b(_encoder.encode(value), digest_size=12).hexdigest()


def fencing(reply: StatusReply) -> tuple[Fencing, ...]:
    """The newest first."""
    found = sorted(reply.fences, key=lambda fence: (-fence.began_at, fence.id))
    return tuple(
        Fencing(
            id=each.id,
            target=each.target,
            action=each.action,
            state="pending" if each.state == "pending" else "success" if each.state == "success" else "failed",
            device=each.device,
            by=each.executor,
            asked_by=each.client,
            cause=masked(each.cause),
            reason=masked(each.reason),
            said_cause=quoted(each.why) if each.said_cause else None,
            said_reason=quoted(each.outcome) if each.said_reason else None,
            began_at=each.began_at,
            ended_at=each.ended_at or None,
        )
        for each in found
    )
