"""The detector's judgement: what is wrong, as a pure function of what was seen of nodes and addresses. The looks are `host/detector`.

| Code | State | When |
|---|---|---|
| split-brain | split brain | a standby holds the address while the primary and all its services live |
| duplicate-address | split brain | two cards answer for one address |
| two-holders | split brain | two nodes say that they hold one address |
| two-dcs | split brain | two nodes each say that they are the DC |
| two-lock-holders | split brain | two nodes say that they hold one lock |
| standby-holds | warning | a standby holds the address, and the primary or one of its services does not live |
| stranger-holds | warning | a card that is no node's answers for the address |
| nobody-holds | warning | nobody has the address |
| dc-unclear | warning | the nodes name different DCs, though not two name themselves |
| node-silent, service-silent | warning | a node, or a service of a live primary, does not answer |
| look-failed | unknown | a look could not be taken, or does not tell who holds an address |

Split brain needs proof: what is unknown never counts for it. What could not be seen is told, and is never "all well".
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Iterator, Mapping, Sequence

import msgspec

from quorate.model.sentences import Said, say

# What one look from outside has seen, as values. Unknown is a value of its own: a look that failed has seen nothing.


class Truth(enum.Enum):
    YES = "yes"
    NO = "no"
    UNKNOWN = "unknown"


class Role(enum.Enum):
    PRIMARY = "primary"
    STANDBY = "standby"
    ANY = "any"  # no node is preferred: two holders are wrong, which one is not


class NodeSeen(msgspec.Struct, frozen=True, kw_only=True):
    """`services` by name. `has_shared`: one of them was asked at a floating address, where another node may have answered.
    `holds`: by address, as the node itself says (a command on it). `dc`: whom it names as DC; "" nobody, None: it was not
    asked or did not say. `locks`: by name, whether it says that it holds it."""

    name: str
    role: Role = Role.ANY
    alive: Truth = Truth.UNKNOWN
    macs: frozenset[str] = frozenset()
    services: Mapping[str, Truth] = msgspec.field(default_factory=dict)
    has_shared: bool = False
    holds: Mapping[str, Truth] = msgspec.field(default_factory=dict)
    dc: str | None = None
    locks: Mapping[str, Truth] = msgspec.field(default_factory=dict)


class AddressSeen(msgspec.Struct, frozen=True, kw_only=True):
    """A floating address. `macs`: all that answered for it. `could_ask`: False when nobody could be asked on the network itself.
    `primary`: who should hold it, where that is not the role's matter."""

    address: str
    macs: frozenset[str] = frozenset()
    could_ask: bool = True
    primary: str = ""


class ProbeFailure(msgspec.Struct, frozen=True, kw_only=True):
    """A look that could not be taken."""

    subject: str
    what: str


class Observation(msgspec.Struct, frozen=True, kw_only=True):
    nodes: tuple[NodeSeen, ...]
    addresses: tuple[AddressSeen, ...]
    failures: tuple[ProbeFailure, ...] = ()


class PluginState(enum.IntEnum):
    """The exit codes of monitoring plugins."""

    OK = 0
    WARNING = 1
    SPLIT_BRAIN = 2
    UNKNOWN = 3


_VIRTUAL_MACS = ("00:00:5e:00:01:", "00:00:5e:00:02:")  # RFC 5798: of whoever is master, then the router's id
_WEIGHT = {PluginState.OK: 0, PluginState.UNKNOWN: 1, PluginState.WARNING: 2, PluginState.SPLIT_BRAIN: 3}


class Judgement(msgspec.Struct, frozen=True, kw_only=True):
    """One thing that the detector has found. `subject` is an address, a lock or a node. The words of `what` and `remedy` are in
    `quorate.model.words`."""

    state: PluginState
    code: str
    subject: str
    what: Said
    remedy: Said = ""
    nodes: tuple[str, ...] = ()

    @property
    def key(self) -> tuple[str, str, tuple[str, ...]]:
        return (self.code, self.subject, self.nodes)


def worst(findings: Sequence[Judgement]) -> PluginState:
    return max((finding.state for finding in findings), key=_WEIGHT.__getitem__, default=PluginState.OK)


