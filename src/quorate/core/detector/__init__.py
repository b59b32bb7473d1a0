"""The rules of the split-brain detector: a pure function from observations of nodes and virtual IPs to findings.

The probes that make the observations are in `host/detector`.

| Code | State | When |
|---|---|---|
| split-brain | split brain | a standby holds the address while the primary and all its services are alive |
| duplicate-address | split brain | two NICs answer for one address |
| two-holders | split brain | two nodes report that they hold one address |
| two-dcs | split brain | two nodes each report that they are the DC |
| two-lock-holders | split brain | two nodes report that they hold one lock |
| standby-holds | warning | a standby holds the address, and the primary or one of its services is not alive |
| stranger-holds | warning | a NIC that belongs to no node answers for the address |
| nobody-holds | warning | no node holds the address |
| dc-unclear | warning | the nodes name different DCs, but no two name themselves |
| node-silent, service-silent | warning | a node, or a service of a live primary, does not answer |
| look-failed | unknown | a probe failed, or does not show which node holds an address |

Split brain needs proof, so an unknown value never counts towards it. A failed probe is reported, and never counts as
healthy.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Iterator, Mapping, Sequence

import msgspec

from quorate.model.sentences import Said, say

# The observations of one round of probes from outside the cluster. Unknown is a separate value, because a failed probe
# proves nothing.


class Truth(enum.Enum):
    YES = "yes"
    NO = "no"
    UNKNOWN = "unknown"


class Role(enum.Enum):
    PRIMARY = "primary"
    STANDBY = "standby"
    ANY = "any"  # no node is preferred: two holders are an error, but either node may be the holder


class NodeSeen(msgspec.Struct, frozen=True, kw_only=True):
    """What the probes observed of one node."""

    name: str
    role: Role = Role.ANY
    alive: Truth = Truth.UNKNOWN
    macs: frozenset[str] = frozenset()
    services: Mapping[str, Truth] = msgspec.field(default_factory=dict)  # whether each service answers, by name
    has_shared: bool = False  # a service was probed at a virtual IP, where another node may have answered
    # by address, as a command on the node reports
    holds: Mapping[str, Truth] = msgspec.field(default_factory=dict)
    # the node that it names as DC; "" for none, None if it was not asked or did not answer
    dc: str | None = None
    # whether it reports that it holds each lock, by name
    locks: Mapping[str, Truth] = msgspec.field(default_factory=dict)


class AddressSeen(msgspec.Struct, frozen=True, kw_only=True):
    """What the probes observed of one virtual IP (floating IP)."""

    address: str
    macs: frozenset[str] = frozenset()  # all MAC addresses that answered for it
    could_ask: bool = True  # False if it could not be probed on its own network
    primary: str = ""  # the node that should hold it, if the roles do not determine that


class ProbeFailure(msgspec.Struct, frozen=True, kw_only=True):
    """A probe that could not be run."""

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


# RFC 5798: the current master's MAC; the router id follows
_VIRTUAL_MACS = ("00:00:5e:00:01:", "00:00:5e:00:02:")
_WEIGHT = {PluginState.OK: 0, PluginState.UNKNOWN: 1, PluginState.WARNING: 2, PluginState.SPLIT_BRAIN: 3}


class Judgement(msgspec.Struct, frozen=True, kw_only=True):
    """One finding of the detector. The texts of `what` and `remedy` are in `quorate.model.words`."""

    state: PluginState
    code: str
    subject: str  # an address, a lock or a node
    what: Said  # the description of the problem
    remedy: Said = ""
    nodes: tuple[str, ...] = ()

    @property
    def key(self) -> tuple[str, str, tuple[str, ...]]:
        return (self.code, self.subject, self.nodes)


def worst(findings: Sequence[Judgement]) -> PluginState:
    return max((finding.state for finding in findings), key=_WEIGHT.__getitem__, default=PluginState.OK)


def judge(seen: Observation) -> tuple[Judgement, ...]:
    """Return the findings for an observation: the worst first, then in the order of nodes and addresses."""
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
    """Return the nodes that certainly hold the address, because they report it or their NIC answers for it."""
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
    # By the kernel's default, two NICs of one node on the same network both answer for its address. That is not a
    # duplicate.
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
    """Return whether the node and each of its services are certainly alive."""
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
    seen: int = 0  # number of rounds that saw it
    missed: int = 0  # number of consecutive rounds that did not


class Confirmation:
    """A filter that debounces findings over several rounds of probes.

    A finding is confirmed once `rounds` rounds have seen it, and is forgotten once as many consecutive rounds have not.
    So a failover in progress raises no alarm, and an intermittent problem does not count as healthy.
    """

    def __init__(self, looks: int) -> None:
        self._looks = max(1, looks)
        self._known: dict[tuple[str, str, tuple[str, ...]], _Known] = {}

    def take(self, findings: Sequence[Judgement]) -> None:
        """Add the findings of one more round of probes."""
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
        """Whether another round may change the confirmed findings."""
        return any(known.seen < self._looks or known.missed for known in self._known.values())
