"""Alerts: what the `alerts` section of a CIB asks for, the events that are told, and what is kept of them on disk.

Decided here: how an alert with its recipients, attributes and filters is read (attributes of a recipient override those of
its alert; sets may have rules with dates), which kinds of events there are and which filter lets them through, and the
records of the journal. Not decided here: when something is an event (`core/alerts`) and how an agent is run
(`host/alerts`).

Beside Pacemaker's kinds (node, fencing, resource, attribute) there are kinds of this project's own. They pass with the
class named in `CLASSES`, unless the meta attribute `quorate-kinds` of the alert lists what is wanted ("none": nothing).
Source: Pacemaker Explained, "Alerts"; calls of alert agents recorded on a 2.1.5 cluster.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.decoding import decoded
from quorate.model.patterns import lazy_pattern
from quorate.model.rules import RuleInput, evaluate_rule
from quorate.model.time import parse_interval_ms
from quorate.model.values import is_true

CONTRACT_VERSION = "2.1.5"  # of Pacemaker: the contract for agents that is kept (CRM_alert_version)
TIMEOUT_MS_DEFAULT = 30_000
TIMESTAMP_DEFAULT = "%H:%M:%S.%06N"
ESCALATE_MS_DEFAULT = 5 * 60_000
MAX_AGE_MS_DEFAULT = 60 * 60_000
INFINITY = 1_000_000

# kind -> the class of events that a <select> names: Pacemaker's own four, then this project's
PACEMAKER_KINDS = {"node": "nodes", "fencing": "fencing", "resource": "resources", "attribute": "attributes"}
OWN_KINDS = {
    "quorum": "nodes",
    "link": "nodes",
    "split-brain": "nodes",
    "arbiter": "nodes",
    "configuration": "nodes",
    "storage": "nodes",
    "update": "nodes",
    "fencing-owed": "fencing",
    "takeover": "fencing",
    "alerts": "",  # about alerts themselves (some were dropped, a test): to everybody
    "test": "",
}
_WORDS = lazy_pattern(r"[\s,]+")


class Recipient(msgspec.Struct, frozen=True, kw_only=True):
    """One call of an agent for each event. `value` None: the alert has no recipients, its agent is called without one.

    `asked`: questions come here, with answers that may be given. `escalate_ms`: how long an answer is waited for before
    the next recipient of the alert is asked. `max_age_ms`: an event that could not be told for so long is dropped."""

    id: str
    value: str | None
    parameters: dict[str, str] = msgspec.field(default_factory=dict)
    timeout_ms: int = TIMEOUT_MS_DEFAULT
    timestamp_format: str = TIMESTAMP_DEFAULT
    escalate_ms: int = ESCALATE_MS_DEFAULT
    max_age_ms: int = MAX_AGE_MS_DEFAULT


class Alert(msgspec.Struct, frozen=True, kw_only=True):
    """An alert of the CIB. `classes` None: no <select>, so nodes, fencing and resources. `attributes`: names, empty for all. `own_kinds`
    None: those of the classes. `asks`: questions are put through this alert, to its recipients in turn."""

    id: str
    path: str
    recipients: tuple[Recipient, ...]
    classes: frozenset[str] | None = None
    attributes: frozenset[str] = frozenset()
    own_kinds: frozenset[str] | None = None
    asks: bool = False

    def wants(self, kind: str, attribute: str = "") -> bool:
        """Whether an event of this kind passes the filters; `attribute`: name of the one that has changed."""
        if kind in OWN_KINDS:
            needed = OWN_KINDS[kind]
            if self.own_kinds is not None and needed:
                return kind in self.own_kinds
            return not needed or self.classes is None or needed in self.classes
        needed = PACEMAKER_KINDS.get(kind, "")
        if self.classes is None:
            return needed != "attributes"
        if needed not in self.classes:
            return False
        return needed != "attributes" or not self.attributes or attribute in self.attributes


def read_alerts(cib: Cib, wall: int) -> tuple[Alert, ...]:
    """The enabled alerts in the order of the document, as they stand at this moment (wall seconds, for rules)."""
    section = cib.configuration.find("alerts")
    if section is None:
        return ()
    alerts = (_alert(cib, each, wall) for each in section.iterchildren("alert"))
    return tuple(alert for alert in alerts if alert is not None)


def _alert(cib: Cib, element: Element, wall: int) -> Alert | None:
    meta = _values(cib, element, "meta_attributes", wall)
    path = element.get("path") or ""
    if not is_true(meta.get("enabled"), True) or not path:
        return None
    parameters = _values(cib, element, "instance_attributes", wall)
    alert_id = element.get("id") or ""
    all_recipients = list(element.iterchildren("recipient"))
    recipients = tuple(
        found for each in all_recipients if (found := _recipient(cib, each, meta, parameters, wall)) is not None
    )
    if not all_recipients:
        recipients = (_made(alert_id, None, meta, parameters),)
    select = element.find("select")
    classes = attributes = None
    if select is not None:
        classes = frozenset(str(child.tag).removeprefix("select_") for child in select.iterchildren("*"))
        attributes = frozenset(name for each in select.iter("attribute") if (name := each.get("name")))
    kinds = meta.get("quorate-kinds")
    return Alert(
        id=alert_id,
        path=path,
        recipients=recipients,
        classes=classes,
        attributes=attributes or frozenset(),
        own_kinds=None if kinds is None else frozenset(word for word in _WORDS.split(kinds) if word in OWN_KINDS),
        asks=is_true(meta.get("quorate-ask")),
    )


def _recipient(
    cib: Cib, element: Element, meta: dict[str, str], parameters: dict[str, str], wall: int
) -> Recipient | None:
    own = meta | _values(cib, element, "meta_attributes", wall)
    if not is_true(own.get("enabled"), True):
        return None
    return _made(
        element.get("id") or "",
        element.get("value") or "",
        own,
        parameters | _values(cib, element, "instance_attributes", wall),
    )


def _made(recipient_id: str, value: str | None, meta: dict[str, str], parameters: dict[str, str]) -> Recipient:
    def duration(name: str, default: int) -> int:
        found = parse_interval_ms(meta.get(name), default)
        return default if found is None or found <= 0 else found

    return Recipient(
        id=recipient_id,
        value=value,
        parameters=parameters,
        timeout_ms=duration("timeout", TIMEOUT_MS_DEFAULT),
        timestamp_format=meta.get("timestamp-format", TIMESTAMP_DEFAULT),
        escalate_ms=duration("quorate-escalate-after", ESCALATE_MS_DEFAULT),
        max_age_ms=duration("quorate-max-age", MAX_AGE_MS_DEFAULT),
    )


def _values(cib: Cib, holder: Element, tag: str, wall: int) -> dict[str, str]:
    """Pairs of all sets whose rule holds: the set with the highest score first, of equals the first."""
    sets = [each for each in _children(cib, holder, tag) if _holds(cib, each, wall)]
    found: dict[str, str] = {}
    for each in sorted(sets, key=lambda each: -_score(each.get("score"))):
        for pair in each.iterchildren("nvpair"):
            source = _meant(cib, pair)
            if source is not None:
                found.setdefault(pair.get("name") or source.get("name") or "", source.get("value") or "")
    return found


def _holds(cib: Cib, element: Element, wall: int) -> bool:
    return all(evaluate_rule(rule, RuleInput(now=wall)) for rule in _children(cib, element, "rule"))


def _children(cib: Cib, holder: Element, tag: str) -> list[Element]:
    return [found for each in holder.iterchildren(tag) if (found := _meant(cib, each)) is not None]


def _meant(cib: Cib, element: Element) -> Element | None:
    """The element that an id-ref stands for, or the element itself."""
    reference = element.get("id-ref")
    if reference is None:
        return element
    found = cib.find_id(reference)
    return found if found is not None and found.tag == element.tag else None


def _score(text: str | None) -> int:
    plain = (text or "0").upper().removeprefix("+")
    if plain.endswith("INFINITY"):
        return -INFINITY if plain.startswith("-") else INFINITY
    try:
        return int(plain)
    except ValueError:
        return 0


class TakeoverQuestion(msgspec.Struct, frozen=True, kw_only=True):
    """What a person is asked: is what the lost `target` served to be taken over? `until`: wall seconds at which it happens
    by itself; 0: never. `loss`: which loss of it is meant."""

    target: str
    boot_id: str
    until: int = 0
    loss: int = 0

    @property
    def id(self) -> str:
        return f"takeover:{self.target}:{self.boot_id}"


class AlertEvent(msgspec.Struct, frozen=True, kw_only=True):
    """Something that is told. `values`: the CRM_alert_* by plain name (node, desc, task, ...). `code` and `fields`: the
    report from which the driver makes the description, when `values` has none. `at`: BOOTTIME ns; `wall`: seconds;
    `wall_us`: exact, set by the driver when it keeps the event (0: not yet). `id`: the same on every node that tells of
    the same event, so that a receiver may leave out the second."""

    sequence: int
    id: str
    kind: str
    at: int
    wall: int
    values: dict[str, str]
    code: str = ""
    fields: dict[str, str] = {}
    wall_us: int = 0
    question: TakeoverQuestion | None = None


class Queued(msgspec.Struct, frozen=True, kw_only=True, tag="queued"):
    """An event and for whom: (alert id, recipient id)."""

    event: AlertEvent
    lanes: tuple[tuple[str, str], ...]


class AlertDone(msgspec.Struct, frozen=True, kw_only=True, tag="done"):
    """A record that an event has been told to one recipient, or was given up."""

    sequence: int
    alert: str
    recipient: str


class LastTold(msgspec.Struct, frozen=True, kw_only=True, tag="told"):
    """What was last told of a subject; empty: nothing."""

    subject: str
    state: str
    wall: int


class QuestionPut(msgspec.Struct, frozen=True, kw_only=True, tag="asked"):
    """A question was put to the recipient with this number (from 0; -1: the question is over). `sequence`: its event."""

    question: TakeoverQuestion
    alert: str
    number: int
    wall: int


class Whole(msgspec.Struct, frozen=True, kw_only=True, tag="whole"):
    """Everything that the records before it said; they may be dropped."""

    boot_id: str
    sequence: int
    wall: int
    told: dict[str, str]
    queued: tuple[Queued, ...]
    asked: tuple[QuestionPut, ...]


Record = Union[Queued, AlertDone, LastTold, QuestionPut, Whole]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Record] = msgspec.msgpack.Decoder(Record)


def encode(record: Record) -> bytes:
    return _encoder.encode(record)


def decode(data: bytes) -> Record:
    """Decode a record. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_decoder, data)