def judge(seen: Observation) -> tuple[Judgement, ...]:
    """The worst first, then in the order of nodes and addresses."""
    findings: list[Judgement] = []
    for address in seen.addresses:
        findings += _address(address, seen.nodes)
    findings += _dcs(seen.nodes)
    findings += _locks(seen.nodes)
    findings += _silent(seen.nodes)
    findings += [
        Judgement(
            state=PluginState.UNKNOWN,
            code="look-failed",
            subject=failure.subject,
            what=failure.what,
            remedy=say("detector.make-it-possible"),
        )
        for failure in seen.failures
    ]
    return _worst_first(findings)


def _worst_first(findings: Iterable[Judgement]) -> tuple[Judgement, ...]:
    return tuple(sorted(findings, key=lambda finding: -_WEIGHT[finding.state]))


def holders(address: AddressSeen, nodes: Sequence[NodeSeen]) -> tuple[str, ...]:
    """Nodes that certainly hold the address: by their own word, or by their card's answer."""
    return tuple(
        node.name for node in nodes if node.holds.get(address.address) is Truth.YES or (node.macs & address.macs)
    )


def _address(address: AddressSeen, nodes: Sequence[NodeSeen]) -> Iterator[Judgement]:
    holding = holders(address, nodes)
    named = [node for node in nodes if node.name in holding]
    strangers = address.macs - {mac for node in nodes for mac in node.macs}
    virtual = {mac for mac in strangers if mac.startswith(_VIRTUAL_MACS)}
    words = {node.holds.get(address.address, Truth.UNKNOWN) for node in nodes}
    if virtual and words != {Truth.NO}:
        strangers -= virtual
        if Truth.UNKNOWN in words:
            yield Judgement(
                state=PluginState.UNKNOWN,
                code="look-failed",
                subject=address.address,
                what=say("detector.virtual-mac", address=address.address),
                remedy=say("detector.ask-nodes"),
            )
    yield from _twice(address, named, strangers)
    primaries = [node for node in nodes if _is_primary(node, address)]
    for node in named:
        if primaries and not _is_primary(node, address):
            yield _standby(address, node, primaries)
    all_macs_known = all(node.macs for node in nodes)
    if strangers and all_macs_known:
        yield Judgement(
            state=PluginState.WARNING,
            code="stranger-holds",
            subject=address.address,
            what=say("detector.stranger-holds", address=address.address, macs=tuple(sorted(strangers))),
            remedy=say("detector.find-stranger"),
        )
    said_no = [node for node in nodes if node.holds.get(address.address) is Truth.NO]
    nobody_answers = address.could_ask and not address.macs
    if not holding and not address.macs and (nobody_answers or (nodes and len(said_no) == len(nodes))):
        yield Judgement(
            state=PluginState.WARNING,
            code="nobody-holds",
            subject=address.address,
            what=say("detector.nobody-holds", address=address.address),
            remedy=say("detector.see-why-nowhere"),
        )


def _is_primary(node: NodeSeen, address: AddressSeen) -> bool:
    return node.name == address.primary if address.primary else node.role is Role.PRIMARY


def _twice(address: AddressSeen, named: Sequence[NodeSeen], strangers: frozenset[str]) -> Iterator[Judgement]:
    # Two cards of one node answer for its address on one network as well (the kernel's default); one machine is no duplicate.
    owners = {node.name for node in named if node.macs & address.macs}
    if len(address.macs) > 1 and (len(owners) + len(strangers) > 1):
        yield Judgement(
            state=PluginState.SPLIT_BRAIN,
            code="duplicate-address",
            subject=address.address,
            what=say("detector.duplicate-address", address=address.address, macs=tuple(sorted(address.macs))),
            remedy=say("detector.cut-one-off"),
            nodes=tuple(sorted(owners)),
        )
    if len(named) > 1:
        names = tuple(node.name for node in named)
        yield Judgement(
            state=PluginState.SPLIT_BRAIN,
            code="two-holders",
            subject=address.address,
            what=say("detector.two-holders", nodes=names, address=address.address),
            remedy=say("detector.cut-one-off"),
            nodes=names,
        )


