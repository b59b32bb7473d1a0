"""Planning of a console action: its predicted effects, and the requests to the manager that execute it.

A configuration change is sent as one patch against the current configuration. The manager applies it atomically, or
refuses it if the configuration has changed in the meantime.

The ETag of the effects is computed from the changed lines and from what the cluster would do because of the action, so
an action whose effects have changed since the preview is refused too. What the cluster would do anyway is not part of
the ETag.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import msgspec
from lxml import etree

from quorate.core.access import changes
from quorate.core.access.visible import RESOURCES, hidden_names, names_any, resources_of
from quorate.core.doctor import Facts, Finding, Running, Severity, examine
from quorate.core.doctor.departure import quorum_without
from quorate.core.replication.stored import carry_out
from quorate.core.scheduler import schedule
from quorate.model import entries
from quorate.model.cib import Cib, acl, options_at, status
from quorate.model.cib.clearing import clear_history
from quorate.model.cib.holdings import held
from quorate.model.fencing.advice import unfenceable_nodes
from quorate.model.fencing.devices import read_devices
from quorate.model.messages import protocol
from quorate.model.messages.protocol import StatusReply
from quorate.model.node_names import as_known
from quorate.model.patterns import lazy_pattern
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.words import in_words
from quorate.model.zones import LocalTime
from quorate.tools.failure import CommandFailed
from quorate.tools.simulate.injection import inject
from quorate.tools.simulate.summary import SummaryLine, node_changes, resource_changes
from quorate.tools.simulate.timetable import Timetable

from ..cluster import CommandRefused
from ..reading.look import document
from ..reading.status import digest
from ..reading.texts import effect, masked, of_sentence, plain
from ..values import Act, Answer, ConfirmOff, Effects, Fence, Level, Maintenance, Move, Text
from .trial import Beside, change_of, cleared, command_of, difference_between, tried

# Findings that the doctor (the configuration checker) would report for the new configuration but not for the current
# one.


_LEVELS: Mapping[Severity, Level] = {Severity.ADVICE: "notice", Severity.WARNING: "warning"}


def _new_findings(settings: Settings, reply: StatusReply, before: Cib, after: Cib, now: int) -> list[Text]:
    known = [(each.code, each.what) for each in _found(settings, reply, before, now)]
    return [
        _text_of_finding(each) for each in _found(settings, reply, after, now) if (each.code, each.what) not in known
    ]


def _found(settings: Settings, reply: StatusReply, cib: Cib, now: int) -> tuple[Finding, ...]:
    return examine(Facts(settings=settings, cib=cib, now=now, running=Running(status=reply), is_planned=True)).findings


def _text_of_finding(finding: Finding) -> Text:
    return Text(
        text=f"{in_words(finding.what)}. {in_words(finding.remedy)}".strip(),
        level=_LEVELS.get(finding.severity, "error"),
        code=f"doctor.{finding.code}",
        said=finding.what,
        command=finding.lines[0] if finding.lines else "",
    )


# Prediction of what the cluster would do with a CIB: its actions in order, and the downtime of each service. The
# durations come from `tools/simulate/timetable`.


_ENDS, _BEGINS = ("stop", "migrate_to"), ("start", "migrate_from")


class Foreseen(msgspec.Struct, frozen=True, kw_only=True):
    """What the scheduler would do with a CIB."""

    actions: tuple[Text, ...]
    away_s: dict[str, float]  # Downtime in seconds, by resource.
    stopped: tuple[str, ...]  # Resources that are stopped and not started again.
    started: tuple[str, ...] = ()  # Resources that are started and were not running anywhere.


def foreseen(root: etree._Element, now: LocalTime, ended_at_once: Collection[str] = ()) -> Foreseen:
    """Return what the scheduler would do with a CIB, and how long services would be down.

    `lost_with_node` names the resources that go down with their node before anything else happens. The transition has
    no stop action for them, so they count as stopped unless it starts them elsewhere.
    """
    done = schedule(root, now)
    ws = done.working_set
    assert ws is not None
    times = Timetable(done.graph, ws)
    began, ended = times.first_beginnings(_ENDS), times.last_ends(_BEGINS)
    # A short outage of a fence device affects no user.
    devices = {rsc.id for rsc in ws.all_resources if rsc.is_fencing_device}
    changes = sorted(resource_changes(ws), key=lambda change: began.get(change.resource.partition(":")[0], 0))
    for change in changes:  # These go down at once, without a stop action.
        if change.resource in ended and (change.resource in ended_at_once or change.verb in ("Move", "Recover")):
            began[change.resource] = 0
    stopped = [each.resource for each in changes if each.verb == "Stop"]
    stopped += [name for name in ended_at_once if name not in ended and name not in stopped]
    fencings = node_changes(ws)
    return Foreseen(
        actions=(*(of_sentence(each, "warning") for each in fencings), *map(_text_of_action, changes)),
        away_s={
            name: round((ended[name] - at) / 1000, 1)
            for name, at in sorted(began.items())
            if name in ended.keys() - devices
        },
        stopped=tuple(name for name in stopped if name not in devices),
        started=tuple(
            each.resource
            for each in changes
            if each.verb == "Start" and each.resource in ended.keys() - devices - began.keys()
        ),
    )


def _text_of_action(change: SummaryLine) -> Text:
    reason = masked(change.reason.strip())
    text = effect("notice", f"verb-{change.verb.lower()}", resource=change.resource, details=change.details)
    return msgspec.structs.replace(text, text=f"{text.text} {reason}".strip())


NOTHING = Foreseen(actions=(), away_s={}, stopped=())
# The expiry of a temporary move. It depends on when the move is executed, so the ETag ignores it.
_END = lazy_pattern(r'\bdate lt "[^"]*"')


class Setting(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster state and the user for which an action is planned."""

    whole: protocol.StatusReply  # The manager's complete status reply.
    seen: protocol.StatusReply  # The part of it that the user may see.
    user: str
    groups: tuple[str, ...]
    now: LocalTime
    settings: Settings | None = None  # This node's settings, for the doctor. None skips the doctor.

    @property
    def is_whole(self) -> bool:
        """Whether the user may read the whole CIB."""
        return self.seen is self.whole

    def hidden(self) -> frozenset[str]:
        """Return the names of the nodes and resources that the user may not see."""
        if self.is_whole:
            return frozenset()
        return hidden_names(self.whole, document(self.seen), resources_of(document(self.whole)))

    def present(self) -> Cib:
        """Return a private copy of the CIB as the user sees it, with the schema version and all sections so that
        commands can run on it.
        """
        found = document(self.seen)
        if not self.is_whole:
            whole = document(self.whole)
            for name, value in whole.root.attrib.items():
                found.root.set(name, value)
            add_sections(found.configuration, whole.configuration)
        return found


