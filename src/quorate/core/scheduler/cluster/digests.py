# Derived from Pacemaker (digest.c, pe_digest.c, bundle.c, pcmk_sched_actions.c): _EXCLUDED_FROM_DIGEST,
# needs_container_host_address, is_reloadable, _do_public_parameters_match.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Compares the parameter digests of a history entry with the configuration.

`host` is the node of a bundle's container. It is the address of a connection whose `addr` is `#uname`.
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.cib.digests import parameters_digest
from quorate.model.secrets import MASKED

from .queries import operation_settings, parameters
from .settings import NodeSettings, ResourceSettings
from .values import Entry

FULL_DIGEST, RESTART_DIGEST = "op-digest", "op-restart-digest"
_EXCLUDED_FROM_DIGEST = frozenset(("id", "crm_feature_set", "op-digest", "on_node", "on_node_uuid", "pcmk_external_ip"))


def needs_container_host_address(rsc: ResourceSettings) -> bool:
    return rsc.is_remote_connection and "container" in rsc.meta and parameters(rsc, None).get("addr") == "#uname"


def operation_parameters(
    rsc: ResourceSettings, node: NodeSettings | None, task: str, interval_ms: int, host: NodeSettings | None = None
) -> dict[str, str]:
    """Return what goes into an operation's digest: the agent's parameters, and the timeout if it recurs."""
    pairs = {
        name: value
        for name, value in {**parameters(rsc, node), **_own_parameters(rsc, task, interval_ms)}.items()
        if name not in _EXCLUDED_FROM_DIGEST and not name.startswith("CRM_meta_")
    }
    if host is not None and needs_container_host_address(rsc):
        pairs["addr"] = host.name
    if interval_ms:
        pairs["CRM_meta_timeout"] = str(operation_settings(rsc, node, task, interval_ms).timeout_ms)
    return pairs


def find_stale_digests(
    rsc: ResourceSettings, node: NodeSettings, entry: Entry, host: NodeSettings | None = None
) -> set[str]:
    """Return the names of the entry's digests that no longer match the parameters that they cover."""
    pairs = operation_parameters(rsc, node, entry.task, entry.interval_ms, host)
    stale = _compare_digests(rsc, entry, pairs)
    if stale and not entry.interval_ms:
        # Releases up to 0.4.0 let the resource's parameters override the operation's. An upgrade restarts nothing.
        values, names = parameters(rsc, node), _own_parameters(rsc, entry.task, 0)
        if overridden := {name: values[name] for name in names if name in values and name in pairs}:
            stale &= _compare_digests(rsc, entry, pairs | overridden)
    return stale


def _compare_digests(rsc: ResourceSettings, entry: Entry, pairs: Mapping[str, str]) -> set[str]:
    recorded = entry.xml.get
    fixed_names = recorded("op-force-restart")
    fixed = pairs if fixed_names is None else {name: pairs[name] for name in fixed_names.split() if name in pairs}
    stale = {
        name
        for name, covered in ((FULL_DIGEST, pairs), (RESTART_DIGEST, fixed))
        if (digest := recorded(name)) is not None and digest != parameters_digest(covered)
    }
    secrets = recorded("op-secure-params", "").split()
    if stale and _do_public_parameters_match(entry, pairs, secrets):
        if any(pairs.get(name) in ("****", MASKED) for name in secrets):  # It is a saved CIB.
            stale.clear()
        elif rsc.parameters_vary:
            stale.discard(FULL_DIGEST)
    return stale


def is_reloadable(rsc: ResourceSettings, entry: Entry) -> bool:
    """Return whether the agent can reload, and a reload gets all parameters of this one-time operation."""
    return RESTART_DIGEST in entry.xml.attrib and not _own_parameters(rsc, entry.task, 0)


def _own_parameters(rsc: ResourceSettings, task: str, interval_ms: int) -> dict[str, str]:
    op = rsc.definition.find_operation(task, interval_ms)
    return {} if op is None else rsc.definition.operation_parameters(op, task)


def _do_public_parameters_match(entry: Entry, pairs: Mapping[str, str], secrets: list[str]) -> bool:
    public_pairs = {name: value for name, value in pairs.items() if name not in (*secrets, "CRM_meta_timeout")}
    agent_pairs = {name: value for name, value in public_pairs.items() if not name.startswith("pcmk_")}
    return entry.xml.get("op-secure-digest") in (parameters_digest(public_pairs), parameters_digest(agent_pairs))
