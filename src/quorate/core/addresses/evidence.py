"""Decides whose answer a probe has got, and whether answers can be trusted on this network.

A probe is evidence and never proof, because two kinds of network mislead it:
- On a *blind* network the nodes do not hear each other, although clients reach both.
- On a *proxied* network a switch answers with the holder's MAC from a table, also after the holder's death.

The nodes test for both while all is well. Any of four signs shows a proxy:
- The holder's own probe is answered with the holder's MAC.
- The same happens just after the holder has removed the address.
- The standby gets more answers than it has sent probes.
- The standby gets answers, but its probes never reach the holder.

A move, a new member or a reboot restarts these tests. So a proxy stays suspected until they have had time to find it again.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

import msgspec

from quorate.model.addresses.reports import MACS_MAX, ProbeVerdict
from quorate.model.ids import SECOND
from quorate.model.state.addresses import AddressMemory

from .interface import ClusterNodes, ConfiguredAddress, Observation
from .probing import ProbeRound

TEST_INTERVAL_NS = 5 * SECOND
SILENT_TESTS_FOR_BLIND = 2
UNHEARD_NS = 3 * TEST_INTERVAL_NS  # a standby that gets answers must have been heard within this time
CLEAN_TESTS_FOR_TRUST = 6  # twice as long as the slowest sign needs

_ProxySign = Literal["own-probe", "after-release", "duplicates", "unheard"]


class ProbeEvidence:
    """What this node knows about the network of one address."""

    def __init__(self, memory: AddressMemory, own_name: str) -> None:
        self.memory = memory
        self.foreign_mac = ""  # a machine that is no node has answered in the last test
        self._own_name = own_name
        # The sign after a release stays until the next release, because no other test can disprove it.
        self._proxy_signs: set[_ProxySign] = {"after-release"} if own_name in memory.proxied_by else set()
        self._standby_verdict: ProbeVerdict = "untested"
        self._silent_test_count = 0
        self._clean_test_count = 0  # since the last sign of a proxy
        self._expected_since: dict[str, int] = {}  # by standby: since when a probe of it is awaited

    @property
    def is_proxied(self) -> bool:
        return self._has_proxy_sign or self.memory.suspects_proxy

    @property
    def _has_proxy_sign(self) -> bool:
        return bool(self._proxy_signs or self.memory.proxied_by)

    @property
    def own_verdict(self) -> ProbeVerdict:
        return "proxied" if self._proxy_signs else self._standby_verdict

    def learn(self, address: ConfiguredAddress, nodes: ClusterNodes) -> None:
        """Remember the reports of the online nodes, because they are needed when those nodes are gone."""
        reports = {node: report for node, report in address.peer_reports.items() if report.ip == address.parameters.ip}
        macs = self.memory.macs | {node: report.macs[:MACS_MAX] for node, report in reports.items() if report.macs}
        proxied_by = {node for node in self.memory.proxied_by if node not in reports}
        proxied_by |= {node for node, report in reports.items() if report.verdict == "proxied"}
        self.memory = AddressMemory(
            was_served=self.memory.was_served or bool(address.holders),
            macs={node: node_macs for node, node_macs in sorted(macs.items()) if node in nodes.ids},
            proxied_by=tuple(sorted(proxied_by & nodes.ids.keys())),
            suspects_proxy=self.memory.suspects_proxy or bool(proxied_by),
        )

    def record_served(self) -> None:
        self.memory = msgspec.structs.replace(self.memory, was_served=True)

    def node_of(self, mac: str, nodes: ClusterNodes) -> str:
        """Return the other node that has this MAC, or "" for a foreign machine.

        An unknown MAC may be that of an absent node which has never reported its MACs.
        """
        owners = (node for node, macs in self.memory.macs.items() if mac in macs)
        unknown_nodes = (node for node in nodes.unproven if node not in self.memory.macs)
        return next(owners, "") or next(unknown_nodes, "")

    def restart_tests(self) -> None:
        """Forget the tests in progress, because the holder, the members or the carrier have changed."""
        self._proxy_signs &= {"after-release"}
        self._silent_test_count = self._clean_test_count = 0
        self._expected_since.clear()

    def on_probe_heard(self, node: str, now: int) -> None:
        if node in self._expected_since:
            self._expected_since[node] = now

    def judge_holder_test(
        self, probes: ProbeRound, seen: Observation, address: ConfiguredAddress, nodes: ClusterNodes, now: int
    ) -> None:
        self._standby_verdict = "untested"
        self._set_sign("own-probe", _has_own_mac(probes, seen))
        self._expected_since = {
            node: self._expected_since.get(node, now)
            for node, report in address.peer_reports.items()
            if report.verdict == "works"
        }
        self._set_sign("unheard", any(now - since > UNHEARD_NS for since in self._expected_since.values()))
        self._note_foreign_answer(probes.reply_macs, seen, address, nodes)
        self._count_test()

    def judge_standby_test(
        self, probes: ProbeRound, seen: Observation, address: ConfiguredAddress, nodes: ClusterNodes
    ) -> None:
        holder_macs = self.memory.macs.get(address.holders[0], ())
        if not holder_macs:
            return  # The holder's release does not report them, so its answer cannot be recognized.
        answer_counts = [probes.reply_macs.count(mac) for mac in holder_macs]
        self._set_sign("duplicates", max(answer_counts) > probes.sent_count)
        self._silent_test_count = 0 if any(answer_counts) else self._silent_test_count + 1
        if any(answer_counts):
            self._standby_verdict = "works"
        elif self._silent_test_count >= SILENT_TESTS_FOR_BLIND:
            self._standby_verdict = "blind"
        self._note_foreign_answer(probes.reply_macs, seen, address, nodes)
        self._count_test()

    def _count_test(self) -> None:
        self._clean_test_count = 0 if self._has_proxy_sign else self._clean_test_count + 1
        is_suspected = self.is_proxied and self._clean_test_count < CLEAN_TESTS_FOR_TRUST
        self.memory = msgspec.structs.replace(self.memory, suspects_proxy=is_suspected)

    def suspend_standby_test(self) -> None:
        """Withdraw the verdict, because this node sends no probes that the holder could expect."""
        if self._standby_verdict == "works":
            self._standby_verdict = "untested"

    def judge_release_test(self, probes: ProbeRound, seen: Observation) -> None:
        is_answered = _has_own_mac(probes, seen)
        self._set_sign("after-release", is_answered)
        proxied_by = {*self.memory.proxied_by} - {self._own_name} | ({self._own_name} if is_answered else set())
        self.memory = msgspec.structs.replace(self.memory, proxied_by=tuple(sorted(proxied_by)))

    def _set_sign(self, sign: _ProxySign, is_present: bool) -> None:
        if is_present:
            self._proxy_signs.add(sign)
        else:
            self._proxy_signs.discard(sign)

    def _note_foreign_answer(
        self, macs: Iterable[str], seen: Observation, address: ConfiguredAddress, nodes: ClusterNodes
    ) -> None:
        if any(node not in self.memory.macs for node in address.holders if node != nodes.own_name):
            return
        self.foreign_mac = min(
            (mac for mac in macs if mac not in seen.macs and not self.node_of(mac, nodes)), default=""
        )


def _has_own_mac(probes: ProbeRound, seen: Observation) -> bool:
    """Return whether a reply has the MAC of the probing NIC. A kernel never hears its own probe on that NIC."""
    return bool(seen.macs) and seen.macs[0] in probes.reply_macs
