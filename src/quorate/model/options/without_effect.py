"""Cluster options of Pacemaker that do nothing here, and what is done instead. Whoever sets one is told so.

They are accepted, because scripts and old configurations set them.
"""

from __future__ import annotations

from .option import Option, ValueKind

_DEFAULTS = "it counts only with a schema before pacemaker-3.0"

WITHOUT_EFFECT: dict[str, str] = {
    "cluster-ipc-limit": "messages are not counted; a client is disconnected when too many bytes wait for it",
    "default-action-timeout": f"{_DEFAULTS}; set timeout in op_defaults",
    "default-resource-stickiness": f"{_DEFAULTS}; set resource-stickiness in rsc_defaults",
    "is-managed-default": f"{_DEFAULTS}; set is-managed in rsc_defaults",
    "election-timeout": "there are no elections: all members choose the same DC from the list of members",
    "join-integration-timeout": "joining has no time limit of its own; manager_stall_ms in quorate.toml limits a manager that hangs",
    "join-finalization-timeout": "joining has no time limit of its own; manager_stall_ms in quorate.toml limits a manager that hangs",
    "fence-reaction": "a node that learns of its own fencing always goes down at once, because other nodes start its resources",
    "fence-remote-without-quorum": "a side without quorum fences no remote node: the other side may have taken it over",
    "last-lrm-refresh": "every change of the configuration starts the scheduler",
    "load-threshold": "load is not measured; node-action-limit limits how many actions run at once on a node",
    "no-quorum-panic": "set no-quorum-policy",
    "pe-error-series-max": "all inputs of the scheduler are kept in one series; set pe-input-series-max",
    "pe-warn-series-max": "all inputs of the scheduler are kept in one series; set pe-input-series-max",
    "stonith-max-attempts": "a fencing that is needed is never given up; the pause between attempts grows to a minute",
}
SILENT = frozenset({"last-lrm-refresh"})  # tools write it by themselves: nobody need hear of it
_OTHER_NAMES = {
    "fencing-max-attempts": "stonith-max-attempts",
    "fencing-reaction": "fence-reaction",
    "crmd-integration-timeout": "join-integration-timeout",
    "crmd-finalization-timeout": "join-finalization-timeout",
    "election_timeout": "election-timeout",
    "default_action_timeout": "default-action-timeout",
    "default_resource_stickiness": "default-resource-stickiness",
    "is_managed_default": "is-managed-default",
}


_DEFAULTS_OF_PACEMAKER = {
    "cluster-ipc-limit": "500",
    "election-timeout": "2min",
    "join-integration-timeout": "3min",
    "join-finalization-timeout": "30min",
    "fence-reaction": "stop",
    "fence-remote-without-quorum": "false",
    "load-threshold": "80%",
    "pe-error-series-max": "-1",
    "pe-warn-series-max": "5000",
    "stonith-max-attempts": "10",
}


def default_of(name: str) -> str | None:
    """What Pacemaker's shell prints where such an option is not set."""
    return _DEFAULTS_OF_PACEMAKER.get(_OTHER_NAMES.get(name, name))


def without_effect(name: str) -> str | None:
    """Why this cluster option does nothing, or what to use instead; None when it does something or is not known."""
    return WITHOUT_EFFECT.get(_OTHER_NAMES.get(name, name))


def idle_options() -> tuple[Option, ...]:
    """The options without effect that Pacemaker still has. Any text is a value, because none is read."""
    return tuple(
        Option(name=name, kind=ValueKind.STRING, default=default, short="No effect in quorate", deprecated=True,
               long=f"{WITHOUT_EFFECT[name][0].upper()}{WITHOUT_EFFECT[name][1:]}.")
        for name, default in _DEFAULTS_OF_PACEMAKER.items()
    )  # fmt: skip