def _standby(address: AddressSeen, node: NodeSeen, primaries: Sequence[NodeSeen]) -> Judgement:
    living = [primary for primary in primaries if _serves(primary)]
    if living:
        first = living[0]
        return Judgement(
            state=PluginState.SPLIT_BRAIN,
            code="split-brain",
            subject=address.address,
            what=say("detector.split-brain", node=node.name, address=address.address, primary=first.name),
            remedy=say("detector.stop-one-side", node=node.name),
            nodes=(node.name, first.name),
        )
    names = tuple(primary.name for primary in primaries)
    return Judgement(
        state=PluginState.WARNING,
        code="standby-holds",
        subject=address.address,
        what=say("detector.standby-holds", node=node.name, address=address.address, primaries=names),
        remedy=say("detector.see-primaries", primaries=names),
        nodes=(node.name,),
    )


def _serves(node: NodeSeen) -> bool:
    """Whether a node certainly lives, and so does each of its services."""
    are_its_own = not node.has_shared
    return node.alive is Truth.YES and are_its_own and all(truth is Truth.YES for truth in node.services.values())


def _dcs(nodes: Sequence[NodeSeen]) -> Iterator[Judgement]:
    claimants = tuple(node.name for node in nodes if node.dc == node.name)
    named = {node.dc for node in nodes if node.dc}
    if len(claimants) > 1:
        yield Judgement(
            state=PluginState.SPLIT_BRAIN,
            code="two-dcs",
            subject="DC",
            what=say("detector.two-dcs", nodes=claimants),
            remedy=say("detector.stop-part-without-quorum"),
            nodes=claimants,
        )
    elif len(named) > 1:
        said = tuple(say("detector.names-dc", node=node.name, dc=node.dc) for node in nodes if node.dc)
        yield Judgement(
            state=PluginState.WARNING,
            code="dc-unclear",
            subject="DC",
            what=say("detector.dc-unclear", said=said),
            remedy=say("detector.wait-for-dc"),
        )


def _locks(nodes: Sequence[NodeSeen]) -> Iterator[Judgement]:
    for lock in dict.fromkeys(name for node in nodes for name in node.locks):
        holding = tuple(node.name for node in nodes if node.locks.get(lock) is Truth.YES)
        if len(holding) > 1:
            yield Judgement(
                state=PluginState.SPLIT_BRAIN,
                code="two-lock-holders",
                subject=lock,
                what=say("detector.two-lock-holders", nodes=holding, lock=lock),
                remedy=say("detector.ask-lock"),
                nodes=holding,
            )


def _silent(nodes: Sequence[NodeSeen]) -> Iterator[Judgement]:
    for node in nodes:
        if node.alive is Truth.NO:
            yield Judgement(
                state=PluginState.WARNING,
                code="node-silent",
                subject=node.name,
                what=say("detector.node-silent", node=node.name),
                remedy=say("detector.see-node"),
                nodes=(node.name,),
            )
            continue
        for service, truth in node.services.items():
            if truth is Truth.NO and node.role is not Role.STANDBY:
                yield Judgement(
                    state=PluginState.WARNING,
                    code="service-silent",
                    subject=f"{node.name}/{service}",
                    what=say("detector.service-silent", node=node.name, service=service),
                    remedy=say("detector.see-service"),
                    nodes=(node.name,),
                )


class _Known(msgspec.Struct):
    finding: Judgement
    seen: int = 0  # by so many looks
    missed: int = 0  # by so many looks in a row


class Confirmation:
    """A finding is told once so many looks have seen it, and forgotten once so many in a row have not: a takeover under way is
    no alarm, and a trouble that comes and goes is not all well."""

    def __init__(self, looks: int) -> None:
        self._looks = max(1, looks)
        self._known: dict[tuple[str, str, tuple[str, ...]], _Known] = {}

    def take(self, findings: Sequence[Judgement]) -> None:
        """Those of one more look."""
        for known in self._known.values():
            known.missed += 1
        for key, finding in {finding.key: finding for finding in findings}.items():
            known = self._known.setdefault(key, _Known(finding))
            known.finding, known.seen, known.missed = finding, known.seen + 1, 0
        self._known = {key: known for key, known in self._known.items() if known.missed < self._looks}

    @property
    def told(self) -> tuple[Judgement, ...]:
        return _worst_first(known.finding for known in self._known.values() if known.seen >= self._looks)

    @property
    def unconfirmed(self) -> tuple[Judgement, ...]:
        return _worst_first(known.finding for known in self._known.values() if known.seen < self._looks)

    @property
    def is_waiting(self) -> bool:
        """Whether another look may change what is told."""
        return any(known.seen < self._looks or known.missed for known in self._known.values())
