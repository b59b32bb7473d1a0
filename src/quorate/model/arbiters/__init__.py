"""Arbiters: what a third party may say about who goes on when the nodes have lost sight of each other.

Decided here: which kinds there are and what weight each has (`Nature`), the names and forms of each kind's own options
(`KIND_OPTIONS`), what an arbiter is asked (`Question`) and what it may answer (`Answer`). Not decided here: when it is
asked and what follows (`core/arbitration`), how it is reached (`host/arbiters`).

An arbiter *votes* only if it can grant to one side at a time. All others may *veto* (nobody goes on without their
consent, and their consent alone is worth nothing) or *postpone* (a takeover waits for time or for a person).
"""

from __future__ import annotations

import difflib
import enum
from collections.abc import Iterator, Mapping

import msgspec

from quorate.model.masked_urls import mask_urls
from quorate.model.sentences import Sentence, say

ARBITERS_MAX = 8

LEASE_MS_DEFAULT = 8_000
TIMEOUT_MS_DEFAULT = 2_000
COMING = " (next)"  # ends the name of one that is asked before the settings that bring it hold
DRIFT_PPM_DEFAULT = 10_000  # 1 %: how much faster or slower another machine's clock may run


class Nature(enum.Enum):
    VOTE = "vote"  # grants to one side at a time; its votes count for the side that holds the grant
    VETO = "veto"  # an objection, or silence, takes the right to keep, fence and take over away
    POSTPONE = "postpone"  # delays what is done to a lost node


NATURES: dict[str, Nature] = {
    "lock": Nature.VOTE,  # a lock service outside the cluster (`quorate-arbiter`, etcd)
    "disk": Nature.VOTE,  # a shared disk: a lease among the nodes' blocks
    "witness": Nature.VOTE,  # a third party that also holds the power switches
    "reference": Nature.VETO,  # addresses that must answer
    "command": Nature.VETO,  # a health check of one's own
    "delay": Nature.POSTPONE,  # alarm first, takeover later
    "manual": Nature.POSTPONE,  # a person decides
}


def kinds_of(nature: Nature) -> tuple[str, ...]:
    return tuple(kind for kind, weight in NATURES.items() if weight is nature)


def kinds(nature: Nature, quote: str = "") -> str:
    """The kinds of arbiters of this nature in words, for the reference: "lock, disk and witness"."""
    *names, last = (f"{quote}{kind}{quote}" for kind in kinds_of(nature))
    return f"{', '.join(names)} and {last}" if names else last


class Form(enum.Enum):
    """What the text of an option must be; the words stand in the reference."""

    TEXT = "text"
    PATH = "absolute path"
    URL = "address beginning with http:// or https://"
    NUMBER = "whole number"
    SWITCH = "true or false"
    WORDS = "one or more words separated by spaces"


class KindOption(msgspec.Struct, frozen=True, kw_only=True):
    """One key of `[arbiters.options]`. `minimum`, `maximum`: of a NUMBER. `values`: the only texts allowed, if any."""

    name: str
    form: Form
    text: str
    required: bool = False
    default: str = ""
    minimum: int = 0
    maximum: int = 2**31 - 1
    values: tuple[str, ...] = ()


REBOOT = KindOption(
    name="reboot",
    form=Form.SWITCH,
    default="false",
    text="If this arbiter objects and a node loses its rights, the node reboots at once instead of stopping its services first.",
)

