"""Builds the warnings of the status that quorum is at risk, or that a fence device is in doubt."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec

from quorate.core.arbitration.interface import ArbitrationView
from quorate.core.fencing.device_checks import failed_checks_of
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import ArbiterAnswers, Electorate, QuorumFacts, check_quorum
from quorate.core.replication.refuted import refuted_devices
from quorate.core.replication.state import ReplicatedState
from quorate.model.arbiters import Verdict
from quorate.model.fencing.advice import ineffective_devices
from quorate.model.fencing.configuration import read_devices
from quorate.model.sentences import Sentence, say

from ..cluster import ClusterView

_KEEP_RUNNING_POLICIES = ("ignore", "freeze")  # values of `no-quorum-policy` that stop nothing when quorum is lost


def quorum_at_risk_banner(cluster: ClusterView, arbitration: ArbitrationView, now: int) -> Sentence | None:
    """Return a warning if the loss of one more node would cost the quorum, or else None.

    There is no warning while all nodes are present, because the number of tolerated failures then depends only on the
    configuration.
    """
    rights, presences, electorate = cluster.situation.rights, cluster.state.presences, cluster.electorate
    offline_nodes = tuple(
        name
        for name in electorate.votes
        if presences.get(name) not in (Presence.ONLINE, Presence.JOINING, Presence.IN_GRACE_PERIOD)
    )
    if not rights.quorate or not offline_nodes or rights.policy in _KEEP_RUNNING_POLICIES:
        return None
    arbiter_verdicts = arbitration.status(now)
    if all(
        arbiter_state.last_answer is None or arbiter_state.last_answer.verdict is not Verdict.SILENT
        for arbiter_state in arbitration.states
        if arbiter_state.is_voter
    ):
        # All arbiters (external tie-breakers) are reachable, so assume that they would grant their votes.
        arbiter_verdicts = msgspec.structs.replace(arbiter_verdicts, granted_votes=electorate.arbiter_votes)
    online_nodes = [name for name in electorate.votes if presences.get(name) is Presence.ONLINE]
    if len(online_nodes) < 2 or all(
        _keeps_quorum_without(electorate, presences, name, arbiter_verdicts) for name in online_nodes
    ):
        return None
    return say("manager.thin-quorum", nodes=offline_nodes)


def _keeps_quorum_without(
    electorate: Electorate, presences: Mapping[str, Presence], lost_node: str, arbiter_verdicts: ArbiterAnswers
) -> bool:
    """Return whether the partition would keep its quorum if the node `lost_node` failed."""
    facts = QuorumFacts(
        presences={**presences, lost_node: Presence.LOST},
        has_seen_all_nodes=True,
        synced=True,
        writable=True,
        policy="stop",
        arbiter_answers=arbiter_verdicts,
    )
    return check_quorum(electorate, facts)[0]


def untrusted_device_banners(state: ReplicatedState) -> Iterator[Sentence]:
    """Yield a banner for each fence device that has failed a check, or is not used because its success proves nothing.

    In that case, either its agent does not really fence a node, or it once claimed to have fenced a node that kept running.
    """
    devices = read_devices(state.cib)
    for device, _ in ineffective_devices(state.cib, devices):
        yield say("manager.device-ends-nobody", device=device.id, agent=device.agent)
    false_confirmations = refuted_devices(state)
    for device in devices:
        if device.id in false_confirmations:
            yield say("manager.device-lied", device=device.id, node=false_confirmations[device.id])
    device_ids = {device.id for device in devices}
    for node in sorted(
        name for name, record in state.nodes.items() if record.id and record.presence is Presence.ONLINE
    ):
        for check in (check for check in failed_checks_of(state.cib, node) if check.device in device_ids):
            if check.reason:
                yield say(
                    "manager.device-unreachable", node=node, device=check.device, target=check.target, why=check.reason
                )
            else:
                yield say("manager.device-says-off", device=check.device, target=check.target)
