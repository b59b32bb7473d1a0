"""Puts an `AddressTrouble` into words, for the status and for `quorate explain`."""

from __future__ import annotations

from quorate.model.sentences import Sentence, say

from .reports import AddressTrouble


def format_trouble(node: str, trouble: AddressTrouble) -> Sentence:
    """Return why `node` cannot serve the address, or ranks behind other nodes."""
    if not trouble.cannot_serve:
        reasons = [
            say("address.check-fails", check=check.name, node=node, result=check.result)
            for check in trouble.failed_checks
        ]
        reasons += [say("address.flapping", nic=trouble.nic, node=node)] * trouble.is_flapping
        return say("address.degraded", reasons=tuple(reasons)) if reasons else say("address.settling", node=node)
    obstacle = trouble.obstacle
    if obstacle is None or trouble.is_nic_gone:
        return format_disconnection(node, trouble)
    if obstacle.kind == "node":
        return say("harmless.node-answers", holder=obstacle.node, ip=trouble.ip, node=node)
    if obstacle.kind == "foreign":
        return say("harmless.foreign-answers", mac=obstacle.mac, ip=trouble.ip)
    return say("harmless.cannot-ask", why=format_disconnection(node, trouble), ip=trouble.ip)


def format_disconnection(node: str, trouble: AddressTrouble) -> Sentence:
    """Return why clients cannot reach `node`."""
    if trouble.is_unreachable:
        return say("address.no-answer", nic=trouble.nic, node=node)
    if trouble.is_nic_missing:
        return say("harmless.no-such-interface", nic=trouble.nic, node=node)
    if trouble.nic and not trouble.is_nic_gone:
        return say("harmless.no-carrier", nic=trouble.nic, node=node)
    return say("harmless.no-interface", ip=trouble.ip, node=node)
