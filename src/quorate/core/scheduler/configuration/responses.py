# Derived from Pacemaker (pe_actions.c): _promoted_monitor_on_fail, choose_response, _CANDIDATES, _classify,
# _START_OR_PROBE, _STOP.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Chooses the response to a failure of an operation: the first candidate that the resource can execute.

Source: docs/dev/scheduler/configuration.md, "The choice of a response".
"""

from __future__ import annotations

import msgspec

from quorate.model.sentences import LocalizedText, say

from ..cluster import ClusterSettings, OnFail, ResourceSettings

_CANDIDATES = {
    "ignore": (OnFail.IGNORE,),
    "nothing": (OnFail.IGNORE,),
    "demote": (OnFail.DEMOTE,),
    "restart": (OnFail.RESTART,),
    "restart-container": (OnFail.RESTART_CONTAINER,),
    "migrate": (OnFail.BAN,),
    "block": (OnFail.BLOCK,),
    "stop": (OnFail.STOP,),
    "standby": (OnFail.STANDBY,),
    "fence": (OnFail.FENCE, OnFail.STOP),
}


class _OperationClass(msgspec.Struct, frozen=True):
    refused: tuple[str, ...]  # The values of `on-fail` that make no sense for it.
    defaults: tuple[OnFail, ...]


_WHOLE_NODE = (OnFail.RESTART_CONTAINER, OnFail.RESET_REMOTE)
_START_OR_PROBE = _OperationClass(("demote",), (OnFail.RESTART_CONTAINER, OnFail.RESTART))
_PROMOTED = _OperationClass((), (*_WHOLE_NODE, OnFail.RESTART))
_STOP = _OperationClass(("demote", "stop", "standby"), (*_WHOLE_NODE, OnFail.FENCE, OnFail.BLOCK))
_STOP_WITHOUT_DEVICE = _OperationClass(_STOP.refused, (*_WHOLE_NODE, OnFail.BLOCK))
_OTHER = _OperationClass(("demote",), (*_WHOLE_NODE, OnFail.RESTART))


class Choice(msgspec.Struct, frozen=True):
    response: OnFail
    is_explicit: bool
    text: str | None  # The requested `on-fail`, or None if there is none or the operation refuses it.
    problem: LocalizedText | None


def choose_response(
    cluster: ClusterSettings, rsc: ResourceSettings, task: str, interval_ms: int, text: str | None, has_container: bool
) -> Choice:
    """Return the response of an operation whose configured `on-fail` is `text`."""
    has_means = {
        OnFail.RESTART_CONTAINER: has_container,
        OnFail.RESET_REMOTE: rsc.is_remote_connection,
        OnFail.FENCE: cluster.fencing_enabled,
    }
    kind = _classify(cluster, rsc, task, interval_ms)
    if text is None and task == "demote":
        text = _promoted_monitor_on_fail(rsc)
    value = (text or "").lower()
    is_refused = value in kind.refused
    requested, defaults = (
        [response for response in candidates if has_means.get(response, True)]
        for candidates in (() if is_refused else _CANDIDATES.get(value, ()), kind.defaults)
    )
    forced = [OnFail.STOP] if defaults[0] is OnFail.RESET_REMOTE and not rsc.managed else []
    problem = None if text is None else _describe_problem(cluster, rsc.definition.id, task, text, is_refused)
    return Choice((forced or requested or defaults)[0], bool(requested), None if is_refused else text, problem)


def is_start_or_probe(task: str, interval_ms: int) -> bool:
    return task == "start" or (task == "monitor" and not interval_ms)


def _promoted_monitor_on_fail(rsc: ResourceSettings) -> str | None:
    """Return the `on-fail` that a demotion inherits. Another demotion would be no response to a failed one."""
    texts = (op.xml.get("on-fail") for op in reversed(rsc.definition.monitors) if op.role == "Promoted")
    return next((text for text in texts if text and text.lower() != "demote"), None)


def _classify(cluster: ClusterSettings, rsc: ResourceSettings, task: str, interval_ms: int) -> _OperationClass:
    if is_start_or_probe(task, interval_ms):
        return _START_OR_PROBE
    if task == "stop":
        return _STOP_WITHOUT_DEVICE if rsc.skips_fencing and not cluster.have_fencing_device else _STOP
    op = rsc.definition.find_operation(task, interval_ms)
    is_promoted = op is not None and (op.name == "promote" or (op.name == "monitor" and op.role == "Promoted"))
    return _PROMOTED if is_promoted else _OTHER


def _describe_problem(
    cluster: ClusterSettings, name: str, task: str, text: str, is_refused: bool
) -> LocalizedText | None:
    if text.lower() not in _CANDIDATES:
        return say("warnings.on-fail", value=text, resource=name, operation=task)
    if is_refused and task == "stop":
        return say("warnings.on-fail-stop", value=text, resource=name)
    if is_refused:
        return say("warnings.on-fail-demote", resource=name, operation=task)
    if text.lower() == "fence" and not cluster.fencing_enabled:
        return say("warnings.on-fail-fence", resource=name)
    return None
