"""Finds MTU problems that may explain why a node was lost, for the incident report.

The report is built from the recorded inputs of one node, the *recording node*. `MtuHistory` is fed with the relevant
inputs in order. When a node is lost, it describes the MTU problems on the paths from and to that node.
"""

from __future__ import annotations

from quorate.model.engine import group
from quorate.model.state import link_faults
from quorate.model.state.link_faults import KnownLinkFault
from quorate.model.words import in_words, problem_and_remedy

_DIAGNOSIS_TTL_NS = 5 * group.DIAGNOSIS_INTERVAL_NS // 2  # a diagnosis is repeated as long as it applies


class MtuHistory:
    """Tracks the link faults that are known at the current point of the recording.

    There are two sources. Each node publishes its link faults in a node attribute, but that update may not get through
    a broken path. So the diagnoses of the recording node's own membership layer are tracked too.
    """

    def __init__(self) -> None:
        self._published_faults: dict[str, tuple[KnownLinkFault, ...]] = {}
        self._diagnosed_faults: dict[tuple[str, str, str], tuple[int, KnownLinkFault]] = {}  # by code, link and peer

    def on_attribute(self, node: str, value: str | None) -> None:
        self._published_faults[node] = link_faults.decode_faults(value)

    def on_diagnosis(self, at: int, diagnosis: group.Diagnosis, peer: str) -> None:
        link = diagnosis.link or ""
        # a measured MTU limit on the path, or large heartbeats that do not arrive
        if diagnosis.code in (link_faults.SMALL_MTU, link_faults.LARGE_PACKETS_LOST):
            self._diagnosed_faults[diagnosis.code, link, peer] = (
                at,
                link_faults.fault_from_diagnosis(diagnosis.code, link, peer, diagnosis.fields),
            )
        elif diagnosis.code == group.MTU_RESTORED:
            self._diagnosed_faults.pop((diagnosis.fields.get("ended", ""), link, peer), None)

    def shift_times(self, step: int) -> None:
        """Follow a step of the wall clock."""
        self._diagnosed_faults = {key: (at + step, fault) for key, (at, fault) in self._diagnosed_faults.items()}

    def on_node_lost(self, at: int, node: str, local_node: str) -> str:
        """Forget what a lost node has published, and describe the faults of the paths from and to it.

        Return "" if there are none. `local_node` is the recording node.
        """
        recent_faults = tuple(
            fault for seen_at, fault in self._diagnosed_faults.values() if at - seen_at <= _DIAGNOSIS_TTL_NS
        )
        faults = {**self._published_faults, local_node: (*self._published_faults.get(local_node, ()), *recent_faults)}
        self._published_faults.pop(node, None)
        return ". ".join(
            in_words(problem_and_remedy(message)[0]) for message in link_faults.format_mtu_faults(faults, node)
        )
