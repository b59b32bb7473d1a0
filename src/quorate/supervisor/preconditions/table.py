"""The preconditions of an upgrade, by the names that they have in docs/operate/upgrade.md."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from quorate.model.messages.protocol import StatusReply

from . import fencing, services
from .facts import UpgradeFacts, Violation

Checks = Mapping[str, Callable[[UpgradeFacts], Iterator[Violation]]]

FROM_0_2: Checks = {
    "device-bans": fencing.check_bans,
    "device-role": fencing.check_roles,
    "device-parameters": fencing.check_parameters,
    "fixed-target": fencing.check_fixed_targets,
    "merged-levels": fencing.check_levels,
    "unlisted-node": fencing.check_unlisted_nodes,
    "limited-clone": services.check_limited_clones,
    "alarm-watchdog": fencing.check_watchdog_driver,
    "storage-fencing": fencing.check_storage_fencing,
    "custom-agent": fencing.check_custom_agents,
    "cycle-method": fencing.check_cycle_method,
    "short-delay": fencing.check_delays,
    "several-disks": fencing.check_quorum_disks,
    "remote-timeout": services.check_remote_timeouts,
    "remote-trust": services.check_remote_trust,
    "alert-values": services.check_alert_values,
}
FROM_0_1: Checks = {
    "missing-watchdog": fencing.check_watchdog_settings,
    "relaxed-requires": services.check_start_requirements,
    "client-silence": services.check_client_silence,
    "agent-owner": services.check_agent_owners,
}
# The early builds of 0.1.0 are those that do not support drills.
FROM_EARLY_0_1: Checks = {
    "ineffective-agent": fencing.check_ineffective_agents,
    "bundle-image": services.check_bundles,
    "acl-roles": services.check_acls,
    "nfs-clients": services.check_nfs_clients,
}


def select_checks(running_version: str, status: StatusReply | None = None) -> Checks:
    """Return the preconditions for an upgrade from this version. Without a status, a build counts as a late one."""
    if running_version.startswith("0.1."):
        is_early = status is not None and any(
            node.name == status.node and not node.supports_drills for node in status.nodes
        )
        return {**(FROM_EARLY_0_1 if is_early else {}), **FROM_0_1, **FROM_0_2}
    return FROM_0_2 if running_version.startswith("0.2.") else {}
