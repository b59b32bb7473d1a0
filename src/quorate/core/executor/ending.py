"""Chooses the agent and the parameters with which a resource is ended: those with which it was started, because the configuration may have
changed since, or not know it any more."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.entries import ActionRequest

from .rights import GRANTING

ENDING = frozenset({"stop", "demote", "migrate_to"})
MAKING = GRANTING | {"reload", "reload-agent"}  # after these a resource runs with the request's parameters
TELLING = MAKING | {"monitor"}  # what is asked with the parameters of the configuration
_ALWAYS_THERE = frozenset({"crm_feature_set"})
# what an agent is told of the resource, whatever the operation: some do nothing at all, and say so with 0, without it
_OF_RESOURCE = frozenset(
    {"on_node", "on_node_uuid", "clone", "clone_max", "clone_node_max", "globally_unique", "notify", "promoted_max",
     "promoted_node_max", "master_max", "master_node_max", "remote_node", "container", "bundle_node"}
)  # fmt: skip


def as_it_runs(request: ActionRequest, began: ActionRequest | None, seen: ActionRequest | None) -> ActionRequest:
    """What ends a resource goes to the agent that has it here, with the parameters that it runs with. `began`: what is known to be
    active here; `seen`: the last that was asked of this resource here. None: nothing is known.

    It is looked for as what it was started, too: with a new address in the parameters an agent would not see the old one, and the digest
    of the result tells the scheduler that a change has not reached it yet. A resource that is no longer configured is stopped, and looked
    for, with what it was looked for with: without parameters an agent can neither stop it nor say that there is nothing to stop."""
    is_bare = not request.parameters.keys() - _ALWAYS_THERE
    if request.operation == "monitor" and not request.interval_ms:
        known = [each for each in (began, seen) if each is not None and _agent(each) == _agent(request)]
        last = next((each for each in known if is_bare or each is began and each.operation in MAKING), None)
    elif request.operation not in ("stop", "demote"):
        return request
    elif began is not None and (began.operation in MAKING or _agent(began) != _agent(request)):
        last = began
    else:
        last = (seen or began) if is_bare else None
    if last is None:
        return request
    return msgspec.structs.replace(
        request,
        agent_class=last.agent_class,
        provider=last.provider,
        agent=last.agent,
        parameters=last.parameters,
        meta=_of_resource(last.meta) | request.meta,
    )


def _agent(request: ActionRequest) -> tuple[str, str | None, str]:
    return request.agent_class, request.provider, request.agent


def stop_request(last: ActionRequest, number: int, timeout_ms: int) -> ActionRequest:
    """The stop of what `last` brought to life or found: asked for by no transition, as the -1 in its key says."""
    return ActionRequest(
        key=f"{number}:-1:0:{last.executor}",
        node=last.node,
        executor=last.executor,
        resource=last.resource,
        agent_class=last.agent_class,
        provider=last.provider,
        agent=last.agent,
        operation="stop",
        interval_ms=0,
        timeout_ms=timeout_ms,
        target_rc=0,
        parameters=last.parameters,
        meta=_of_resource(last.meta) | {"timeout": str(timeout_ms)},
    )


def _of_resource(meta: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in meta.items() if name in _OF_RESOURCE}
