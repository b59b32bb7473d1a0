"""Plans an action of the web console (standby, move, fence and so on): its predicted effects, and the requests that
execute it.

The *effects* are what the cluster would do because of the action. The user sees them in a preview. They carry an ETag,
which is computed from the changed configuration lines and the resulting cluster actions. Actions that the cluster would
take anyway do not count. If the ETag has changed since the preview, the console action is refused.

The requests go to the manager. A configuration change is sent as one patch. The manager applies it atomically, or
refuses it if the configuration has changed in the meantime.

`effect_text(level, key)` and `say(code)` look up messages for the user in the message tables.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import msgspec
from lxml import etree

from quorate.console.reading.snapshot import parse_cib
from quorate.core.access import changes
from quorate.core.access.visible import RESOURCE_TAGS, hidden_names, mentions_any, resource_ids_in
from quorate.core.scheduler.pipeline import Schedule
from quorate.diagnosis.doctor import DoctorFacts, Finding, RunningClusterFacts, Severity, examine_cluster
from quorate.diagnosis.doctor.move_obstacles import describe_failed_starts, format_loops
from quorate.diagnosis.prediction import (
    CibChanges,
    Event,
    Fate,
    LiveState,
    NodeFails,
    NodeIsConfirmedOff,
    Prediction,
    estimate_outages,
    predict_with_transitions,
)
from quorate.diagnosis.prediction.text import format_primaries
from quorate.diagnosis.prediction.timetable import Timetable
from quorate.diagnosis.prediction.timetable import recorded_durations as durations_in_status
from quorate.model import entries
from quorate.model.cib import Cib, acl, options_at, status
from quorate.model.cib.clearing import clear_history
from quorate.model.dates.zones import LocalTime
from quorate.model.fencing.advice import unfenceable_nodes
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.older_data import older_data_warning
from quorate.model.messages import protocol
from quorate.model.messages.protocol import StatusReply
from quorate.model.node_names import canonical_name
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import in_words
from quorate.tools.commands.constraints import find_moves_of_relatives
from quorate.tools.simulate.summary import SummaryLine, fencing_messages, resource_changes

from ..cluster import CommandRefused
from ..reading.status import digest
from ..reading.texts import effect_text, mask_secrets, message_text, plain_text
from ..values import Answer, Clear, ConfirmOff, ConsoleAction, Effects, Fence, Level, Maintenance, Move, Text
from .trial import ExtraRequest, apply_patch, command_of, difference_between, dry_run_command, patch_log_entry

# Findings that the doctor (the configuration checker) would report for the new configuration but not for the current
# one.


_LEVEL_BY_SEVERITY: Mapping[Severity, Level] = {Severity.ADVICE: "notice", Severity.WARNING: "warning"}


def _new_findings(settings: Settings, reply: StatusReply, current_cib: Cib, changed_cib: Cib, now: int) -> list[Text]:
    existing_findings = [
        (finding.code, finding.problem) for finding in _doctor_findings(settings, reply, current_cib, now)
    ]
    return [
        _text_of_finding(finding)
        for finding in _doctor_findings(settings, reply, changed_cib, now)
        if (finding.code, finding.problem) not in existing_findings
    ]


def _doctor_findings(settings: Settings, reply: StatusReply, cib: Cib, now: int) -> tuple[Finding, ...]:
    return examine_cluster(
        DoctorFacts(
            settings=settings, cib=cib, now=now, running_cluster=RunningClusterFacts(status=reply), is_planned=True
        )
    ).findings


def _text_of_finding(finding: Finding) -> Text:
    return Text(
        text=f"{in_words(finding.problem)}. {in_words(finding.remedy)}".strip(),
        level=_LEVEL_BY_SEVERITY.get(finding.severity, "error"),
        code=f"doctor.{finding.code}",
        localized_text=finding.problem,
        command=finding.remedy_lines[0] if finding.remedy_lines else "",
    )


# The preview of a prediction: the cluster's actions in order, and the downtime of each service. The durations come from
# `diagnosis/prediction/estimates`, or from the simulator.


RecordedDurations = Mapping[tuple[str, ...], int]  # See `analysis/proof/times`.
# These messages say that there is no duration, which is false once an estimate has taken its place.
_NOT_TIMED_CODES = (
    "timing.no-settings",
    "timing.not-idle",
    "timing.already-down",
    "timing.misplaced",
    "timing.differs",
)


class TransitionPrediction(msgspec.Struct, frozen=True, kw_only=True):
    """What the cluster would do, including what it would do anyway."""

    actions: tuple[Text, ...]
    downtime_s: dict[str, float]  # Downtime in seconds, by resource.
    stopped_resources: tuple[str, ...]  # Resources that are stopped and not started again.
    started_resources: tuple[str, ...] = ()  # Resources that are started and were not running anywhere.
    loops: tuple[Text, ...] = ()  # What keeps resources from stopping or starting, although they should.
    warnings: tuple[Text, ...] = ()  # Primaries that are affected, and what could not be predicted.


def preview_event(
    state: LiveState, event: Event, *, recorded_durations: RecordedDurations | None = None
) -> TransitionPrediction:
    """Return what the cluster would do after the event, and how long services would be down.

    With `recorded_durations`, the outages are timed in a simulated cluster, which takes seconds but includes fencing and
    the election of a primary. Otherwise they are the sum of the operations' durations.
    """
    state = _with_known_failures(state, event)
    prediction, transitions = predict_with_transitions(state, event)
    if recorded_durations is not None:
        prediction = _with_simulated_outages(state, event, prediction, recorded_durations)
    services = (*prediction.services, *prediction.pending)
    stuck_names = {name for loop in prediction.loops for name in loop.services}
    verdict = state.status.failover_verdict if state.status is not None else None
    failures = describe_failed_starts(verdict, prediction.failed_starts, state.now) if verdict is not None else []
    actions: dict[str, Text] = {}  # A later transition repeats what is blocked.
    for transition in transitions:
        for text in _actions_of(transition, stuck_names):
            actions.setdefault(_without_reason(text), text)
    lost_node = event.node if isinstance(event, NodeFails) else ""
    downtime_s = _downtimes_s(state, prediction, transitions, lost_node)
    notes = [
        say("timing.estimated") if downtime_s and not isinstance(note, str) and note.code in _NOT_TIMED_CODES else note
        for note in prediction.unknowns
    ]
    return TransitionPrediction(
        actions=tuple(actions.values()),
        downtime_s=downtime_s,
        stopped_resources=tuple(
            service.primitive for service in services if service.fate in (Fate.STOPS, Fate.BLOCKED)
        ),
        started_resources=tuple(service.primitive for service in services if service.fate is Fate.STARTS),
        loops=tuple(message_text(message, "error") for message in format_loops(prediction)),
        warnings=(
            *(message_text(message, "error") for message in failures),
            *(message_text(message, "warning") for message in format_primaries(prediction)),
            *(plain_text(note, "notice") if isinstance(note, str) else message_text(note, "notice") for note in notes),
        ),
    )


def _with_known_failures(state: LiveState, event: Event) -> LiveState:
    """Return the state with the starts that the last check has found to fail. A changed primitive may be repaired."""
    verdict = state.status.failover_verdict if state.status is not None else None
    cibs = (state.cib, event.cib if isinstance(event, CibChanges) else state.cib)

    def is_unchanged(name: str) -> bool:
        elements = (cib.find_id(name) for cib in cibs)
        return len({None if element is None else etree.tostring(element, with_tail=False) for element in elements}) == 1

    starts = frozenset(start for start in (verdict.failing_starts if verdict else ()) if is_unchanged(start[0]))
    return msgspec.structs.replace(state, failing_starts=starts)


def _with_simulated_outages(
    state: LiveState, event: Event, prediction: Prediction, durations: RecordedDurations
) -> Prediction:
    try:  # Only the worker process of this job loads the simulator.
        from quorate.analysis.prediction import EventSimulation
    except (ImportError, PermissionError):  # The console's user may be unable to read the installed files.
        return msgspec.structs.replace(prediction, unknowns=(*prediction.unknowns, say("forms.not-simulated")))
    return EventSimulation(durations).time_outages(state, event, prediction)


def _actions_of(transition: Schedule, stuck_names: Collection[str]) -> list[Text]:
    """Return the actions, without those of the top-level resources that a loop holds up."""
    stuck_ids = {rsc.id for rsc in transition.cluster.all_resources if rsc.top_with_bundle.id in stuck_names}
    down_at = Timetable(transition.graph, durations_in_status(transition.cluster.cib)).first_start_times(
        ("stop", "migrate_to")
    )
    changes = sorted(resource_changes(transition), key=lambda change: down_at.get(change.resource.partition(":")[0], 0))
    return [
        *(message_text(fencing, "warning") for fencing in fencing_messages(transition)),
        *(_text_of_action(change) for change in changes if change.resource not in stuck_ids),
    ]


def _downtimes_s(
    state: LiveState, prediction: Prediction, transitions: Sequence[Schedule], lost_node: str
) -> dict[str, float]:
    """Return the downtime of each service that moves or restarts. One that was lost is down from the start."""
    estimate = estimate_outages(state, prediction, transitions, lost_node)
    return {
        service.primitive: max(0.1, round(service.outage_ms / 1000, 1))
        for service in sorted((*estimate.services, *estimate.pending), key=lambda service: service.primitive)
        if service.outage_ms is not None
    }


def _text_of_action(change: SummaryLine) -> Text:
    reason = mask_secrets(change.reason.strip())
    text = effect_text("notice", f"verb-{change.verb.lower()}", resource=change.resource, details=change.details)
    return msgspec.structs.replace(text, text=f"{text.text} {reason}".strip())


NO_ACTIONS = TransitionPrediction(actions=(), downtime_s={}, stopped_resources=())
# The expiry of a temporary move. It depends on when the move is executed, so the ETag ignores it.
_MOVE_EXPIRY = lazy_pattern(r'\bdate lt "[^"]*"')


class PlanContext(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster state and the user for which an action is planned."""

    full_status: protocol.StatusReply = msgspec.field(name="whole")  # The manager's complete status reply.
    visible_status: protocol.StatusReply = msgspec.field(name="seen")  # The part of it that the user may see.
    user: str
    groups: tuple[str, ...]
    now: LocalTime
    settings: Settings | None = None  # This node's settings, for the doctor. None skips the doctor.
    # If this is not None, outages are timed in a simulated cluster.
    recorded_durations: RecordedDurations | None = None

    @property
    def can_read_all(self) -> bool:
        """Whether the user may read the whole CIB."""
        return self.visible_status is self.full_status

    def live_state(self) -> LiveState:
        """Return the state from which predictions start, with a private copy of the whole CIB."""
        return LiveState(cib=parse_cib(self.full_status), now=self.now, status=self.full_status, settings=self.settings)

    def hidden_names(self) -> frozenset[str]:
        """Return the names of the nodes and resources that the user may not see."""
        if self.can_read_all:
            return frozenset()
        return hidden_names(
            self.full_status, parse_cib(self.visible_status), resource_ids_in(parse_cib(self.full_status))
        )

    def visible_cib(self) -> Cib:
        """Return a private copy of the CIB as the user sees it, with the schema version and all sections so that
        commands can run on it.
        """
        cib = parse_cib(self.visible_status)
        if not self.can_read_all:
            full_cib = parse_cib(self.full_status)
            for name, value in full_cib.root.attrib.items():
                cib.root.set(name, value)
            add_sections(cib.configuration, full_cib.configuration)
        return cib


