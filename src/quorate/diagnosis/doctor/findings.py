"""The results of `quorate doctor`, the cluster's health check.

A `Finding` is a problem with its remedy, such as a node without a fence device. The *verdict* is the summary of the
cluster's current state, and a `HealthStatement` is one statement in it, such as that a service is down. `LocalizedText`
and `Sentence` are localized messages.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Iterable
from typing import Literal

import msgspec

from quorate.model.sentences import Field, LocalizedText, Sentence, say


class Severity(enum.IntEnum):
    """The severity of a finding. A higher value is worse."""

    ADVICE = 1  # it works, but could be better
    WARNING = 2  # one more fault causes an avoidable outage
    UNSAFE = 3  # data can be damaged, or the services of a lost node stay down
    BROKEN = 4  # this node cannot run


class Condition(enum.Enum):
    """A state of a node by which one finding leads to another."""

    UNPLUGGED = enum.auto()  # It cannot send on its links.
    FILTERED = enum.auto()  # A firewall drops the heartbeats between it and this node.
    DEVICE_DISABLED = enum.auto()  # Its fence device is disabled.
    UNFENCED = enum.auto()  # The cluster waits for its fencing.
    ABSENT = enum.auto()
    UNHEALTHY = enum.auto()
    STARTS_NOTHING = enum.auto()  # Its partition may not start services.


NodeConditions = tuple[tuple[Condition, str], ...]


def on_nodes(condition: Condition, nodes: Iterable[str]) -> NodeConditions:
    return tuple((condition, node) for node in nodes)


class Finding(msgspec.Struct, frozen=True, kw_only=True):
    """A problem that a rule of the doctor has found. The texts of `problem` and `remedy` are in `quorate.model.words`."""

    code: str  # names the rule, as used by `accepted` in quorate.toml
    severity: Severity
    problem: LocalizedText  # the description of the problem
    location: LocalizedText  # a file, a node, or an object in the configuration
    remedy: LocalizedText
    remedy_lines: tuple[str, ...] = ()  # the literal commands to run or lines to write
    is_down: bool = False  # a service is down now
    is_transient: bool = False  # it will clear soon without intervention
    is_intended: bool = False  # it is intended, and reported only to avoid confusion
    is_suggestion: bool = False  # it is an offer for an intended state, and the one-line summary does not count it
    explains: NodeConditions = ()  # what this finding's remedy deals with
    results_from: NodeConditions = ()  # what can lead to this finding (see `root_causes`)
    caused_by: str = ""  # the code of the finding under which this one is folded


CONFIGURATION_LOCATION = say("doctor.configuration")  # a value for `Finding.location`
SHOWN_NAMES_MAX = 6  # commands are shown for at most this many names


def location_in_configuration(id: str) -> Sentence:
    return say("flaws.at", place=CONFIGURATION_LOCATION, problem=id)


def as_sentence(message: LocalizedText) -> Sentence:
    """Wrap a message from another part of the program so that it is shown as a sentence of its own."""
    return say("doctor.as-told", text=message)


def capitalize_sentence(text: str, names: Collection[str] = ()) -> str:
    """Capitalize the first letter, unless the text begins with a name, such as a key, a device or one of `names`."""
    word = text.split(" ", 1)[0]
    return text[:1].upper() + text[1:] if word.isalpha() and word not in names else text


def split_remedy(text: str, names: Collection[str] = (), separators: str = ";:") -> tuple[str, str]:
    """Split a text into the problem and the remedy, which follows the last of the `separators`. The remedy is "" if
    there is none.
    """
    split_index = max(text.rfind(f"{separator} ") for separator in separators)
    return (
        (capitalize_sentence(text[:split_index], names), capitalize_sentence(text[split_index + 2 :], names))
        if split_index > 0
        else (capitalize_sentence(text, names), "")
    )


# The message codes of a `HealthStatement.next_step` that says when or where to run the point's commands.
_CONDITIONAL_STEP_CODES = (
    "cluster.if-over",
    "cluster.if-unwanted",
    "cluster.on-other-site",
    "cluster.stock-stays",
    "cluster.more-time",
    "outage.fix-all",
    "outage.move-away",
    "outage.raise-timeout",
    "outage.repair-device",
)
UNDO_STEP = say("cluster.if-over")  # introduces a command that undoes an operator's setting
NO_QUORUM_CODES = ("no-quorum", "no-quorum-harmless")  # the codes of the points about a partition without quorum
Level = Literal["ok", "notice", "warning", "error"]


class VerdictRank(enum.IntEnum):
    """The group of a point in the verdict: current outages, risks, and everything else."""

    OUTAGE = 1
    RISK = 2  # the next node failure causes an outage
    OTHER = 3


class AdviceKind(enum.Enum):
    """The kinds of advice. `advice.py` has a function for each."""

    CLEAN_UP = enum.auto()
    REPAIR_STANDBY = enum.auto()
    UNBLOCK = enum.auto()
    REPAIR_DEVICE = enum.auto()
    RAISE_TIMEOUT = enum.auto()
    RAISE_AND_RETRY = enum.auto()
    MOVE_AWAY = enum.auto()
    CLEAR_BAN = enum.auto()
    ENABLE = enum.auto()
    RESET_OPTION = enum.auto()
    RESUME_NODES = enum.auto()
    MANAGE = enum.auto()


class Advice(msgspec.Struct, frozen=True):
    """What the operator should do. `text` either contains the commands or introduces them."""

    kind: AdviceKind
    text: Sentence
    commands: tuple[str, ...]

    @property
    def message(self) -> Sentence:
        """The text with its commands."""
        if self.text.code in _CONDITIONAL_STEP_CODES:
            return say("cluster.then-do", said=self.text, command="; ".join(self.commands))
        return self.text


class PendingAction(msgspec.Struct, frozen=True, kw_only=True):
    """An action that is in flight."""

    resource: str
    operation: str
    node: str
    began_at: int | None  # wall-clock seconds
    timeout_ms: int
    delay_cause: LocalizedText = ""  # why it is slow; only the node that executes it knows that


class HealthStatement(msgspec.Struct, frozen=True, kw_only=True):
    """One statement of the verdict."""

    level: Level
    message: Sentence = msgspec.field(name="said")  # the statement itself
    rank: VerdictRank = VerdictRank.OUTAGE
    services: tuple[str, ...] = ()
    reason: LocalizedText = msgspec.field(default="", name="why")  # why the first of `services` is affected
    since: int | None = None  # wall-clock seconds, or None if unknown
    commands: tuple[str, ...] = ()  # commands that fix the problem or show more
    # advice for the operator, in cases where running a command blindly could do harm
    next_step: LocalizedText = msgspec.field(default="", name="step")
    cause: LocalizedText = ""  # what began the outage, according to the incident record
    pending_action: PendingAction | None = None  # what the services are waiting for
    advice: Advice | None = None  # what repairs the state; `next_step` may hold it back while the cluster is at work

    @property
    def is_service_down(self) -> bool:
        """Whether the point says that services which should run are not known to serve."""
        return (
            self.rank is VerdictRank.OUTAGE
            and self.level == "error"
            and self.code != "found-twice"
            and (bool(self.services) or self.code == "stopped-all")
        )

    @property
    def is_unfit_node(self) -> bool:
        """Whether the point says that a check of a virtual IP fails, its NIC flaps, or a standby is cut off."""
        return self.code in ("unfit-holder", "unfit-standby", "next-carrier")

    @property
    def is_crash_loop(self) -> bool:
        return isinstance(self.cause, Sentence) and self.cause.code == "outage.crash-loop"

    @property
    def command_line(self) -> str:
        """The command to show: all of `commands` if `next_step` introduces them, otherwise only the first."""
        return "; ".join(self.commands) if self.has_condition else next(iter(self.commands), "")

    @property
    def has_condition(self) -> bool:
        """Whether `next_step` says when or where to run `commands`. It then ends with a colon."""
        return isinstance(self.next_step, Sentence) and self.next_step.code in _CONDITIONAL_STEP_CODES

    @property
    def code(self) -> str:
        """The message code without its prefix, such as "down" or "next-failed"."""
        return self.message.code.partition(".")[2]


def make_point(level: Level, name: str, /, **fields: Field) -> HealthStatement:
    """Return a point with the message `name` of `quorate.model.words.english.cluster`."""
    return HealthStatement(level=level, message=say(f"cluster.{name}", **fields))