# kind -> its own options. The owner of a kind edits its row; what is not named here is refused when the file is read.
KIND_OPTIONS: dict[str, tuple[KindOption, ...]] = {
    "lock": (
        KindOption(name="url", form=Form.URL, required=True, text="Address of the lock service."),
        KindOption(name="name", form=Form.TEXT, text="Name of the lock. Empty: the cluster's name."),
        KindOption(
            name="server_ca",
            form=Form.PATH,
            text="For https: CA certificate that checks the lock service. Empty: the system's.",
        ),
        KindOption(
            name="token_file",
            form=Form.PATH,
            required=True,
            text="File with the token of this node or cluster, mode 0600.",
        ),
        KindOption(
            name="insecure", form=Form.SWITCH, default="false", text="The token may be sent without TLS (http)."
        ),
    ),
    "disk": (
        KindOption(name="device", form=Form.PATH, required=True, text="The shared device, the same disk on all nodes."),
        KindOption(
            name="beat_ms",
            form=Form.NUMBER,
            default="500",
            minimum=100,
            maximum=5_000,
            text="How often a node writes its state to the disk and reads the state and the messages of the others, in milliseconds.",
        ),
    ),
    "witness": (
        KindOption(name="url", form=Form.URL, required=True, text="Address of the witness."),
        KindOption(
            name="server_ca",
            form=Form.PATH,
            text="For https: CA certificate that checks the witness. Empty: the system's.",
        ),
        KindOption(
            name="token_file",
            form=Form.PATH,
            required=True,
            text="File with the token of this node, mode 0600. Each node has its own token.",
        ),
        KindOption(
            name="insecure", form=Form.SWITCH, default="false", text="The token may be sent without TLS (http)."
        ),
        KindOption(
            name="report_ms",
            form=Form.NUMBER,
            default="1000",
            minimum=100,
            maximum=60_000,
            text="How often a node sends its state to the witness, in milliseconds.",
        ),
    ),
    "reference": (
        KindOption(name="addresses", form=Form.WORDS, required=True, text="Addresses that should answer."),
        KindOption(
            name="method",
            form=Form.TEXT,
            default="icmp",
            values=("icmp", "arp", "either"),
            text="How quorate checks the addresses. For IPv6, `arp` means Neighbour Discovery.",
        ),
        KindOption(
            name="need",
            form=Form.NUMBER,
            default="1",
            minimum=1,
            maximum=16,
            text="How many of the addresses must answer.",
        ),
        KindOption(name="interface", form=Form.TEXT, text="Send the requests through this interface only."),
        REBOOT,
    ),
    "command": (
        KindOption(
            name="command",
            form=Form.WORDS,
            required=True,
            text="The program and its arguments. It runs without a shell. Exit code 0 means: no objection.",
        ),
        KindOption(
            name="clear",
            form=Form.TEXT,
            default="0",
            text="Exit codes that mean: no objection. Separated by spaces or commas.",
        ),
        REBOOT,
    ),
    "delay": (
        KindOption(
            name="alarm_ms",
            form=Form.NUMBER,
            default="60000",
            maximum=86_400_000,
            text="Time between the loss of a node and the alarm, in milliseconds.",
        ),
        KindOption(
            name="takeover_ms",
            form=Form.NUMBER,
            default="300000",
            minimum=1_000,
            maximum=86_400_000,
            text="Time between the loss of a node and the takeover of its services, in milliseconds.",
        ),
    ),
    "manual": (
        KindOption(
            name="alarm_ms",
            form=Form.NUMBER,
            default="0",
            maximum=86_400_000,
            text="Time between the loss of a node and the alert that calls a person, in milliseconds.",
        ),
    ),
}


def option_mistakes(kind: str, options: Mapping[str, str]) -> Iterator[tuple[str, Sentence, Sentence]]:
    """(name, what is wrong, what to do) for each option of an arbiter that cannot stand."""
    known = {option.name: option for option in KIND_OPTIONS[kind]}
    for name, value in options.items():
        if name not in known:
            near = difflib.get_close_matches(name, known, n=1, cutoff=0.6)
            remedy = say("mistakes.did-you-mean", name=near[0]) if near else say("mistakes.use-one", names=tuple(known))
            yield name, say("mistakes.no-such-option", kind=kind), remedy
            continue
        wrong = _wrong_form(known[name], value)
        if wrong:
            yield name, wrong, say(_REMEDIES[known[name].form], name=name)
    for option in known.values():
        if option.required and not options.get(option.name):
            yield option.name, say("mistakes.missing"), say("mistakes.write-key", name=option.name, text=option.text)


_REMEDIES = {
    Form.TEXT: "mistakes.write-as-text",
    Form.PATH: "mistakes.write-as-path",
    Form.URL: "mistakes.write-as-url",
    Form.NUMBER: "mistakes.write-as-number",
    Form.SWITCH: "mistakes.write-as-switch",
    Form.WORDS: "mistakes.write-as-words",
}


def _wrong_form(option: KindOption, value: str) -> Sentence | None:
    shown = f"{mask_urls(value)!r}"[:60]
    if option.values and value not in option.values:
        return say("mistakes.not-one-of", value=shown, values=option.values)
    match option.form:
        case Form.PATH:
            return None if value.startswith("/") else say("mistakes.no-path", value=shown)
        case Form.URL:
            return None if value.startswith(("http://", "https://")) else say("mistakes.no-url", value=shown)
        case Form.NUMBER:
            if not (value.isascii() and value.isdecimal() and len(value) < 12):
                return say("mistakes.no-number", value=shown)
            fits = option.minimum <= int(value) <= option.maximum
            return (
                None if fits else say("mistakes.out-of-bounds", value=value, least=option.minimum, most=option.maximum)
            )
        case Form.SWITCH:
            return None if value in ("true", "false") else say("mistakes.no-switch", value=shown)
        case Form.WORDS:
            return None if value.split() else say("mistakes.empty")
        case Form.TEXT:
            return None


_PLACES = {
    "lock": ("url", "name"),
    "disk": ("device",),
    "witness": ("url",),
}  # options that say which third party it is


