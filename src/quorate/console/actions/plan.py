"""An act worked out: its effects, and the requests that bring them about.

Decided here: a change of the configuration is one patch for the present one, which the manager takes as a whole or refuses when it is
overtaken. The ETag is made of the changed lines and of what the cluster does because of the act: one whose effects have become others is
refused, too. What the cluster does anyway does not count.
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

# What the doctor would find with another configuration, and does not find with the present one.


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


# What the cluster would do with a document: its actions in their order, and how long each service would be away.
# The times are those of `tools/simulate/timetable`.


_ENDS, _BEGINS = ("stop", "migrate_to"), ("start", "migrate_from")


class Foreseen(msgspec.Struct, frozen=True, kw_only=True):
    actions: tuple[Text, ...]
    away_s: dict[str, float]
    stopped: tuple[str, ...]  # and not started again
    started: tuple[str, ...] = ()  # that ran nowhere


def foreseen(root: etree._Element, now: LocalTime, ended_at_once: Collection[str] = ()) -> Foreseen:
    """What the scheduler would do with a CIB, and how long services would be away. `ended_at_once`: resources that end with their node
    before anything else is done. No plan stops them: they are stopped where none starts them elsewhere."""
    done = schedule(root, now)
    ws = done.working_set
    assert ws is not None
    times = Timetable(done.graph, ws)
    began, ended = times.first_beginnings(_ENDS), times.last_ends(_BEGINS)
    devices = {rsc.id for rsc in ws.all_resources if rsc.is_fencing_device}  # nobody misses them for a moment
    changes = sorted(resource_changes(ws), key=lambda change: began.get(change.resource.partition(":")[0], 0))
    for change in changes:  # no agent stops these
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
_END = lazy_pattern(r'\bdate lt "[^"]*"')  # of a move for some time, which counts from the moment in which it is done


class Setting(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster and the visitor for which an act is worked out. `whole`: the manager's reply; `seen`: what the visitor sees of it.
    `settings`: of this node, for the doctor; None: it is not asked."""

    whole: protocol.StatusReply
    seen: protocol.StatusReply
    user: str
    groups: tuple[str, ...]
    now: LocalTime
    settings: Settings | None = None

    @property
    def is_whole(self) -> bool:
        """Whether the visitor may read everything."""
        return self.seen is self.whole

    def hidden(self) -> frozenset[str]:
        """Names of nodes and resources that the visitor may not see."""
        if self.is_whole:
            return frozenset()
        return hidden_names(self.whole, document(self.seen), resources_of(document(self.whole)))

    def present(self) -> Cib:
        """One's own copy of what the visitor sees. It has the schema and all sections, so that commands can be tried on it."""
        found = document(self.seen)
        if not self.is_whole:
            whole = document(self.whole)
            for name, value in whole.root.attrib.items():
                found.root.set(name, value)
            add_sections(found.configuration, whole.configuration)
        return found


def add_sections(configuration: etree._Element, like: etree._Element, *, only_empty: bool = False) -> None:
    """Add the sections of `like` that `configuration` does not have, without content. `only_empty`: where `like` has no content either."""
    for place, section in enumerate(like.iterchildren(etree.Element)):
        if configuration.find(section.tag) is None and not (only_empty and len(section)):
            configuration.insert(place, etree.Element(section.tag))


class ActPlan(msgspec.Struct, frozen=True, kw_only=True):
    """What is sent for an act, and its effects. `patch`: of the configuration, b"" for none. `beside`: what else is asked. `words`: of the
    command, for the history. `confirm`: what a person has to type for it."""

    effects: Effects
    patch: bytes = b""
    beside: tuple[protocol.Request, ...] = ()
    words: str = ""
    confirm: str = ""


def plan(setting: Setting, act: Act) -> ActPlan:
    """CommandFailed when it cannot be done."""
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
    """The same with its node as the cluster spells it. Refused if there is no such node or resource."""
    node, resource = getattr(act, "node", ""), getattr(act, "resource", "")
    if node:
        known = (
            *cib.configuration.iterfind("nodes/node"),
            *cib.status.iterfind("node_state"),
        )  # remote nodes may have the second only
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
    """The effects of a change of the configuration. CommandFailed when the visitor may not make it."""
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
    """Raise CommandRefused if the manager would refuse the change. The manager's own functions judge it, so a dry run says no as well."""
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
    """The effects as the visitor is shown them. A restricted visitor is told nothing of what he may not see."""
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
    """What the cluster would not do without the act. A reason may count failures, so it is left out."""
    if not actions:
        return []
    anyway = {_bare(text) for text in foreseen(document(setting.whole).root, setting.now).actions}
    return [found for text in actions if (found := _bare(text)) not in anyway]


def _bare(text: Text) -> str:
    return in_words(text.said) if text.said is not None else text.text


def _without(text: Text, hidden: frozenset[str]) -> Text | None:
    """A reason that names something hidden is left out, and so is an action that does."""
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
    """Answers, fencing and confirmations: the cluster is looked at as it will be then."""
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
    """The effects of fencing a node. Those who are left may have no quorum, and a node that boots again takes its services back. Without a
    device nothing is done."""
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
    """The effects of an event of a node, such as its failure. `back`: the node returns by itself."""
    whole, status = document(setting.whole), setting.whole
    ended = held(whole, node) if event == "node-fail" else ()
    if event:
        inject([(event, node)], whole.root, setting.now)
    if event == "node-fail" and status.quorate and any(each.manager and each.name == node for each in status.nodes):
        is_quorate, _ = quorum_without(whole, status, setting.settings, [node], setting.now)
        whole.root.set("have-quorum", "1" if is_quorate else "0")
    return _shown(setting, foreseen(whole.root, setting.now, ended), (), (), f"{subject} {node}", back)
