"""What is told of an operation, a fencing, an attribute, a report: the values of its event.

Decided here: the words that an alert agent sees, as Pacemaker says them (`CRM_alert_*` by plain name), and which reports
of the manager become events of this project's own kinds (`REPORTS`). Whether something is news is decided in `machine`.
Source: calls of alert agents recorded on a Pacemaker 2.1.5 cluster; Pacemaker Administration, "Alert Agents".
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core import effects as fx
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib.handovers import is_replaced
from quorate.model.cib.status import transition_target
from quorate.model.engine.group import ENGINE_ENDED
from quorate.model.ids import SECOND
from quorate.model.patterns import lazy_pattern

CANCELLED, COMPLETE = 1, 0
RC_REFUSED = 99
_RC_WORDS = {
    0: "ok",
    1: "error",
    2: "invalid parameter",
    3: "unimplemented feature",
    4: "insufficient privileges",
    5: "not installed",
    6: "not configured",
    7: "not running",
    8: "promoted",
    9: "promoted (failed)",
    190: "degraded",
    191: "promoted (degraded)",
    193: "unknown",
}
_DEGRADED = (190, 191)
_TIME = lazy_pattern(r"\d{4}-\d\d-\d\d \d\d:\d\d")
_STATUS_WORDS = {
    -1: "pending",
    1: "Cancelled",
    2: "Timed Out",
    3: "NOT SUPPORTED",
    4: "Error",
    5: "Hard error",
    6: "Fatal error",
    7: "Not installed",
    8: "Internal communication failure",
    9: "Cannot execute now",
    10: "No fence device",
    11: "CIB secrets unavailable",
}


def resource_values(result: entries.ActionResult) -> dict[str, str]:
    complete = result.status == COMPLETE
    words = _RC_WORDS.get(result.rc, "unknown") if complete else _STATUS_WORDS.get(result.status, "UNKNOWN!")
    target = transition_target(result.key)
    return {
        "node": result.node,
        "rsc": result.resource,
        "task": result.operation,
        "interval": str(result.interval_ms),
        "desc": words,
        "status": str(result.status),
        "rc": str(result.rc),
        "target_rc": str(0 if target is None else target),
        "exec_time": str(result.execution_ms),
    }


def is_told(result: entries.ActionResult) -> bool:
    """Whether a result is an event at all: not what was never run, nor a probe that found what was expected."""
    if result.rc == RC_REFUSED and result.status != CANCELLED:
        return False
    return not (_is_probe(result) and result.rc == transition_target(result.key))


def _is_probe(result: entries.ActionResult) -> bool:
    return result.operation == "monitor" and result.interval_ms == 0


def standing(result: entries.ActionResult) -> tuple[str, str] | None:
    """(subject, state) of what a result says about how things stand, for those that may say again what is known: a
    recurring monitor of one that runs, a probe. None for an event in its own right."""
    if result.status == CANCELLED:
        return None
    state = f"{result.status}:{result.rc}"
    if result.rc in _DEGRADED:  # it lacks something else than before; when that will be over is no news
        state += f":{_TIME.sub('', result.reason)}"
    if result.operation == "monitor" and result.interval_ms:
        return f"rsc:{result.resource}:{result.node}:{result.interval_ms}", state
    if _is_probe(result):
        return f"rsc:{result.resource}:{result.node}", state
    return None


def is_now(result: entries.ActionResult) -> str | None:
    """What a probe would find after this operation has succeeded."""
    if result.status != COMPLETE or result.rc != 0:
        return None
    return {"start": "0:0", "demote": "0:0", "promote": "0:8", "stop": "0:7"}.get(result.operation)


def fencing_values(result: entries.FenceResult, request: entries.FenceRequest | None) -> dict[str, str]:
    client = f"{request.client}@{request.origin}" if request is not None else "the cluster"
    outcome = "OK" if result.confirmed else result.reason or "Error occurred"
    return {
        "node": result.target,
        "task": "st_notify_fence",
        "rc": "0" if result.confirmed else "1",
        "desc": f"Operation {result.action} of {result.target} by {result.executor} for {client}: {outcome} "
        f"(ref={result.id})",
    }


class AlertRule(msgspec.Struct, frozen=True, kw_only=True):
    """How a report is told. `subject`: a pattern of its fields; the same state of a subject is told once, and `clears`
    is told only when there is something to clear. `again_s`: a subject without an end is told again after so long.
    `dc_only`: it is about the cluster, so its DC tells it; otherwise about what this node sees. `node`: the field that
    names the node."""

    kind: str
    task: str
    subject: str = ""
    clears: bool = False
    again_s: int = 0
    dc_only: bool = False
    node: str = ""

    def subject_of(self, fields: Mapping[str, str]) -> str:
        return self.subject.format_map(_Fields(fields)) if self.subject else ""


class _Fields(dict[str, str]):
    def __missing__(self, key: str) -> str:
        return ""


_HOUR = 3600
_LINK, _ARBITER = "link:{peer}:{link}", "arbiter:{arbiter}"
_OWED, _TAKEOVER = "owed:{target}", "takeover:{target}:{boot_id}"
_WAITING = "waiting:{what}"
REPORTS: dict[str, AlertRule] = {
    "link-down": AlertRule(kind="link", task="down", subject=_LINK, node="peer"),
    "link-up": AlertRule(kind="link", task="up", subject=_LINK, clears=True, node="peer"),
    "fencing-no-executor": AlertRule(kind="fencing-owed", task="owed", subject=_OWED, dc_only=True, node="target"),
    "fencing-devices-unusable": AlertRule(kind="fencing-owed", task="owed", subject=_OWED, dc_only=True, node="target"),
    "takeover-postponed": AlertRule(kind="takeover", task="postponed", subject=_TAKEOVER, dc_only=True, node="target"),
    "takeover-decided": AlertRule(kind="takeover", task="decided", subject=_TAKEOVER, dc_only=True, node="target"),
    "takeover-ended": AlertRule(
        kind="takeover", task="ended", subject=_TAKEOVER, clears=True, dc_only=True, node="target"
    ),
    "arbiter-silent": AlertRule(kind="arbiter", task="silent", subject=_ARBITER, dc_only=True),
    "arbiter-objects": AlertRule(kind="arbiter", task="objects", subject=_ARBITER, dc_only=True),
    "arbiter-answers": AlertRule(kind="arbiter", task="answers", subject=_ARBITER, clears=True, dc_only=True),
    "waiting": AlertRule(kind="quorum", task="waiting", subject=_WAITING, dc_only=True),
    "waiting-ended": AlertRule(kind="quorum", task="waiting-ended", subject=_WAITING, clears=True, dc_only=True),
    **{
        f"update-{task}": AlertRule(kind="update", task=task, dc_only=True)
        for task in ("begun", "held", "stopped", "done", "abandoned")
    },
    "fenced-and-alive": AlertRule(kind="split-brain", task="fenced-and-alive"),
    "configuration-lost": AlertRule(kind="configuration", task="lost"),
    "part-disabled": AlertRule(
        kind="configuration", task="part-disabled", subject="part:{node}:{part}", again_s=_HOUR, node="node"
    ),
    "replica-differs": AlertRule(kind="configuration", task="differs"),
    "storage-low": AlertRule(kind="storage", task="low", subject="room"),
    "storage-room": AlertRule(kind="storage", task="room", subject="room", clears=True),
    "storage-failed": AlertRule(kind="storage", task="failed", subject="storage", again_s=_HOUR),
    "foreign-state": AlertRule(kind="configuration", task="foreign-state", subject="foreign:{node}", again_s=_HOUR),
    "settings-differ": AlertRule(
        kind="configuration", task="settings-differ", subject="settings:{node}", again_s=_HOUR
    ),
}
# what the wire tells that ends in split brain when nobody looks; the rest of its diagnoses is in the log only
_WIRE = (
    "wrong-key",
    "foreign-cluster",
    "one-way",
    "duplicate-id",
    "address-mismatch",
    "version",
    "other-engine",
    "replay",
    "unknown-node",
    "large-lost",
)
REPORTS |= {
    f"wire-{code}": AlertRule(
        kind="split-brain" if code == "duplicate-id" else "link",
        task=code,
        subject="wire:" + code + ":{peer}:{link}:{source}",
        again_s=_HOUR,
        node="peer",
    )
    for code in _WIRE
}


# Losses that are no news: `quorate reload` replaces the engine of a node, and the node and its links are back within a moment.
# Decided here: of which losses nobody is told, and for how long. What is not back by then is told of as lost.

TIMER = "alerts-planned"
BACK_NS = 5 * SECOND  # so long the others wait for an engine that has ended


class Planned:
    def __init__(self, node: str) -> None:
        self._node = node
        self._until: dict[str, int] = {}  # ns, by node that is away
        self._links: dict[
            tuple[str, str], tuple[int, fx.Report]
        ] = {}  # that are down: until when nobody is told, and what then

    def awaits(self, name: str, state: ReplicatedState, now: int) -> bool:
        """Whether this node, which is not in the view, is expected back. Who is replaced itself misses all others for a moment."""
        if name not in self._until and (is_replaced(state.cib, name) or is_replaced(state.cib, self._node)):
            self._until[name] = now + BACK_NS
        return now < self._until.get(name, 0)

    def is_back(self, name: str) -> None:
        self._until.pop(name, None)

    def timers(self, now: int) -> list[fx.Effect]:
        """The timer for the next look, if something still waits."""
        waiting = [
            until for until in (*self._until.values(), *(until for until, _ in self._links.values())) if now < until
        ]
        return [fx.SetTimer(name=TIMER, at=min(waiting))] if waiting else []

    def holds_back(self, report: fx.Report, state: ReplicatedState, now: int) -> bool:
        """Whether it says that a link is down because the engine at one end is replaced."""
        peer = report.fields.get("peer", "")
        link = peer, report.fields.get("link", "")
        if report.code == "link-up":
            self._links.pop(link, None)
        if report.code != "link-down":
            return False
        is_of_peer = report.fields.get("cause") in ENGINE_ENDED and is_replaced(state.cib, peer)
        if not is_of_peer and not is_replaced(state.cib, self._node):
            return False
        self._links[link] = now + BACK_NS, report
        return True

    def still_down(self, now: int) -> list[fx.Report]:
        """Links that have had their time, once each."""
        over = [link for link, (until, _) in self._links.items() if now >= until]
        return [self._links.pop(link)[1] for link in over]