class Arbiter(msgspec.Struct, frozen=True, kw_only=True):
    """One arbiter as quorate.toml has it (`[[arbiters]]`), the same on all nodes.

    `lease_ms`: how long a grant lasts without being renewed. `timeout_ms`: an answer that takes longer is none.
    `interval_ms`: between two questions. `hold`: the grant is held at all times by the node that serves; otherwise it
    is asked for only once a node is lost ("smart"). `drift_ppm`: see DRIFT_PPM_DEFAULT. `options`: the kind's own, text
    by name."""

    name: str
    kind: str
    votes: int = 1
    lease_ms: int = LEASE_MS_DEFAULT
    timeout_ms: int = TIMEOUT_MS_DEFAULT
    interval_ms: int = 2_000
    hold: bool = False
    drift_ppm: int = DRIFT_PPM_DEFAULT
    options: dict[str, str] = {}

    @property
    def nature(self) -> Nature:
        return NATURES[self.kind]

    @property
    def weight(self) -> int:
        """Its votes in the electorate: none for kinds that cannot grant."""
        return self.votes if self.nature is Nature.VOTE else 0

    def option(self, name: str) -> str:
        """The option as written, else its default."""
        declared = next((option for option in KIND_OPTIONS[self.kind] if option.name == name), None)
        return self.options.get(name) or (declared.default if declared is not None else "")

    def number(self, name: str) -> int:
        return int(self.option(name) or "0")

    def switch(self, name: str) -> bool:
        return self.option(name) == "true"

    def is_one_with(self, other: Arbiter) -> bool:
        """Whether both are one third party, by other times, votes or another token perhaps: then a grant to one is a grant to both."""
        places = _PLACES.get(self.kind)
        mine, theirs = (
            each.options if places is None else {name: each.option(name) for name in places} for each in (self, other)
        )
        return (self.kind, mine) == (other.kind, theirs)

    def is_as(self, other: Arbiter) -> bool:
        """Whether a grant to one also counts as much as one to the other."""
        return self.votes == other.votes and self.is_one_with(other)

    @property
    def counted_ms(self) -> int:
        """How long a grant counts by the asker's own clock, from the moment of asking: the lease less the declared drift."""
        return self.lease_ms - self.lease_ms * self.drift_ppm // 1_000_000 - 1

    @property
    def renewed_ms(self) -> int:
        """A grant must count for longer: until the next renewal, and for two time-outs."""
        return self.interval_ms + 2 * self.timeout_ms

    def lease_under(self, token_ms: int) -> int:
        """The lease that is asked for where this is the token time-out. Members that did not ask themselves count a token less, so a long
        token needs a longer lease: else they would lose the votes between two renewals."""
        needed_ms = self.renewed_ms + token_ms + 2
        return max(self.lease_ms, -(-needed_ms * 1_000_000 // (1_000_000 - self.drift_ppm)))

    def lease_among(self, nodes: int, token_ms: int) -> int:
        """The lease that is asked for among so many nodes. Of two only one that is alone needs an arbiter, and that asks itself."""
        return self.lease_under(token_ms) if nodes > 2 else self.lease_ms


class Operation(enum.Enum):
    ACQUIRE = "acquire"  # the grant, for `lease_ms`; the holder that asks again keeps it
    RENEW = "renew"  # only if it still is the holder's
    RELEASE = "release"
    LOOK = "look"  # veto kinds: is anything against it? vote kinds: who holds it?


class Question(msgspec.Struct, frozen=True, kw_only=True):
    """A question to an arbiter. `holder`: the node that asks for its side. `epoch` and `lineage` of the configuration (rules of the log):
    an arbiter records (epoch, lineage, holder) and refuses who comes with an older lineage, or within one lineage with an older epoch.
    `token`: the fencing token of the grant that is renewed or released. `members`: the side, for people. `party`: the arbiter itself, where
    a change of the settings has given its name to another: the host may still know the former one."""

    arbiter: str
    key: int
    operation: Operation
    cluster: str
    holder: str
    epoch: int
    lineage: int
    lease_ms: int
    token: int = 0
    members: tuple[str, ...] = ()
    party: Arbiter | None = None


class Verdict(enum.Enum):
    GRANTED = "granted"  # vote: it is yours, for `lease_ms` from the moment in which you asked
    HELD = "held"  # vote: another holds it
    STALE = "stale"  # vote: somebody with a newer configuration has been here
    FREE = "free"  # vote, to LOOK and RELEASE: nobody holds it
    CLEAR = "clear"  # veto: nothing is against it
    OBJECTS = "objects"  # veto
    SILENT = "silent"  # no answer in time, or none that can be believed


class ArbiterAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """An arbiter's answer to a question. `token`: the fencing token of the grant (grows with each new holder, never repeated). `holder`,
    `epoch`, `lineage`: what is recorded, where it is known. `detail`: one sentence for people, without secrets."""

    arbiter: str
    key: int
    verdict: Verdict
    token: int = 0
    holder: str = ""
    epoch: int = 0
    lineage: int = 0
    detail: str = ""
