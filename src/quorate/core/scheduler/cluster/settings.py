# Derived from Pacemaker (utils.c): may_fence.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""What the configuration says about the cluster, a node, a resource or an operation, whatever their state is.

`Cluster`, `Node` and `Resource` extend these values with the state.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Protocol

import msgspec

from quorate.model.cib.overlap import OverlapDeclarations
from quorate.model.cib.resolved import ResolvedResource
from quorate.model.options import ClusterOptions

from .reasons import Message
from .terms import MultipleActive, NodeKind, OnFail, QuorumPolicy, Requires, ResourceVariant, Role

if TYPE_CHECKING:
    from lxml import etree

    from ..policy import Policy


class ClusterSettings(msgspec.Struct, frozen=True, eq=False):
    """What applies to all resources. `options` has the cluster options that are not repeated here."""

    now: int  # The time of the run, in wall-clock seconds.
    cib: etree._Element
    policy: Policy
    options: ClusterOptions
    has_quorum: bool
    quorum_policy: QuorumPolicy
    fencing_enabled: bool
    have_fencing_device: bool
    enable_unfencing: bool
    symmetric: bool
    maintenance_mode: bool
    stop_all: bool
    lacks_split_brain_protection: bool  # There are two nodes, and neither fencing nor an arbiter.
    overlaps: OverlapDeclarations
    suspended_ids: frozenset[str]  # See `model/cib/uncommitted_overlaps`.

    def may_fence(self, node: NodeSettings, is_online: bool) -> bool:
        """Return whether this partition may fence a cluster or remote node. Without quorum, only its own members."""
        has_right = self.has_quorum or self.quorum_policy is QuorumPolicy.IGNORE
        return (
            self.fencing_enabled
            and self.have_fencing_device
            and (has_right or (is_online and not node.is_remote_or_guest))
        )


class NodeSettings(msgspec.Struct, frozen=True, eq=False):
    """The identity and the attributes of a node."""

    index: int  # The position in `Cluster.nodes`.
    id: str
    name: str
    kind: NodeKind
    is_remote_or_guest: bool
    is_dc: bool
    base_score: int  # The `score` attribute of the node's element.
    attributes: Mapping[str, str]
    utilization: Mapping[str, str]


class OperationSettings(msgspec.Struct, frozen=True):
    """The effective settings of one operation of a resource."""

    meta: Mapping[str, str]  # Goes into the graph as `CRM_meta_*`. Times are in milliseconds.
    timeout_ms: int
    on_fail: OnFail
    has_explicit_on_fail: bool
    role_after_failure: Role
    parameters: Mapping[str, str]  # The parameters for this operation only.
    messages: Sequence[Message] = ()  # What is wrong with the configured values.


class ConfiguredOperation(msgspec.Struct, frozen=True, eq=False):
    """An `<op>` element of a resource."""

    xml: etree._Element
    name: str | None
    interval_ms: int
    enabled: bool
    role: Role  # UNKNOWN if the role is missing or invalid.


class CloneInfo(msgspec.Struct, frozen=True):
    """The settings of a clone."""

    clone_max: int
    has_explicit_max: bool  # Otherwise `clone_max` is the number of nodes.
    clone_node_max: int
    clone_min: int
    promoted_max: int
    promoted_node_max: int
    ordered: bool
    child_xml: etree._Element


class AgentSettings(Protocol):
    """Reads on demand what a resource's agent is called with. The instances of a clone share it."""

    def parameters(self, node: NodeSettings | None) -> Mapping[str, str]: ...

    def operation(
        self, rsc: ResourceSettings, node: NodeSettings | None, task: str, interval_ms: int
    ) -> OperationSettings: ...


class ResourceSettings(msgspec.Struct, frozen=True, eq=False):
    """The meaning of a resource's element. It is the same for all instances of a clone."""

    kind: ResourceVariant
    xml: etree._Element  # The configured element, with its template applied.
    definition: ResolvedResource  # Its `id` has no instance number.
    agent_settings: AgentSettings
    agent_class: str
    agent_provider: str | None
    agent_type: str
    meta: Mapping[str, str]
    configured_operations: Sequence[ConfiguredOperation]
    utilization: Mapping[str, int]
    parameters_vary: bool  # Rules may make the parameters depend on the node.
    clone: CloneInfo | None

    priority: int
    stickiness: int
    migration_threshold: int
    failure_timeout_ms: int
    remote_reconnect_ms: int
    multiple_active: MultipleActive
    requires: Requires
    is_requires_suspended: bool  # Its relaxed `requires` has no effect, because other nodes may lack it.
    target_role: Role  # UNKNOWN if it is not set, or is "Started".

    critical: bool
    unique: bool  # False for an anonymous clone and its instances.
    promotable: bool  # It is a promotable clone. For an instance, ask `top`.
    notify: bool
    is_fencing_device: bool
    is_unfencing_device: bool
    is_remote_connection: bool
    is_harmless: bool  # It is a primitive to which `overlap=harmless` applies.

    # In a `Resource`, the state may override these.
    managed: bool
    maintenance: bool
    migratable: bool

    @property
    def agent(self) -> str:
        """The agent as `class[:provider]:type`."""
        return self.definition.agent

    @property
    def skips_fencing(self) -> bool:
        """Whether the resource is harmless, and no `requires` makes it wait for fencing nevertheless."""
        return self.is_harmless and self.requires < Requires.FENCING
