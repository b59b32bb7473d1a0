"""Resources with their states, places and failures. The state is the core's (`quorate.core.doctor.condition`)."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Literal

from quorate.core.doctor import State, state_of, with_failures
from quorate.core.scheduler.working_set import Resource as Known
from quorate.core.scheduler.working_set import ResourceVariant
from quorate.model.sentences import Sentence
from quorate.tools.monitor.resources import bundle_parts, display_id, is_bundle_connection, shown_state
from quorate.tools.monitor.status import ShownFailure as Failed
from quorate.tools.monitor.status import failures
from quorate.tools.monitor.words import rc_text, result, status_text

from ..values import Failure, Place, Resource, Text
from .look import ClusterSnapshot
from .texts import masked, quoted, told

_KINDS: dict[ResourceVariant, Literal["primitive", "group", "clone", "bundle"]] = {
    ResourceVariant.PRIMITIVE: "primitive", ResourceVariant.GROUP: "group", ResourceVariant.CLONE: "clone",
    ResourceVariant.BUNDLE: "bundle",
}  # fmt: skip
SETTLED = ("running", "disabled", "stopped")  # nothing goes on, and nothing is wrong by itself


def is_service(resource: Resource) -> bool:
    """Whether a resource is a service, and no fence device."""
    return not resource.agent.startswith("stonith:")


def resources(look: ClusterSnapshot) -> Iterator[Resource]:
    """The top-level resources, as configured; then what still runs of removed ones."""
    found, names = all_failures(look), with_failures(look.ws)
    for rsc in look.ws.resources:
        if not rsc.removed or rsc.running_on:
            yield _resource(rsc, found, names)


def all_failures(look: ClusterSnapshot) -> list[Failure]:
    return [_failure(each) for each in failures(look.status)]


def _failure(failed: Failed) -> Failure:
    return Failure(
        resource=failed.resource,
        node=failed.node,
        operation=failed.task,
        interval_ms=failed.interval_ms,
        code=failed.rc,
        reason=rc_text(failed.rc) if failed.status == 0 else status_text(failed.status),
        said=masked(failed.reason),
        at=failed.last_change,
        said_reason=result(failed.rc, failed.status),
        told=quoted(failed.said) if isinstance(failed.said, Sentence) else None,
    )


def _resource(rsc: Known, found: list[Failure], names: Collection[str]) -> Resource:
    parts = list(bundle_parts(rsc)) if rsc.kind is ResourceVariant.BUNDLE else rsc.children
    children = tuple(_resource(part, found, names) for part in parts if not is_bundle_connection(part))
    name = display_id(rsc)
    own = tuple(each for each in found if each.resource in (name, rsc.id)) if rsc.kind is ResourceVariant.PRIMITIVE else ()
    inner = (place for child in children for place in child.places)
    places = tuple(_places(rsc)) if rsc.kind is ResourceVariant.PRIMITIVE else tuple(dict.fromkeys(inner))
    state = state_of(rsc, names)
    return Resource(
        id=rsc.id if rsc.unique else name,
        kind=_KINDS[rsc.kind],
        agent=rsc.agent if rsc.kind is ResourceVariant.PRIMITIVE else "",
        state=state,
        is_managed=rsc.managed,
        is_maintenance=rsc.maintenance,
        places=places,
        children=_without_idle_instances(rsc, children),
        failures=own,
        text=_text(rsc, state, own, children),
    )


def _without_idle_instances(rsc: Known, children: tuple[Resource, ...]) -> tuple[Resource, ...]:
    """Anonymous instances that run nowhere say nothing; one stays, as what the clone is made of."""
    if rsc.kind is not ResourceVariant.CLONE or rsc.unique:
        return children
    active = tuple(child for child in children if child.places or child.state not in SETTLED)
    return active or children[:1]


def _places(rsc: Known) -> Iterator[Place]:
    for node in rsc.running_on:
        yield Place(node=node.name, role=shown_state(rsc))
    if not rsc.running_on and rsc.pending_node is not None and rsc.pending_task:
        yield Place(node=rsc.pending_node.name, role=rsc.pending_task)


def _text(rsc: Known, state: State, own: tuple[Failure, ...], children: tuple[Resource, ...]) -> Text | None:
    """Why it is not as it should be."""
    if state == "disabled":
        return told("notice", "disabled")
    if inner := [child.text for child in children if child.state == state and child.text is not None]:
        return inner[0]
    if state == "unknown":
        return told("error", "where-unknown", nodes=tuple(node.name for node in rsc.running_on))
    if own and state in ("failed", "blocked", "stopped"):
        last = max(own, key=lambda each: each.at or 0)
        reason = last.told or last.said or last.said_reason or last.reason
        return told("error", "failed-there", operation=last.operation, node=last.node, nodes=(last.node,), last="", reason=reason)
    if state == "blocked":
        return told("error", "blocked", command=f"crm resource cleanup {display_id(rsc)}")
    return told("warning", "nowhere") if state == "stopped" and rsc.kind is ResourceVariant.PRIMITIVE and rsc.parent is None else None
