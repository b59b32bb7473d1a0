"""Digests of operation parameters, as history entries carry them: has the configuration of what ran changed since?"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import TYPE_CHECKING

from quorate.model.cib.digests import parameters_digest
from quorate.model.fencing.devices import is_of_every_device
from quorate.model.secrets import MASKED

from ..working_set import Action, Node, Resource, WorkingSet
from ..working_set.parts import current_node
from .operations import operation_settings
from .resource_options import parameters

if TYPE_CHECKING:
    from lxml import etree

_DROPPED = frozenset(("id", "crm_feature_set", "op-digest", "on_node", "on_node_uuid", "pcmk_external_ip"))

_SECRET = frozenset(("passwd", "password", "user"))


class DigestMatch(enum.Enum):
    MATCH = 0
    RESTART = 1  # a parameter that needs a restart
    ALL = 2  # some parameter
    UNKNOWN = 3  # the entry has no digest


def digest_of(pairs: Mapping[str, str]) -> str:
    """The digest of these parameters, as the executor records it."""
    return parameters_digest(pairs)


def operation_parameters(ws: WorkingSet, rsc: Resource, node: Node | None, task: str, interval_ms: int) -> dict[str, str]:
    """What counts for an operation's digest: the agent's parameters, and for recurring ones the timeout."""
    settings = operation_settings(ws, rsc, node, task, interval_ms)
    found = {
        name: value for name, value in parameters(ws, rsc, node).items()
        if name not in _DROPPED and not name.startswith("CRM_meta_")
    }
    if rsc.is_remote_connection and found.get("addr") == "#uname" and rsc.container is not None:
        host = rsc.container.assigned or current_node(rsc.container)
        if host is not None:
            found["addr"] = host.name
    for name, value in settings.extra.items():
        found.setdefault(name, value)
    if interval_ms:
        found["CRM_meta_timeout"] = str(settings.timeout_ms)
    return found


def compare(ws: WorkingSet, rsc: Resource, node: Node, entry: etree._Element, task: str, interval_ms: int) -> DigestMatch:
    """How the entry's digests compare with the configuration of now."""
    secure = entry.get("op-secure-digest")
    if secure is not None and _is_masked(ws, rsc, node, entry) and _is_the_rest_equal(ws, rsc, node, entry, task, interval_ms):
        return DigestMatch.MATCH
    recorded = entry.get("op-digest")
    restart = entry.get("op-restart-digest")
    pairs: dict[str, str] | None = None
    if restart is not None:
        pairs = operation_parameters(ws, rsc, node, task, interval_ms)
        names = entry.get("op-force-restart")
        kept = pairs if names is None else {name: value for name, value in pairs.items() if f" {name} " in names}
        if digest_of(kept) != restart:
            return DigestMatch.RESTART
    if recorded is None:
        return DigestMatch.UNKNOWN
    parameters(ws, rsc, node)  # tells whether they vary by node
    # instances of a clone are one definition
    key = (rsc.parameters_vary, rsc.xml, node.index if rsc.parameters_vary else -1, task, interval_ms)
    cache: dict[object, str] = ws.extra.setdefault("digests", {})
    current = cache.get(key)
    if current is None:
        current = digest_of(pairs if pairs is not None else operation_parameters(ws, rsc, node, task, interval_ms))
        cache[key] = current
    if current == recorded:
        return DigestMatch.MATCH
    if secure is not None and rsc.parameters_vary and _is_the_rest_equal(ws, rsc, node, entry, task, interval_ms):
        return DigestMatch.MATCH
    if interval_ms == 0 and operation_settings(ws, rsc, node, task, interval_ms).extra:
        return DigestMatch.RESTART
    return DigestMatch.ALL


def _is_masked(ws: WorkingSet, rsc: Resource, node: Node, entry: etree._Element) -> bool:
    """Whether this is a saved CIB whose secrets were replaced: what is not secret has to tell."""
    found = parameters(ws, rsc, node)
    return any(found.get(name) in ("****", MASKED) for name in (entry.get("op-secure-params") or "").split())


def _is_the_rest_equal(ws: WorkingSet, rsc: Resource, node: Node, entry: etree._Element, task: str, interval_ms: int) -> bool:
    names = entry.get("op-secure-params") or ""
    pairs = operation_parameters(ws, rsc, node, task, interval_ms)
    pairs.pop("CRM_meta_timeout", None)
    kept = {name: value for name, value in pairs.items() if f" {name} " not in names}
    return entry.get("op-secure-digest") in (digest_of(kept), digest_of({n: v for n, v in kept.items() if not n.startswith("pcmk_")}))


def add_fencing_digests(ws: WorkingSet, action: Action, node: Node) -> None:
    """Say with which parameters of the unfencing devices it is done; changed ones ask for unfencing anew."""
    everything, secure = "", ""
    recorded = (node.attributes.get("#digests-all") or "").split(",")
    recorded_secure = (node.attributes.get("#digests-secure") or "").split(",")
    for rsc in ws.all_resources:
        if not rsc.is_unfencing_device:
            continue
        pairs = parameters(ws, rsc, node)
        public = {name: value for name, value in pairs.items() if name not in _SECRET and not is_of_every_device(name)}
        all_entry = f"{rsc.id}:{rsc.agent_type}:{digest_of(pairs)}"
        secure_entry = f"{rsc.id}:{rsc.agent_type}:{digest_of(public)}"
        everything += all_entry + ","
        secure += secure_entry + ","
        if (
            node.is_remote and action.meta.get("stonith_action") == "on"
            and all_entry not in recorded and secure_entry not in recorded_secure
        ):
            action.require(f"the definition of {rsc.id} changed")
    action.meta["digests_all"] = everything
    action.meta["digests_secure"] = secure


def needs_host_name(ws: WorkingSet, rsc: Resource) -> bool:
    """Whether the address of a remote connection is that of the container's host, which is not decided yet."""
    return rsc.is_remote_connection and rsc.container is not None and parameters(ws, rsc, None).get("addr") == "#uname"