def add_sections(configuration: etree._Element, like: etree._Element, *, only_empty: bool = False) -> None:
    """Add an empty section to `configuration` for each section of `template` that it lacks.

    With `only_empty`, add only the sections that are also empty in `template`.
    """
    for place, section in enumerate(like.iterchildren(etree.Element)):
        if configuration.find(section.tag) is None and not (only_empty and len(section)):
            configuration.insert(place, etree.Element(section.tag))


class ActPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The requests that execute an action, and its predicted effects."""

    effects: Effects
    patch: bytes = b""  # The configuration patch, or b"" if there is none.
    beside: tuple[protocol.Request, ...] = ()  # Requests other than the patch.
    words: str = ""  # The equivalent command, for the change history.
    confirm: str = ""  # The text that the user must type to confirm the action.


def plan(setting: Setting, act: Act) -> ActPlan:
    """Plan an action. Raises CommandFailed if it cannot be executed."""
    present = setting.present()
    act = _known(present, act)
    command = command_of(act)
    if command is None:
        return _of_word(setting, act)
    done = tried(command, present, setting.seen, setting.now)
    target = present.copy()
    target.root.replace(target.configuration, done.cib.copy().configuration)
    target.touch()
    found = difference_between(present, target, setting.now, is_whole=setting.is_whole)
    patch, lines = found.patch, found.lines
    words = " ".join(command)
    effects = effects_of(
        setting, patch, done.beside, lines, [plain(masked(text), "warning") for text in done.warnings], repr(act)
    )
    return ActPlan(
        effects=msgspec.structs.replace(effects, leaves=_left(setting, act, lines)),
        patch=patch,
        beside=done.beside,
        words=words,
    )


def _known(cib: Cib, act: Act) -> Act:
    """Return the action with its node name spelled as in the CIB. Raises CommandRefused if the node or resource does
    not exist.
    """
    node, resource = getattr(act, "node", ""), getattr(act, "resource", "")
    if node:
        known = (
            *cib.configuration.iterfind("nodes/node"),
            *cib.status.iterfind("node_state"),
        )  # A remote node may have only a node_state element.
        names = [each.get("uname") or "" for each in known]
        spelt = as_known(node, names)
        if spelt not in names:
            raise CommandRefused(ExitCode.NOSUCH, say("reasons.no-node", node=node))
        act = msgspec.structs.replace(act, node=spelt)
    found = cib.find_id(resource) if resource else None
    if resource and (found is None or found.tag not in RESOURCES):
        raise CommandRefused(ExitCode.NOSUCH, say("reasons.no-resource", resource=resource))
    return act


def effects_of(
    setting: Setting,
    patch: bytes,
    beside: Sequence[Beside],
    lines: Sequence[str],
    findings: Sequence[Text],
    subject: str,
) -> Effects:
    """Return the effects of a configuration change. Raises CommandFailed if the user may not make it."""
    whole = document(setting.whole)
    _judge(setting, whole, patch, beside)
    if patch:
        before = whole.copy()
        if refused := carry_out(whole, change_of(patch, setting.now), is_new=True):
            raise CommandFailed(ExitCode.CONFIG, refused)
        if setting.settings is not None and setting.is_whole:
            findings = [*findings, *_new_findings(setting.settings, setting.whole, before, whole, setting.now)]
    for request in beside:
        if isinstance(request, protocol.AttributeSet):
            status.set_attribute(whole, request.node or setting.whole.node, request.name, request.value)
        else:
            clear_history(whole, cleared(request))
    return _shown(setting, foreseen(whole.root, setting.now), lines, findings, subject)


def _judge(setting: Setting, whole: Cib, patch: bytes, beside: Sequence[Beside]) -> None:
    """Raise CommandRefused if the manager would refuse the change.

    The checks are the manager's own functions, so a dry run is refused just like the real request.
    """
    user, groups, now = setting.user, setting.groups, setting.now
    refused: changes.ChangeRefusal | entries.Change | None = None
    if patch:
        request = protocol.CibChange(serial=0, request="", kind="patch", xml=patch)
        refused = changes.refusal(whole, request, user, groups, now) or changes.settled(
            whole, change_of(patch, now, user, groups)
        )
    for each in beside:
        if isinstance(refused, changes.ChangeRefusal):
            break
        if isinstance(each, protocol.ClearHistory):
            refused = changes.clearing_refused(whole, cleared(each), user, groups, now)
        elif acl.is_restricted(whole, user, now):
            refused = changes.ChangeRefusal(ExitCode.INSUFFICIENT_PRIV, say("refusals.restricted", user=user))
    if isinstance(refused, changes.ChangeRefusal) and refused.rc:
        raise CommandRefused(refused.rc, refused.message)


def _shown(
    setting: Setting, found: Foreseen, lines: Sequence[str], findings: Sequence[Text], subject: str, back: str = ""
) -> Effects:
    """Return the effects as shown to the user, without anything that ACLs hide from them.

    `subject` identifies the action in the ETag. `rebooting_node` is a node that will come back by itself.
    """
    hidden = setting.hidden()
    actions = tuple(shown for text in found.actions if (shown := _without(text, hidden)) is not None)
    away = {name: seconds for name, seconds in found.away_s.items() if not names_any(name, hidden)}
    stopped = tuple(name for name in found.stopped if not names_any(name, hidden))
    started = tuple(dict.fromkeys(name.partition(":")[0] for name in found.started if not names_any(name, hidden)))
    return Effects(
        etag=digest((subject, _because_of_it(setting, actions), [_END.sub("", line) for line in lines])),
        text=_summary(actions, away, stopped, started, sees_all=not hidden, back=back),
        actions=actions,
        difference=tuple(lines),
        stopped_s=away,
        findings=(*findings, effect("notice", "unseen")) if hidden else tuple(findings),
    )


def _because_of_it(setting: Setting, actions: Sequence[Text]) -> list[str]:
    """Return the actions that the cluster would not take anyway. Their reasons are omitted, because they may contain
    fail counts.
    """
    if not actions:
        return []
    anyway = {_bare(text) for text in foreseen(document(setting.whole).root, setting.now).actions}
    return [found for text in actions if (found := _bare(text)) not in anyway]


def _bare(text: Text) -> str:
    return in_words(text.said) if text.said is not None else text.text


def _without(text: Text, hidden: frozenset[str]) -> Text | None:
    """Remove the reason from an action's text if it names something hidden. Return None if the action itself does."""
    if not names_any(text.text, hidden):
        return text
    action = _bare(text)
    return None if names_any(action, hidden) else msgspec.structs.replace(text, text=action)


