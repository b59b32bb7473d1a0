"""The packages that provide well-known OCF agents, for the message about a missing one."""

from __future__ import annotations

PACKAGE_BY_PROVIDER = {
    "heartbeat": "the package resource-agents (on Ubuntu, resource-agents-base and resource-agents-extra)",
    "pacemaker": "the package pacemaker-resource-agents (deb) or quorate-pacemaker (rpm)",
    "linbit": "the package drbd-utils (deb) or drbd-pacemaker (rpm)",
}
_AGENTS_BY_PROVIDER = {
    "heartbeat": "Dummy Filesystem IPaddr2 LVM-activate VirtualDomain apache exportfs galera mysql nfsserver nginx pgsql",
    "pacemaker": "ClusterMon Dummy HealthCPU HealthIOWait HealthSMART Stateful SysInfo attribute ifspeed ping",
    "linbit": "drbd",
}
_PACKAGE_BY_AGENT = {
    "ocf:heartbeat:pgsqlms": "the package resource-agents-paf",
    **{
        f"ocf:{provider}:{agent}": PACKAGE_BY_PROVIDER[provider]
        for provider, agents in _AGENTS_BY_PROVIDER.items()
        for agent in agents.split()
    },
}


def package_of(spec: str) -> str:
    """Return the words for the package of an agent such as `ocf:pacemaker:ping`, or "" if it is not known."""
    return _PACKAGE_BY_AGENT.get(spec, "")
