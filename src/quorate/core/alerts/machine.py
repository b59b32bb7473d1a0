"""The alerts of one node: detect the events that are new, and queue each of them once for its recipients.

The work is divided among the nodes as in Pacemaker. Every node sends alerts for membership changes and for fencing. The
executing node sends the alert for an operation's result, and the node on which an attribute was set sends the alert for
it. The DC of each partition sends alerts about the cluster as a whole. Each node sends alerts about what it observes
itself (links, its own configuration).

A restart of the manager neither loses an event nor repeats an old one. Anything that can be derived again (members,
links, quorum, fencing) is a "subject", such as `node:NAME`. The last reported state of each subject is stored, and an
alert is sent only when the state differs from it. An operation's result is stored before it is submitted to the
replicated log. The driver writes records in the order of the effects, so each is written before anything that follows
it. Alerts that were queued in an earlier boot of the machine are still sent within their `quorate-max-age`, but say
nothing about the current state.

A "lane" is the queue of one recipient of one alert, identified by (alert id, recipient id).

Bounds: `SUBJECTS_MAX` subjects, and the bounds of the queue. Nothing is stored while no alert is configured.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Mapping, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.state import ReplicatedState
from quorate.model import alerts as model
from quorate.model import entries
from quorate.model.cib import Cib, status
from quorate.model.cib.private import is_private_on
from quorate.model.engine import group
from quorate.model.messages import protocol
from quorate.model.state import optional_parts
from quorate.model.zones import UTC, LocalTime

from .news import CANCELLED, REPORTS, AlertRule, Planned, fencing_values, is_now, is_told, resource_values, standing
from .news import TIMER as PLANNED_TIMER
from .questions import TIMER as ASK_TIMER
from .questions import Questions
from .queue import Queue

TOLD_MAX = 5_000
SEEN_MAX = 500
TEXT_CHARACTERS_MAX = 2_000
RECORDS_MAX = 2_000  # records on disk before they are compacted into one
_OF_THE_DC = ("takeover:", "owed:", "arbiter:", "waiting:")
_OF_A_BOOT = ("node:", "link:", "rsc:", "quorum", "takeover:", "owed:", "arbiter:", "waiting:", "fence:")


class Alerts(ManagerPart):
    """The manager part that detects new events on one node and sends alerts for them.

    Besides routing events to it, the manager calls `on_result` for each operation result and `on_report` for each
    report. The effects of `on_result` must come before the effect that submits the result to the log.
    """

    EVENTS = (ev.Started, ev.Situation, ev.Applied, ev.AlertExited, group.ViewChanged)
    TIMERS = ("alerts-",)
    OPTIONAL = "alerts"

    def __init__(self, node: str, nodes: Sequence[tuple[str, int]]) -> None:
        self._node = node
        self._nodes = {node_id: name for name, node_id in nodes}
        self._queue = Queue(self._dropped, self._keep)
        self._questions = Questions(self._put_question, self._keep)
        self._told: OrderedDict[str, str] = OrderedDict()  # the last reported state, by subject
        self._told_at: dict[str, int] = {}
        self._seen: OrderedDict[tuple[str, str, int, int, int], None] = OrderedDict()
        self._planned = Planned(node)
        self._view: group.View | None = None
        # last seen values, tracked while an alert selects them
        self._attributes: dict[tuple[str, str], str] = {}
        self._sequence = 0
        self._records = 0
        self._boot_id = ""
        self._last_wall = 0  # of the newest record that an earlier manager stored in this boot
        self._is_first_sync = True
        self._situation: ev.Situation | None = None
        self._alerts: tuple[model.Alert, ...] = ()
        self._read_at: tuple[int, int] = (-1, -1)
        self._cib_read: Cib | None = None
        self._has_begun = False  # whether any record is stored on disk
        self._now = self._wall = 0
        self._zone = UTC
        self._effects: list[fx.Effect] = []

    def _start(self, event: ev.Started, now: int, state: ReplicatedState) -> list[fx.Effect]:
        """Resume with the queue that an earlier manager, or an earlier boot, left behind."""
        self._zone = event.zone
        self._begin(now, event.wall, state)
        self._boot_id = event.boot_id
        self._recall(event.alert_records, event.boot_id)
        if event.alert_records:
            self._compact()
        self._effects += self._questions.resume(self._alerts, now, event.wall)
        return self._end()

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> list[fx.Effect]:
        now, wall, state = moment.now, moment.wall, moment.state
        if isinstance(event, ev.Started):
            return self._start(event, now, state)
        if isinstance(event, group.ViewChanged):
            return self._view_changed(event.view, now, wall, state)
        if not isinstance(event, (ev.Applied, ev.Situation, ev.AlertExited, ev.TimerFired)):
            return []
        self._begin(now, wall, state)
        match event:
            case ev.Situation():
                self._situation_changed(event, state)
            case ev.Applied():
                if event.rc == 0:
                    self._applied(event, state)
            case ev.AlertExited():
                self._effects += self._queue.exited(event, now)
            case ev.TimerFired(name=name):
                if name == ASK_TIMER:
                    self._effects += self._questions.timer(self._alerts, now, wall)
                elif name == PLANNED_TIMER:
                    self._not_back(state)
        return self._end()

    def result(self, result: entries.ActionResult, now: int, wall: int, state: ReplicatedState) -> list[fx.Effect]:
        """Handle the result of an operation that this node ran, just before the result is submitted to the log."""
        if result.executor != self._node:
            return []
        self._begin(now, wall, state)
        self._operation(result)
        return self._end()

    def know(self, nodes: Sequence[tuple[str, int]]) -> None:
        """Replace the names and ids of all nodes, after they have changed."""
        self._nodes = {node_id: name for name, node_id in nodes}

    def _view_changed(self, view: group.View, now: int, wall: int, state: ReplicatedState) -> list[fx.Effect]:
        """Send alerts for the nodes that have joined or left the membership."""
        self._begin(now, wall, state)
        self._view = view
        self._nodes_of(view, state)
        return self._end()

    def _not_back(self, state: ReplicatedState) -> None:
        """Send the alerts for links and nodes that did not come back in time after an engine reload."""
        for report in self._planned.still_down(self._now):
            self._reported(report, REPORTS[report.code])
        if self._view is not None:
            self._nodes_of(self._view, state)

    def _nodes_of(self, view: group.View, state: ReplicatedState) -> None:
        for node_id, name in self._nodes.items():
            subject = f"node:{name}"
            told = self._told.get(subject)
            if name == self._node:
                continue  # as in Pacemaker, a node reports only on the other nodes
            is_here = node_id in view.nodes
            if is_here:
                self._planned.is_back(name)
            if (not is_here and told is None) or told == ("member" if is_here else "lost"):
                continue
            if not is_here and self._planned.awaits(name, state, self._now):
                continue
            desc = "member" if is_here else "lost"
            self._tell(subject, desc)
            values = {"node": name, "nodeid": str(node_id), "desc": desc}
            self._news("node", values, id=f"node:{name}:{desc}:{view.id}")
        self._effects += self._planned.timers(self._now)

    def report(
        self, report: fx.Report, situation: ev.Situation, now: int, wall: int, state: ReplicatedState
    ) -> list[fx.Effect]:
        """Send an alert for a report of the manager, if `REPORTS` has a rule for it."""
        row = REPORTS.get(report.code)
        if row is None or (row.dc_only and situation.dc != self._node):
            return []
        self._begin(now, wall, state)
        if self._planned.holds_back(report, state, now):
            self._effects += self._planned.timers(now)
        else:
            self._reported(report, row)
        return self._end()

    def raised(
        self, request: protocol.AlertRaised, now: int, wall: int, state: ReplicatedState
    ) -> tuple[int, list[fx.Effect]]:
        """Queue an alert that a program or a user has raised. Return the number of recipients, and the effects."""
        self._begin(now, wall, state)
        lanes = self._lanes(request.kind)
        desc = request.text[:TEXT_CHARACTERS_MAX]
        self._news(request.kind, {"node": self._node, "task": request.task, "desc": desc}, lanes=lanes)
        return len(lanes), self._end()

    @property
    def waiting(self) -> int:
        return len(self._queue)

    def _begin(self, now: int, wall: int, state: ReplicatedState) -> None:
        """Note the current time, and read the configured alerts again if they may have changed."""
        self._now, self._wall = now, wall
        at = (state.cib.configuration_changes, wall)
        if at != self._read_at or self._cib_read is not state.cib:
            self._read_at, self._cib_read = at, state.cib
            self._alerts = model.read_alerts(state.cib, LocalTime(wall, self._zone))

    def _end(self) -> list[fx.Effect]:
        """Compact the journal if needed, start the alert agents that can run, and return the collected effects."""
        # Store the state even if no alert was sent for it, so that the next manager knows what is not new.
        is_first = bool(self._alerts) and not self._has_begun
        if is_first or self._records > RECORDS_MAX + 2 * len(self._queue):
            self._compact()
        self._effects += self._queue.turn(self._alerts, self._now, self._wall)
        effects, self._effects = self._effects, []
        return effects

    def _keep(self, record: model.Record) -> None:
        if not self._alerts and not self._has_begun:
            return
        if not self._has_begun:
            self._compact()  # the journal begins with the boot that it belongs to
        self._records += 1
        self._effects.append(fx.KeepAlert(record=record))

    def _compact(self) -> None:
        """Replace the journal on disk with one record that holds the whole state."""
        self._has_begun = True
        whole = model.Whole(
            boot_id=self._boot_id,
            sequence=self._sequence,
            wall=self._wall,
            told=dict(self._told),
            queued=self._queue.records(),
            asked=self._questions.records(),
        )
        self._records = 0
        self._effects.append(fx.KeepAlert(record=whole, replaces=True))

    def _recall(self, records: Sequence[model.Record], boot_id: str) -> None:
        """Restore the state from the journal. If it is from an earlier boot, drop the per-boot subjects and the open
        questions.
        """
        kept_boot = ""
        for record in records:
            match record:
                case model.Whole():
                    kept_boot = record.boot_id
                    self._sequence = max(self._sequence, record.sequence)
                    self._told = OrderedDict(record.told)
                    self._last_wall = max(self._last_wall, record.wall)
                    for queued in record.queued:
                        self._queue.put(queued.event, queued.lanes, keep=False)
                    for asked in record.asked:
                        self._questions.recall(asked)
                case model.Queued():
                    self._sequence = max(self._sequence, record.event.sequence)
                    self._last_wall = max(self._last_wall, record.event.wall)
                    self._queue.put(record.event, record.lanes, keep=False)
                case model.AlertDone():
                    self._queue.forget(record.sequence, (record.alert, record.recipient))
                case model.LastTold():
                    self._last_wall = max(self._last_wall, record.wall)
                    self._told.pop(record.subject, None)
                    if record.state:
                        self._told[record.subject] = record.state
                case model.QuestionPut():
                    self._questions.recall(record)
        if kept_boot != boot_id:
            self._last_wall = 0
            for subject in [subject for subject in self._told if subject.startswith(_OF_A_BOOT)]:
                del self._told[subject]
            for question in self._questions.open_ids():
                self._questions.end(question, ())

    def _tell(self, subject: str, state: str) -> None:
        """Record the last reported state of a subject. An empty `state` removes the subject."""
        if self._told.get(subject, "") == state:
            return
        self._told.pop(subject, None)
        if state:
            self._told[subject] = state
            if len(self._told) > TOLD_MAX:
                self._told.popitem(last=False)
        self._keep(model.LastTold(subject=subject, state=state, wall=self._wall))

    def _event(self, kind: str, values: dict[str, str], id: str = "") -> model.AlertEvent:
        self._sequence += 1
        return model.AlertEvent(
            sequence=self._sequence,
            id=id or f"{kind}:{self._node}:{self._boot_id}:{self._sequence}",
            kind=kind,
            at=self._now,
            wall=self._wall,
            values=values,
        )

    def _dropped(self, number: int) -> model.AlertEvent:
        desc = f"{number} alerts for you were left out: too many, or too old"
        return self._event("alerts", {"node": self._node, "task": "dropped", "desc": desc})

    def _lanes(self, kind: str, attribute: str = "", *, but_who_is_asked: bool = False) -> list[tuple[str, str]]:
        """Return the lanes that receive this kind of alert. With `skip_asked`, leave out the recipients who get a
        question instead.
        """
        return [
            (alert.id, recipient.id)
            for alert in self._alerts
            if alert.wants(kind, attribute)
            for recipient in alert.recipients
            if not (but_who_is_asked and alert.asks and recipient.value)
        ]

    def _news(
        self,
        kind: str,
        values: dict[str, str],
        *,
        id: str = "",
        lanes: Sequence[tuple[str, str]] | None = None,
        report: fx.Report | None = None,
        fields: Mapping[str, str] | None = None,
    ) -> None:
        """Queue an alert for its recipients. `fields` holds the values for which Pacemaker's alert agent interface has
        no variable (QUORATE_alert_*).
        """
        lanes = self._lanes(kind) if lanes is None else lanes
        if not lanes:
            return
        event = self._event(kind, values, id)
        if fields:
            event = msgspec.structs.replace(event, fields=dict(fields))
        if report is not None:
            event = msgspec.structs.replace(event, code=report.code, fields=report.fields)
        self._queue.put(event, lanes)

    def _operation(self, result: entries.ActionResult) -> None:
        once = (result.key, result.operation, result.call_id, result.rc, result.changed_at)
        if not is_told(result) or once in self._seen:
            return
        self._seen[once] = None
        if len(self._seen) > SEEN_MAX:
            self._seen.popitem(last=False)
        known = standing(result)
        if known is not None:
            subject, state = known
            if self._told.get(subject) == state:
                return
            self._tell(subject, state)
        elif (state_now := is_now(result)) is not None:
            prefix = f"rsc:{result.resource}:{result.node}"
            for subject in [each for each in self._told if each.startswith(f"{prefix}:")]:
                self._tell(subject, "")
            self._tell(prefix, state_now)
        elif result.status == CANCELLED:
            self._tell(f"rsc:{result.resource}:{result.node}:{result.interval_ms}", "")
        self._news("resource", resource_values(result), fields={"reason": result.reason} if result.reason else {})

    def _applied(self, applied: ev.Applied, state: ReplicatedState) -> None:
        entry = applied.entry
        if isinstance(entry, entries.FenceResult):
            self._fenced(entry, state)
        elif isinstance(entry, entries.ActionResult):
            self._failed(entry, applied.mine, state)
        elif isinstance(entry, entries.TakeoverWord):
            self._word(entry, state)
        elif isinstance(entry, entries.AttributeUpdate) and applied.changed:
            self._attribute(entry, applied.mine, state)

    def _fenced(self, result: entries.FenceResult, state: ReplicatedState) -> None:
        if result.void or f"fence:{result.id}" in self._told:
            return
        self._tell(f"fence:{result.id}", "told")
        fence = state.fences.get(result.id)
        request = fence.request if fence is not None else None
        cause = {"cause": request.cause} if request is not None else {}
        self._news("fencing", fencing_values(result, request), id=f"fence:{result.id}", fields=cause)
        situation = self._situation
        if result.confirmed or result.action == "on" or situation is None or situation.dc != self._node:
            return
        self._owed(result.target, result.reason)

    def _owed(self, target: str, reason: str) -> None:
        """Send an alert, once, that `target` still has to be fenced."""
        if self._told.get(f"owed:{target}") == "owed":
            return
        self._tell(f"owed:{target}", "owed")
        desc = f"{target} is not fenced: nothing that it may hold is taken over ({reason or 'the fencing failed'})"
        self._news("fencing-owed", {"node": target, "task": "owed", "desc": desc})

    def _old_fences(self, state: ReplicatedState) -> None:
        """Go through the fencing history after the first synchronization.

        Fencing that happened in this boot while no manager was running is reported. Older entries are only marked as
        reported.
        """
        for fence in state.fences.values():
            result = fence.result
            if result is None or result.void or f"fence:{result.id}" in self._told:
                continue
            if self._last_wall and result.at >= self._last_wall:
                self._fenced(result, state)
            else:
                self._tell(f"fence:{result.id}", "told")

    def _attribute(self, update: entries.AttributeUpdate, mine: bool, state: ReplicatedState) -> None:
        if update.name == optional_parts.ATTRIBUTE:
            self._stand_in_for(update.node, optional_parts.decode(update.value))
        if not update.pattern and not is_private_on(state.cib, update.node, update.name):
            self._attribute_set(update.node, update.name, update.set_type, mine, state)

    def _stand_in_for(self, node: str, disabled: Sequence[str]) -> None:
        """Raise the alerts about a node's disabled parts if that node cannot, because it is a remote node or its alerts
        are disabled.

        The first of the other online nodes does this.
        """
        online = self._situation.online if self._situation is not None else ()
        if next((name for name in online if name != node), None) == self._node and (
            "alerts" in disabled or node not in online
        ):
            for part in disabled:
                fields = {"node": node, "part": part, "error": f"see the log of {node}"}
                self._reported(
                    fx.Report(severity="error", code=optional_parts.REPORT, fields=fields),
                    REPORTS[optional_parts.REPORT],
                )

    def _failed(self, result: entries.ActionResult, mine: bool, state: ReplicatedState) -> None:
        """Send attribute alerts for the fail count and the last failure time, which a failed operation updates."""
        if status.has_failed(result.rc, result.status, result.key):
            for name in ("last-failure", "fail-count"):
                attribute = f"{name}-{result.resource}#{result.operation}_{result.interval_ms}"
                if status.get_attribute(state.cib, result.node, attribute) is not None:
                    self._attribute_set(result.node, attribute, "instance_attributes", mine, state)

    def _attribute_set(self, node: str, name: str, set_type: str, mine: bool, state: ReplicatedState) -> None:
        lanes = self._lanes("attribute", name)
        if not lanes:
            return
        value = status.get_attribute(state.cib, node, name, set_type) or ""
        known = self._attributes.get((node, name))
        self._attributes[(node, name)] = value
        if len(self._attributes) > TOLD_MAX:
            del self._attributes[next(iter(self._attributes))]
        if known == value or not mine:
            return
        values = {"node": node, "attribute_name": name, "attribute_value": value}
        record = state.nodes.get(node)
        if record is not None and record.id:
            values["nodeid"] = str(record.id)
        self._news("attribute", values, lanes=lanes)

    def _situation_changed(self, situation: ev.Situation, state: ReplicatedState) -> None:
        self._situation = situation
        if not situation.synced:
            return
        if self._is_first_sync:
            self._is_first_sync = False
            self._old_fences(state)
        self._quorum(situation)
        if situation.dc != self._node:
            self._leave_to_the_dc()
            return
        for subject in [each for each in self._told if each.startswith("owed:")]:
            target = subject.removeprefix("owed:")
            if state.presence(target) is not Presence.LOST:
                self._tell(subject, "")
                desc = f"{target} is fenced, off by word of a person, or back: what was owed is settled"
                self._news("fencing-owed", {"node": target, "task": "settled", "desc": desc})
        for question, target in self._questions.targets():
            presence = state.presence(target)
            if presence is not Presence.LOST:
                how = "came back" if is_present(presence) else "fenced"
                fields = {"target": target, "boot_id": question.rpartition(":")[2], "how": how}
                report = fx.Report(severity="notice", code="takeover-ended", fields=fields)
                self._reported(report, REPORTS["takeover-ended"])

    def _quorum(self, situation: ev.Situation) -> None:
        if situation.rights.deliberating:
            return
        state = "gained" if situation.rights.quorate else "lost"
        told = self._told.get("quorum")
        if told == state or (told is None and state == "lost"):
            return  # a partition that never had quorum is a cluster that is starting
        self._tell("quorum", state)
        if told is None or situation.dc != self._node:
            return
        why = " ".join(reason for _, reason in situation.rights.why)
        desc = "This partition has quorum" if state == "gained" else f"This partition has no quorum ({why})"
        self._news("quorum", {"node": self._node, "task": state, "desc": desc})

    def _leave_to_the_dc(self) -> None:
        """Forget the cluster-wide subjects and the open questions, because another node is the DC and reports them."""
        for subject in [each for each in self._told if each.startswith(_OF_THE_DC)]:
            self._tell(subject, "")
        for question in self._questions.open_ids():
            self._questions.end(question, ())

    def _reported(self, report: fx.Report, row: AlertRule) -> None:
        """Send the alert for a report, unless the rule suppresses it as a repetition."""
        fields = report.fields
        subject = row.subject_of(fields)
        told = self._told.get(subject, "") if subject else ""
        if subject:
            state = str(self._wall) if row.again_s else row.task
            if row.clears and not told:
                return
            if row.again_s and told.isdecimal() and self._wall - int(told) < row.again_s:
                return
            if not row.again_s and told == state:
                return
            self._tell(subject, "" if row.clears else state)
        values = {"task": row.task, "node": fields.get(row.node, "") or self._node}
        node_id = next((number for number, name in self._nodes.items() if name == values["node"]), 0)
        if node_id:
            values["nodeid"] = str(node_id)
        if row.kind == "takeover":
            self._takeover(report, row, values)
        else:
            self._news(row.kind, values, report=report)

    def _takeover(self, report: fx.Report, row: AlertRule, values: dict[str, str]) -> None:
        """Send the alert about a postponed failover, and open or close the question to the operators."""
        fields = report.fields
        until = fields.get("until", "")
        question = model.TakeoverQuestion(
            target=fields.get("target", ""),
            boot_id=fields.get("boot_id", ""),
            until=int(until) if until.isdecimal() else 0,
            loss=int(fields.get("loss", "0")),
        )
        lanes = self._lanes("takeover", but_who_is_asked=True)
        if row.task == "postponed":
            self._news("takeover", values, report=report, lanes=lanes)
            self._effects += self._questions.ask(question, self._alerts, self._now, self._wall)
        else:
            asked = self._questions.end(question.id, self._alerts)
            self._news("takeover", values, report=report, lanes=[*lanes, *asked])

    def _word(self, word: entries.TakeoverWord, state: ReplicatedState) -> None:
        """Handle an operator's decision on a postponed failover: notify the recipients who were asked, and ask no
        others.
        """
        situation, presence = self._situation, state.presence(word.node)
        if situation is None or situation.dc != self._node or presence is not Presence.LOST:
            return
        fields = {"target": word.node, "boot_id": word.boot_id, "word": word.word, "by": word.user}
        report = fx.Report(severity="notice", code="takeover-decided", fields=fields)
        row = REPORTS["takeover-decided"]
        self._tell(row.subject_of(fields), row.task)
        values = {"task": f"decided-{word.word}", "node": word.node}
        self._takeover(report, row, values)

    def _put_question(self, question: model.TakeoverQuestion, lane: tuple[str, str], before: int) -> None:
        fields = {"target": question.target, "before": str(before) if before else ""}
        event = self._event("takeover", {"task": "question", "node": question.target}, f"{question.id}:{before}")
        event = msgspec.structs.replace(event, question=question, code="takeover-question", fields=fields)
        self._queue.put(event, [lane])