def _summary(
    actions: Sequence[Text],
    away: dict[str, float],
    stopped: tuple[str, ...],
    started: tuple[str, ...],
    *,
    sees_all: bool,
    back: str,
) -> Text:
    if stopped and back:
        return effect("error", "stops-until-back", names=stopped, node=back)
    if stopped:
        return effect("error", "stops", names=stopped)
    if away:
        return effect("warning", "away", names=tuple(away), longest_ms=int(max(away.values()) * 1000))
    if started:
        return effect("notice", "starts", names=started)
    if not sees_all:
        return effect("notice", "some-seen", count=len(actions)) if actions else effect("notice", "none-seen")
    return effect("notice", "some", count=len(actions)) if actions else effect("ok", "none")


def _left(setting: Setting, act: Act, lines: Sequence[str]) -> tuple[Text, ...]:
    """Return notes on what remains after the action: the constraints of a move, or cluster-wide maintenance mode."""
    if isinstance(act, Maintenance) and not act.on and (act.resource or act.node):
        is_above = options_at(document(setting.whole), setting.now).maintenance_mode
        return (effect("warning", "stays-maintained", command="crm maintenance off"),) if is_above else ()
    if not isinstance(act, Move):
        return ()
    made = [line.split()[2] for line in lines if line.startswith("+ location cli-")]
    command = f"crm resource clear {act.resource}"
    if act.minutes:
        return tuple(
            effect("notice", "left-for-a-while", name=name, minutes=act.minutes, command=command) for name in made
        )
    return tuple(effect("warning", "left", name=name, command=command) for name in made)