def add_sections(configuration: etree._Element, template: etree._Element, *, only_empty: bool = False) -> None:
    """Add an empty section to `configuration` for each section of `template` that it lacks.

    With `only_empty`, add only the sections that are also empty in `template`.
    """
    for index, section in enumerate(template.iterchildren(etree.Element)):
        if configuration.find(section.tag) is None and not (only_empty and len(section)):
            configuration.insert(index, etree.Element(section.tag))


class ActionPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The requests that execute an action, and its predicted effects."""

    effects: Effects
    patch: bytes = b""  # The configuration patch, or b"" if there is none.
    extra_requests: tuple[protocol.Request, ...] = ()  # Requests other than the patch.
    command_line: str = ""  # The equivalent command, for the change history.
    confirmation_text: str = ""  # The text that the user must type to confirm the action.


def plan_action(context: PlanContext, action: ConsoleAction) -> ActionPlan:
    """Plan an action. Raises CommandFailed if it cannot be executed."""
    current_cib = context.visible_cib()
    action = _resolve_names(current_cib, action)
    command = command_of(action)
    if command is None:
        return _plan_operator_decision(context, action)
    dry_run = dry_run_command(command, current_cib, context.visible_status, context.now)
    changed_cib = current_cib.copy()
    changed_cib.root.replace(changed_cib.configuration, dry_run.cib.copy().configuration)
    changed_cib.invalidate_caches()
    difference = difference_between(current_cib, changed_cib, context.now, can_read_all=context.can_read_all)
    patch, lines = difference.patch, difference.lines
    command_line = " ".join(command)
    effects = effects_of(
        context,
        patch,
        dry_run.extra_requests,
        lines,
        [plain_text(mask_secrets(text), "warning") for text in dry_run.warnings],
        repr(action),
    )
    return ActionPlan(
        effects=msgspec.structs.replace(effects, leftovers=_leftover_notes(context, action, lines)),
        patch=patch,
        extra_requests=dry_run.extra_requests,
        command_line=command_line,
    )


def _resolve_names(cib: Cib, action: ConsoleAction) -> ConsoleAction:
    """Return the action with its node name spelled as in the CIB. Raises CommandRefused if the node or resource does
    not exist.
    """
    node, resource = getattr(action, "node", ""), getattr(action, "resource", "")
    if node:
        # A remote node may have only a node_state element.
        node_elements = (
            *cib.configuration.iterfind("nodes/node"),
            *cib.status.iterfind("node_state"),
        )
        names = [entry.get("uname") or "" for entry in node_elements]
        cib_name = canonical_name(node, names)
        if cib_name not in names:
            raise CommandRefused(ExitCode.NOSUCH, say("reasons.no-node", node=node))
        action = msgspec.structs.replace(action, node=cib_name)
    element = cib.find_id(resource) if resource else None
    if resource and (element is None or element.tag not in RESOURCE_TAGS):
        raise CommandRefused(ExitCode.NOSUCH, say("reasons.no-resource", resource=resource))
    return action


def effects_of(
    context: PlanContext,
    patch: bytes,
    extra_requests: Sequence[ExtraRequest],
    diff_lines: Sequence[str],
    findings: Sequence[Text],
    etag_subject: str,
) -> Effects:
    """Return the effects of a configuration change. Raises CommandFailed if the user may not make it."""
    full_cib = parse_cib(context.full_status)
    _check_change(context, full_cib, patch, extra_requests)
    if patch:
        unchanged_cib = full_cib.copy()
        apply_patch(full_cib, patch, context.now)
        if context.settings is not None and context.can_read_all:
            findings = [
                *findings,
                *_new_findings(context.settings, context.full_status, unchanged_cib, full_cib, context.now),
            ]
    for request in extra_requests:
        if isinstance(request, protocol.AttributeSet):
            status.set_attribute(full_cib, request.node or context.full_status.node, request.name, request.value)
        else:
            clear_history(full_cib, changes.history_cleared_entry(request))
    preview = preview_event(
        context.live_state(), CibChanges(cib=full_cib), recorded_durations=context.recorded_durations
    )
    return _visible_effects(context, preview, diff_lines, findings, etag_subject)


def _check_change(context: PlanContext, full_cib: Cib, patch: bytes, extra_requests: Sequence[ExtraRequest]) -> None:
    """Raise CommandRefused if the manager would refuse the change.

    The checks are the manager's own functions, so a dry run is refused just like the real request.
    """
    user, groups, now = context.user, context.groups, context.now
    refusal: changes.ChangeRefusal | entries.Change | None = None
    if patch:
        request = protocol.CibChange(serial=0, request="", kind="patch", xml=patch)
        refusal = changes.request_refusal(full_cib, request, user, groups, now) or changes.prepare_for_log(
            full_cib, patch_log_entry(patch, now, user, groups)
        )
    for extra_request in extra_requests:
        if isinstance(refusal, changes.ChangeRefusal):
            break
        if isinstance(extra_request, protocol.ClearHistory):
            refusal = changes.cleanup_refusal(full_cib, changes.history_cleared_entry(extra_request), user, groups, now)
        elif acl.is_restricted(full_cib, user, now):
            refusal = changes.ChangeRefusal(ExitCode.INSUFFICIENT_PRIV, say("refusals.restricted", user=user))
    if isinstance(refusal, changes.ChangeRefusal) and refusal.rc:
        raise CommandRefused(refusal.rc, refusal.message)


def _visible_effects(
    context: PlanContext,
    prediction: TransitionPrediction,
    diff_lines: Sequence[str],
    findings: Sequence[Text],
    etag_subject: str,
    rebooting_node: str = "",
) -> Effects:
    """Return the effects as shown to the user, without anything that ACLs hide from them.

    `etag_subject` identifies the action in the ETag. `rebooting_node` is a node that will come back by itself.
    """
    hidden_names = context.hidden_names()
    actions = tuple(redacted for text in prediction.actions if (redacted := _redact(text, hidden_names)) is not None)
    downtime_s = {
        name: seconds for name, seconds in prediction.downtime_s.items() if not mentions_any(name, hidden_names)
    }
    stopped = tuple(name for name in prediction.stopped_resources if not mentions_any(name, hidden_names))
    started = tuple(  # a clone is named once, without instance numbers
        dict.fromkeys(
            name.partition(":")[0] for name in prediction.started_resources if not mentions_any(name, hidden_names)
        )
    )
    loops = [text for text in prediction.loops if not mentions_any(text.text, hidden_names)]
    findings = [
        *findings,
        *loops[1:],
        *(text for text in prediction.warnings if not mentions_any(text.text, hidden_names)),
    ]
    return Effects(
        etag=digest(
            (etag_subject, _additional_actions(context, actions), [_MOVE_EXPIRY.sub("", line) for line in diff_lines])
        ),
        text=loops[0]
        if loops
        else _effects_summary(
            actions, downtime_s, stopped, started, sees_all=not hidden_names, rebooting_node=rebooting_node
        ),
        actions=actions,
        difference=tuple(diff_lines),
        stopped_s=downtime_s,
        findings=(*findings, effect_text("notice", "unseen")) if hidden_names else tuple(findings),
    )


def _additional_actions(context: PlanContext, actions: Sequence[Text]) -> list[str]:
    """Return the cluster actions that only the planned change causes.

    Their reasons are omitted, because a reason may contain a fail count, which would make the ETag unstable.
    """
    if not actions:
        return []
    state = context.live_state()
    baseline = {_without_reason(text) for text in preview_event(state, CibChanges(cib=state.cib)).actions}
    return [action for text in actions if (action := _without_reason(text)) not in baseline]


def _without_reason(text: Text) -> str:
    return in_words(text.localized_text) if text.localized_text is not None else text.text


def _redact(text: Text, hidden_names: frozenset[str]) -> Text | None:
    """Redact the text of a cluster action for a user with ACL restrictions.

    If only its reason names something hidden, drop the reason. If the action names something hidden, return None."""
    if not mentions_any(text.text, hidden_names):
        return text
    action = _without_reason(text)
    return None if mentions_any(action, hidden_names) else msgspec.structs.replace(text, text=action)


def _effects_summary(
    actions: Sequence[Text],
    downtime_s: dict[str, float],
    stopped_resources: tuple[str, ...],
    started_resources: tuple[str, ...],
    *,
    sees_all: bool,
    rebooting_node: str,
) -> Text:
    if stopped_resources and rebooting_node:
        return effect_text("error", "stops-until-back", names=stopped_resources, node=rebooting_node)
    if stopped_resources:
        return effect_text("error", "stops", names=stopped_resources)
    if downtime_s:
        # these services are down for a while
        return effect_text("warning", "away", names=tuple(downtime_s), longest_ms=int(max(downtime_s.values()) * 1000))
    if started_resources:
        return effect_text("notice", "starts", names=started_resources)
    if not sees_all:  # "seen": the summary covers only what ACLs let the user see
        return effect_text("notice", "some-seen", count=len(actions)) if actions else effect_text("notice", "none-seen")
    return effect_text("notice", "some", count=len(actions)) if actions else effect_text("ok", "none")


def _leftover_notes(context: PlanContext, action: ConsoleAction, diff_lines: Sequence[str]) -> tuple[Text, ...]:
    """Return notes on what remains after the action: the constraints of moves, or cluster-wide maintenance mode."""
    if isinstance(action, Maintenance) and not action.on and (action.resource or action.node):
        is_cluster_in_maintenance = options_at(parse_cib(context.full_status), context.now).maintenance_mode
        return (
            (effect_text("warning", "stays-maintained", command="crm maintenance off"),)
            if is_cluster_in_maintenance
            else ()
        )
    if isinstance(action, Clear):
        return tuple(
            effect_text("warning", "left", name=name, command=f"crm resource clear {owner}")
            for name, owner in find_moves_of_relatives(context.visible_cib(), action.resource, context.now).items()
        )
    if not isinstance(action, Move):
        return ()
    constraint_ids = [line.split()[2] for line in diff_lines if line.startswith("+ location cli-")]
    command = f"crm resource clear {action.resource}"
    if action.minutes:
        return tuple(
            effect_text("notice", "left-for-a-while", name=name, minutes=action.minutes, command=command)
            for name in constraint_ids
        )
    return tuple(effect_text("warning", "left", name=name, command=command) for name in constraint_ids)


def _plan_operator_decision(context: PlanContext, action: ConsoleAction) -> ActionPlan:
    """Plan a fencing request, a fencing confirmation or an answer to a question.

    The effects come from simulating the cluster's state after the decision.
    """
    if acl.is_restricted(parse_cib(context.full_status), context.user, context.now):
        raise CommandRefused(ExitCode.INSUFFICIENT_PRIV, say("refusals.restricted", user=context.user))
    match action:
        case Fence(node=node, action=fence_action):
            request = protocol.FenceNodeRequest(serial=0, request="", target=node, action=fence_action)
            return ActionPlan(
                effects=_fencing_effects(context, node, fence_action), extra_requests=(request,), confirmation_text=node
            )
        case ConfirmOff(node=node):
            return _plan_confirm_off(context, node)
        case Answer():
            return _plan_answer(context, action)
    raise AssertionError(action)


def _fencing_effects(context: PlanContext, node: str, action: str) -> Effects:
    """Return the effects of fencing a node.

    The prediction allows for the remaining nodes losing quorum, and for a rebooted node taking its services back. If
    the node cannot be fenced, the effects contain no actions, only the reason.
    """
    cib = parse_cib(context.full_status)
    options = options_at(cib, context.now)
    has_watchdogs = any(
        entry.promise.resets_when_idle
        or (entry.promise.has_watchdog and options.have_watchdog and options.stonith_enabled)
        for entry in context.full_status.promises
        if entry.node == node
    )
    unfenceable = unfenceable_nodes(cib, context.now, has_watchdogs=has_watchdogs)
    reason = next((candidate.reason for candidate in unfenceable if candidate.node == node), None)
    if reason is None and not has_watchdogs and not read_devices(cib):
        reason = say("effects.no-device")
    if reason is not None:
        return _visible_effects(
            context,
            NO_ACTIONS,
            (),
            (effect_text("error", "cannot-fence", node=node, why=reason),),
            f"fence {action} {node}",
        )
    return _node_event_effects(
        context, NodeFails(node=node), node, f"fence {action}", rebooting_node=node if action == "reboot" else ""
    )


def _plan_confirm_off(context: PlanContext, node: str) -> ActionPlan:
    request = protocol.ConfirmFencingRequest(serial=0, request="", target=node)
    effects = _node_event_effects(context, NodeIsConfirmedOff(node=node), node, "off")
    if (warning := older_data_warning(context.full_status, node)) is not None:
        effects = msgspec.structs.replace(effects, findings=(message_text(warning, "warning"), *effects.findings))
    return ActionPlan(effects=effects, extra_requests=(request,), confirmation_text=node)


def _plan_answer(context: PlanContext, action: Answer) -> ActionPlan:
    """Plan an operator's answer to the cluster's question of what to do about a lost node.

    The answer is "now" to fail over at once, "no" to forbid the failover, or "off" to confirm that the node is off.
    """
    question = next(
        (candidate for candidate in context.full_status.pending_decisions if candidate.id == action.question), None
    )
    if question is None:
        raise CommandRefused(ExitCode.NOSUCH, say("reasons.no-question", question=action.question))
    if action.word not in question.choices:
        raise CommandRefused(
            ExitCode.USAGE, say("reasons.no-answer-to-this", word=action.word, words=tuple(question.choices))
        )
    node = question.node
    if action.word == "off":
        return _plan_confirm_off(context, node)
    request = protocol.FailoverDecisionRequest(
        serial=0,
        request="",
        node=node,
        decision=action.word,
        boot_id=question.boot_id,
        loss_number=question.loss_number,
    )
    return ActionPlan(
        effects=_node_event_effects(
            context, NodeIsConfirmedOff(node=node) if action.word == "now" else None, node, action.word
        ),
        extra_requests=(request,),
    )


def _node_event_effects(
    context: PlanContext, event: Event | None, node: str, etag_subject: str, rebooting_node: str = ""
) -> Effects:
    """Return the effects of a node event, such as a failure, or of none. `rebooting_node` is set if the node will come
    back by itself.
    """
    state = context.live_state()
    preview = preview_event(state, event or CibChanges(cib=state.cib), recorded_durations=context.recorded_durations)
    return _visible_effects(context, preview, (), (), f"{etag_subject} {node}", rebooting_node)
