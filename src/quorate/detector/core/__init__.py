"""The rules of the split-brain detector: a pure function from observations of nodes and virtual IPs to findings.

The probes that make the observations are in `detector/probes`. The *primary* is the node that should hold a virtual IP,
and a *standby* is a node that should not (this is not Pacemaker's standby mode).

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

from quorate.model.sentences import LocalizedText, say

# The observations of one round of probes from outside the cluster. Unknown is a separate value, because a failed probe
# proves nothing.


class ProbeAnswer(enum.Enum):
    YES = "yes"
    NO = "no"
    UNKNOWN = "unknown"


class ExpectedNodeRole(enum.Enum):
    PRIMARY = "primary"
    STANDBY = "standby"
    ANY = "any"  # no node is preferred: two holders are an error, but either node may be the holder


class NodeObservation(msgspec.Struct, frozen=True, kw_only=True):
    """What the probes observed of one node."""

    name: str
    role: ExpectedNodeRole = ExpectedNodeRole.ANY
    alive: ProbeAnswer = ProbeAnswer.UNKNOWN
    macs: frozenset[str] = frozenset()
    services: Mapping[str, ProbeAnswer] = msgspec.field(default_factory=dict)  # whether each service answers, by name
    # a service was probed at a virtual IP, so another node may have given the answer
    has_virtual_ip_service: bool = msgspec.field(default=False, name="has_shared")
    # whether the node holds each address, by address, as reported by a command on the node
    held_addresses: Mapping[str, ProbeAnswer] = msgspec.field(name="holds", default_factory=dict)
    # the DC according to this node; "" for none, None if it was not asked or did not answer
    dc: str | None = None
    # whether it reports that it holds each lock, by name
    locks: Mapping[str, ProbeAnswer] = msgspec.field(default_factory=dict)


class AddressObservation(msgspec.Struct, frozen=True, kw_only=True):
    """What the probes observed of one virtual IP (floating IP)."""

    address: str
    macs: frozenset[str] = frozenset()  # all MAC addresses that answered for it
    # False if the address could not be probed on its own network
    was_probed: bool = msgspec.field(default=True, name="could_ask")
    primary: str = ""  # the node that should hold it, if the roles do not determine that


class ProbeFailure(msgspec.Struct, frozen=True, kw_only=True):
    """A probe that could not be run."""

    subject: str
    problem: str


class ClusterObservation(msgspec.Struct, frozen=True, kw_only=True):
    nodes: tuple[NodeObservation, ...]
    addresses: tuple[AddressObservation, ...]
    failures: tuple[ProbeFailure, ...] = ()


class PluginState(enum.IntEnum):
    """The exit codes of monitoring plugins."""

    OK = 0
    WARNING = 1
    SPLIT_BRAIN = 2
    UNKNOWN = 3


# RFC 5798: prefixes of the virtual MAC address that the current VRRP master uses; the router id follows
_VIRTUAL_MACS = ("00:00:5e:00:01:", "00:00:5e:00:02:")
_SEVERITY_RANK = {PluginState.OK: 0, PluginState.UNKNOWN: 1, PluginState.WARNING: 2, PluginState.SPLIT_BRAIN: 3}


class DetectorFinding(msgspec.Struct, frozen=True, kw_only=True):
    """One finding of the detector. The texts of `problem` and `remedy` are in `quorate.model.words`."""

    state: PluginState
    code: str
    subject: str  # an address, a lock or a node
    problem: LocalizedText  # the description of the problem
    remedy: LocalizedText = ""
    nodes: tuple[str, ...] = ()

    @property
    def key(self) -> tuple[str, str, tuple[str, ...]]:
        return (self.code, self.subject, self.nodes)


def worst_state(findings: Sequence[DetectorFinding]) -> PluginState:
    return max((finding.state for finding in findings), key=_SEVERITY_RANK.__getitem__, default=PluginState.OK)


def check_observation(observation: ClusterObservation) -> tuple[DetectorFinding, ...]:
    """Return the findings for an observation: the worst first, then in the order of nodes and addresses."""
    findings: list[DetectorFinding] = []
    for address in observation.addresses:
        findings += _check_address(address, observation.nodes)
    findings += _check_dcs(observation.nodes)
    findings += _check_locks(observation.nodes)
    findings += _check_liveness(observation.nodes)
    findings += [
        DetectorFinding(
            state=PluginState.UNKNOWN,
            code="look-failed",
            subject=failure.subject,
            problem=failure.problem,
            remedy=say("detector.make-it-possible"),
        )
        for failure in observation.failures
    ]
    return _worst_first(findings)


def _worst_first(findings: Iterable[DetectorFinding]) -> tuple[DetectorFinding, ...]:
    return tuple(sorted(findings, key=lambda finding: -_SEVERITY_RANK[finding.state]))


def address_holders(address: AddressObservation, nodes: Sequence[NodeObservation]) -> tuple[str, ...]:
    """Return the nodes that certainly hold the address, because they report it or their NIC answers for it."""
    return tuple(
        node.name
        for node in nodes
        if node.held_addresses.get(address.address) is ProbeAnswer.YES or (node.macs & address.macs)
    )


def _check_address(address: AddressObservation, nodes: Sequence[NodeObservation]) -> Iterator[DetectorFinding]:
    holder_names = address_holders(address, nodes)
    holder_nodes = [node for node in nodes if node.name in holder_names]
    unknown_macs = address.macs - {mac for node in nodes for mac in node.macs}
    virtual_macs = {mac for mac in unknown_macs if mac.startswith(_VIRTUAL_MACS)}
    answers = {node.held_addresses.get(address.address, ProbeAnswer.UNKNOWN) for node in nodes}
    if virtual_macs and answers != {ProbeAnswer.NO}:
        unknown_macs -= virtual_macs
        if ProbeAnswer.UNKNOWN in answers:
            yield DetectorFinding(
                state=PluginState.UNKNOWN,
                code="look-failed",
                subject=address.address,
                problem=say("detector.virtual-mac", address=address.address),
                remedy=say("detector.ask-nodes"),
            )
    yield from _check_duplicates(address, holder_nodes, unknown_macs)
    primaries = [node for node in nodes if _is_primary(node, address)]
    for node in holder_nodes:
        if primaries and not _is_primary(node, address):
            yield _standby_finding(address, node, primaries)
    all_macs_known = all(node.macs for node in nodes)
    if unknown_macs and all_macs_known:
        yield DetectorFinding(
            state=PluginState.WARNING,
            code="stranger-holds",
            subject=address.address,
            problem=say("detector.stranger-holds", address=address.address, macs=tuple(sorted(unknown_macs))),
            remedy=say("detector.find-stranger"),
        )
    non_holders = [node for node in nodes if node.held_addresses.get(address.address) is ProbeAnswer.NO]
    nobody_answers = address.was_probed and not address.macs
    if not holder_names and not address.macs and (nobody_answers or (nodes and len(non_holders) == len(nodes))):
        yield DetectorFinding(
            state=PluginState.WARNING,
            code="nobody-holds",
            subject=address.address,
            problem=say("detector.nobody-holds", address=address.address),
            remedy=say("detector.see-why-nowhere"),
        )


def _is_primary(node: NodeObservation, address: AddressObservation) -> bool:
    return node.name == address.primary if address.primary else node.role is ExpectedNodeRole.PRIMARY


def _check_duplicates(
    address: AddressObservation, holder_nodes: Sequence[NodeObservation], unknown_macs: frozenset[str]
) -> Iterator[DetectorFinding]:
    # By the kernel's default, two NICs of one node on the same network both answer for its address. That is not a
    # duplicate.
    owners = {node.name for node in holder_nodes if node.macs & address.macs}
    if len(address.macs) > 1 and (len(owners) + len(unknown_macs) > 1):
        yield DetectorFinding(
            state=PluginState.SPLIT_BRAIN,
            code="duplicate-address",
            subject=address.address,
            problem=say("detector.duplicate-address", address=address.address, macs=tuple(sorted(address.macs))),
            remedy=say("detector.cut-one-off"),
            nodes=tuple(sorted(owners)),
        )
    if len(holder_nodes) > 1:
        names = tuple(node.name for node in holder_nodes)
        yield DetectorFinding(
            state=PluginState.SPLIT_BRAIN,
            code="two-holders",
            subject=address.address,
            problem=say("detector.two-holders", nodes=names, address=address.address),
            remedy=say("detector.cut-one-off"),
            nodes=names,
        )


def _standby_finding(
    address: AddressObservation, node: NodeObservation, primaries: Sequence[NodeObservation]
) -> DetectorFinding:
    serving_primaries = [primary for primary in primaries if _is_serving(primary)]
    if serving_primaries:
        serving_primary = serving_primaries[0]
        return DetectorFinding(
            state=PluginState.SPLIT_BRAIN,
            code="split-brain",
            subject=address.address,
            problem=say("detector.split-brain", node=node.name, address=address.address, primary=serving_primary.name),
            remedy=say("detector.stop-one-side", node=node.name),
            nodes=(node.name, serving_primary.name),
        )
    names = tuple(primary.name for primary in primaries)
    return DetectorFinding(
        state=PluginState.WARNING,
        code="standby-holds",
        subject=address.address,
        problem=say("detector.standby-holds", node=node.name, address=address.address, primaries=names),
        remedy=say("detector.see-primaries", primaries=names),
        nodes=(node.name,),
    )


def _is_serving(node: NodeObservation) -> bool:
    """Return whether the node and each of its services are certainly alive."""
    has_own_answers = not node.has_virtual_ip_service
    return (
        node.alive is ProbeAnswer.YES
        and has_own_answers
        and all(truth is ProbeAnswer.YES for truth in node.services.values())
    )


def _check_dcs(nodes: Sequence[NodeObservation]) -> Iterator[DetectorFinding]:
    claimants = tuple(node.name for node in nodes if node.dc == node.name)
    named_dcs = {node.dc for node in nodes if node.dc}
    if len(claimants) > 1:
        yield DetectorFinding(
            state=PluginState.SPLIT_BRAIN,
            code="two-dcs",
            subject="DC",
            problem=say("detector.two-dcs", nodes=claimants),
            remedy=say("detector.stop-part-without-quorum"),
            nodes=claimants,
        )
    elif len(named_dcs) > 1:
        statements = tuple(say("detector.names-dc", node=node.name, dc=node.dc) for node in nodes if node.dc)
        yield DetectorFinding(
            state=PluginState.WARNING,
            code="dc-unclear",
            subject="DC",
            problem=say("detector.dc-unclear", said=statements),  # `said`: which DC each node names
            remedy=say("detector.wait-for-dc"),
        )


def _check_locks(nodes: Sequence[NodeObservation]) -> Iterator[DetectorFinding]:
    for lock in dict.fromkeys(name for node in nodes for name in node.locks):
        holder_names = tuple(node.name for node in nodes if node.locks.get(lock) is ProbeAnswer.YES)
        if len(holder_names) > 1:
            yield DetectorFinding(
                state=PluginState.SPLIT_BRAIN,
                code="two-lock-holders",
                subject=lock,
                problem=say("detector.two-lock-holders", nodes=holder_names, lock=lock),
                remedy=say("detector.ask-lock"),
                nodes=holder_names,
            )


def _check_liveness(nodes: Sequence[NodeObservation]) -> Iterator[DetectorFinding]:
    for node in nodes:
        if node.alive is ProbeAnswer.NO:
            yield DetectorFinding(
                state=PluginState.WARNING,
                code="node-silent",
                subject=node.name,
                problem=say("detector.node-silent", node=node.name),
                remedy=say("detector.see-node"),
                nodes=(node.name,),
            )
            continue
        for service, truth in node.services.items():
            if truth is ProbeAnswer.NO and node.role is not ExpectedNodeRole.STANDBY:
                yield DetectorFinding(
                    state=PluginState.WARNING,
                    code="service-silent",
                    subject=f"{node.name}/{service}",
                    problem=say("detector.service-silent", node=node.name, service=service),
                    remedy=say("detector.see-service"),
                    nodes=(node.name,),
                )


class _TrackedFinding(msgspec.Struct):
    finding: DetectorFinding
    seen_rounds: int = 0  # number of rounds that saw it
    missed_rounds: int = 0  # consecutive rounds that did not see it


class FindingDebouncer:
    """A filter that debounces findings over several rounds of probes.

    A finding is confirmed once `rounds` rounds have seen it, and is forgotten once as many consecutive rounds have not.
    So a failover in progress raises no alarm, and an intermittent problem does not count as healthy.
    """

    def __init__(self, rounds: int) -> None:
        self._rounds = max(1, rounds)
        self._tracked: dict[tuple[str, str, tuple[str, ...]], _TrackedFinding] = {}

    def add_round(self, findings: Sequence[DetectorFinding]) -> None:
        """Add the findings of one more round of probes."""
        for tracked in self._tracked.values():
            tracked.missed_rounds += 1
        for key, finding in {finding.key: finding for finding in findings}.items():
            tracked = self._tracked.setdefault(key, _TrackedFinding(finding))
            tracked.finding, tracked.seen_rounds, tracked.missed_rounds = finding, tracked.seen_rounds + 1, 0
        self._tracked = {key: tracked for key, tracked in self._tracked.items() if tracked.missed_rounds < self._rounds}

    @property
    def confirmed_findings(self) -> tuple[DetectorFinding, ...]:
        return _worst_first(
            tracked.finding for tracked in self._tracked.values() if tracked.seen_rounds >= self._rounds
        )

    @property
    def unconfirmed_findings(self) -> tuple[DetectorFinding, ...]:
        return _worst_first(tracked.finding for tracked in self._tracked.values() if tracked.seen_rounds < self._rounds)

    @property
    def needs_another_round(self) -> bool:
        """Whether another round may change the confirmed findings."""
        return any(tracked.seen_rounds < self._rounds or tracked.missed_rounds for tracked in self._tracked.values())