def _of_word(setting: Setting, act: Act) -> ActPlan:
    """Plan a fencing request, a fencing confirmation or an answer to a question, by simulating the cluster's state
    afterwards.
    """
    if acl.is_restricted(document(setting.whole), setting.user, setting.now):
        raise CommandRefused(ExitCode.INSUFFICIENT_PRIV, say("refusals.restricted", user=setting.user))
    match act:
        case Fence(node=node, action=action):
            asked = protocol.FenceAsked(serial=0, request="", target=node, action=action)
            return ActPlan(effects=_of_fencing(setting, node, action), beside=(asked,), confirm=node)
        case ConfirmOff(node=node):
            return _of_off(setting, node)
        case Answer():
            return _of_answer(setting, act)
    raise AssertionError(act)


def _of_fencing(setting: Setting, node: str, action: str) -> Effects:
    """Return the effects of fencing a node.

    The remaining nodes may lose quorum, and a node that reboots takes its services back. Without a fence device nothing
    happens.
    """
    cib = document(setting.whole)
    has_watchdogs = any(entry.node == node and entry.promise.resets_when_idle for entry in setting.whole.promises)
    unfenceable = unfenceable_nodes(cib, setting.now, has_watchdogs=has_watchdogs)
    why = next((each.why for each in unfenceable if each.node == node), None)
    if why is None and not has_watchdogs and not read_devices(cib):
        why = say("effects.no-device")
    if why is not None:
        return _shown(
            setting, NOTHING, (), (effect("error", "cannot-fence", node=node, why=why),), f"fence {action} {node}"
        )
    return _after(setting, "node-fail", node, f"fence {action}", back=node if action == "reboot" else "")


def _of_off(setting: Setting, node: str) -> ActPlan:
    asked = protocol.FenceConfirmed(serial=0, request="", target=node)
    return ActPlan(effects=_after(setting, "node-down", node, "off"), beside=(asked,), confirm=node)


def _of_answer(setting: Setting, act: Answer) -> ActPlan:
    question = next((each for each in setting.whole.questions if each.id == act.question), None)
    if question is None:
        raise CommandRefused(ExitCode.NOSUCH, say("reasons.no-question", question=act.question))
    if act.word not in question.words:
        raise CommandRefused(
            ExitCode.USAGE, say("reasons.no-answer-to-this", word=act.word, words=tuple(question.words))
        )
    node = question.node
    if act.word == "off":
        return _of_off(setting, node)
    word = protocol.TakeoverAsked(
        serial=0, request="", node=node, word=act.word, boot_id=question.boot_id, loss=question.loss
    )
    return ActPlan(effects=_after(setting, "node-down" if act.word == "now" else "", node, act.word), beside=(word,))


def _after(setting: Setting, event: str, node: str, subject: str, back: str = "") -> Effects:
    """Return the effects of a node event, such as a failure. `rebooting_node` is set if the node will come back by
    itself.
    """
    whole, status = document(setting.whole), setting.whole
    ended = held(whole, node) if event == "node-fail" else ()
    if event:
        inject([(event, node)], whole.root, setting.now)
    if event == "node-fail" and status.quorate and any(each.manager and each.name == node for each in status.nodes):
        is_quorate, _ = quorum_without(whole, status, setting.settings, [node], setting.now)
        whole.root.set("have-quorum", "1" if is_quorate else "0")
    return _shown(setting, foreseen(whole.root, setting.now, ended), (), (), f"{subject} {node}", back)
