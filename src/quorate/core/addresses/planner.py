"""Derives the address table's plan from the manager's state.

The driver asks after each batch of events, so the work is cached. The configuration is read only when a section that
matters has changed, and a cluster without virtual IPs costs one comparison.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec

from quorate.core.events import ClusterSituation
from quorate.core.quorum.conditions import StopEvidence, is_present, stop_evidence
from quorate.core.replication.state import ReplicatedState
from quorate.core.scheduler.outcome import filter_unmanaged
from quorate.model.addresses.checks import TrackedChecks
from quorate.model.addresses.parameters import (
    AddressParameterError,
    AddressParameters,
    parse_address_parameters,
    parse_stock_parameters,
)
from quorate.model.addresses.reports import (
    ADDRESS_AGENT,
    PROBE_ATTRIBUTE_PREFIX,
    STOCK_ADDRESS_AGENTS,
    TROUBLE_ATTRIBUTE_PREFIX,
    probe_report,
)
from quorate.model.cib import Cib
from quorate.model.cib.document import element_xpath
from quorate.model.cib.drill_constraint import PREFER_ID_PREFIX
from quorate.model.cib.holdings import may_be_running, newest_record, numeric_attribute
from quorate.model.cib.imported import IMPORTED_META, IMPORTED_VALUE
from quorate.model.cib.meta import find_possible_meta
from quorate.model.cib.overlap import cached_overlap_declarations, overlap_sections
from quorate.model.cib.resolved import resolved
from quorate.model.cib.status import find_history, get_attribute, transient_attributes
from quorate.model.return_codes import OP_STATUS_COMPLETE

from .interface import AddressPlan, ClusterNodes, ConfiguredAddress

_DATE_RULE_RECHECK_S = 60
_AGENTS = STOCK_ADDRESS_AGENTS | {ADDRESS_AGENT}
# These queries leave out the ordinary services, of which there may be thousands.
_ADDRESS_TEST = " or ".join(f"@type='{agent.rpartition(':')[2]}'" for agent in sorted(_AGENTS))
_top_level_candidates = element_xpath(f"resources/primitive[@template or {_ADDRESS_TEST}]")
_grouped_candidates = element_xpath(f"resources/group/primitive[@template or {_ADDRESS_TEST}]")
_services = element_xpath("resources//primitive[not(@class='stonith')] | resources/bundle")
_moves = element_xpath(
    f"constraints/rsc_location[starts-with(@id, '{PREFER_ID_PREFIX}')]"
    f"[@node=$node or rule[starts-with(@id, '{PREFER_ID_PREFIX}')]/expression/@value=$node]"
)


class AddressPlanner:
    """Builds the plans of one node."""

    def __init__(self, node: str) -> None:
        self._node = node
        self._configuration_key: tuple[object, ...] = ()
        self._status_key: tuple[object, ...] = ()
        self._addresses: tuple[ConfiguredAddress, ...] = ()
        self._tracked: frozenset[str] = frozenset()  # the resources whose status matters
        self._checks: dict[str, TrackedChecks] = {}  # by harmless address
        self._has_date_rules = False
        self._plan: AddressPlan | None = None

    def is_up_to_date(self, state: ReplicatedState, situation: ClusterSituation, token_ms: int, wall_time: int) -> bool:
        """Return whether nothing that a plan depends on has changed since the last one."""
        return self._key_of(state.cib, situation, token_ms, wall_time) == self._status_key

    def _key_of(self, cib: Cib, situation: ClusterSituation, token_ms: int, wall_time: int) -> tuple[object, ...]:
        minute = wall_time // _DATE_RULE_RECHECK_S if self._has_date_rules else 0
        return cib.configuration_changes, cib.version, situation, token_ms, minute

    def changed_plan(
        self, state: ReplicatedState, situation: ClusterSituation, ids: Mapping[str, int], token_ms: int, wall_time: int
    ) -> AddressPlan | None:
        """Return the current plan, or None if it equals the last one that was returned."""
        cib = state.cib
        status_key = self._key_of(cib, situation, token_ms, wall_time)
        if status_key == self._status_key:
            return None
        self._status_key = status_key
        maintenance = get_attribute(cib, self._node, "maintenance") if self._tracked else None
        configuration_key = (self._count_relevant_changes(cib), maintenance, status_key[-1])
        if configuration_key != self._configuration_key:
            self._configuration_key = configuration_key
            self._load_configuration(cib, wall_time)
        elif not self._addresses and self._plan is not None and not self._plan.published:
            return None
        nodes = ClusterNodes(
            own_name=self._node,
            ids=ids,
            online=situation.online,
            unproven=tuple(name for name in sorted(ids) if self._is_unproven(name, state, situation)),
            token_ms=token_ms,
        )
        attributes = {name: transient_attributes(cib, name) for name in (nodes.online if self._tracked else ())}
        plan = AddressPlan(
            nodes=nodes,
            addresses=tuple(
                self._with_status(address, cib, attributes) if address.resource in self._tracked else address
                for address in self._addresses
            ),
            published={
                name: value
                for name, value in transient_attributes(cib, self._node).items()
                if name.startswith((TROUBLE_ATTRIBUTE_PREFIX, PROBE_ATTRIBUTE_PREFIX))
            },
        )
        previous_plan, self._plan = self._plan, plan
        return None if plan == previous_plan else plan

    def _count_relevant_changes(self, cib: Cib) -> int:
        """Return a counter that changes with everything that `_load_configuration` reads.

        Whether a tracked address is managed depends on the cluster options and the nodes, and a rule may depend on the
        nodes. Otherwise only the resources and their defaults matter, unless they refer to other sections.
        """
        has_rules = cib.derived(_has_resource_rules, "resources")
        if self._tracked or has_rules:
            return cib.configuration_changes
        return cib.section_changes(*overlap_sections(cib))

    def _is_unproven(self, name: str, state: ReplicatedState, situation: ClusterSituation) -> bool:
        """Return whether another node is absent and may still hold addresses. Being presumed off is no proof."""
        if name == self._node:
            return False
        presence = state.presence(name)
        is_proven_off = stop_evidence(presence) in (StopEvidence.POWERED_OFF, StopEvidence.CLEAN_SHUTDOWN)
        return not situation.synced or not (is_present(presence) or is_proven_off)

    def _load_configuration(self, cib: Cib, wall_time: int) -> None:
        found = list(self._configured_addresses(cib, wall_time))
        declarations = cached_overlap_declarations(cib) if found else None
        harmless_ids = declarations.harmless_ids if declarations is not None else frozenset()
        self._tracked = frozenset(
            resource
            for resource, _, is_stock in found
            if not is_stock
            or resource in harmless_ids
            or "stop_unexpected" in find_possible_meta(cib, resource, "multiple-active")
        )
        unmanaged = filter_unmanaged(cib.root, wall_time, self._node, self._tracked) if self._tracked else ()
        self._has_date_rules = bool(found) and cib.configuration.find(".//date_expression") is not None
        has_no_data = bool(harmless_ids) and all(rsc.get("id") in harmless_ids for rsc in _services(cib.configuration))
        self._checks = {
            resource: TrackedChecks(resolved(cib, wall_time), resource, self._node)
            for resource, _, is_stock in found
            if resource in harmless_ids and not is_stock
        }
        moves = tuple(move.get("id", "") for move in _moves(cib.configuration, node=self._node)) if self._checks else ()
        self._addresses = tuple(
            ConfiguredAddress(
                resource=resource,
                parameters=parameters,
                is_stock=is_stock,
                is_harmless=resource in harmless_ids,
                is_managed=resource not in unmanaged,
                is_imported=resource in self._checks
                and IMPORTED_VALUE in find_possible_meta(cib, resource, IMPORTED_META),
                moves=moves,
                may_start_late=has_no_data,
            )
            for resource, parameters, is_stock in found
        )

    def _configured_addresses(self, cib: Cib, wall_time: int) -> Iterator[tuple[str, AddressParameters, bool]]:
        """Yield (resource, parameters, whether IPaddr2 manages it) for each valid address that is not cloned."""
        candidates = (*_top_level_candidates(cib.configuration), *_grouped_candidates(cib.configuration))
        for primitive in map(resolved(cib, wall_time).resource, candidates):
            agent = primitive.agent
            parameters = _valid_parameters(agent, primitive.parameters(self._node)) if agent in _AGENTS else None
            if parameters is not None:
                yield primitive.id, parameters, agent != ADDRESS_AGENT

    def _with_status(
        self, address: ConfiguredAddress, cib: Cib, attributes: Mapping[str, Mapping[str, str]]
    ) -> ConfiguredAddress:
        holders, releases, reports = [], set(), {}
        for node, node_attributes in attributes.items():
            history = find_history(cib, node, address.resource)
            record = newest_record(history) if history is not None else None
            if (
                history is not None
                and record is not None
                and numeric_attribute(record, "op-status") == OP_STATUS_COMPLETE
            ):
                if not may_be_running(history):
                    releases.add((node, numeric_attribute(record, "call-id")))
                elif numeric_attribute(record, "rc-code") == 0 and record.get("operation") != "stop":
                    holders.append(node)
            if node != self._node and (report := probe_report(node_attributes, address.resource)) is not None:
                reports[node] = report
        checks = self._checks.get(address.resource)
        return msgspec.structs.replace(
            address,
            failed_checks=checks.list_failures(resolved(cib)) if checks is not None else (),
            holders=tuple(holders),
            releases=frozenset(release for release in releases if release[0] != self._node),
            peer_reports=reports,
        )


def _has_resource_rules(cib: Cib) -> bool:
    return cib.configuration.find("resources//rule") is not None


def _valid_parameters(agent: str, values: Mapping[str, str]) -> AddressParameters | None:
    """Return the parameters, or None if they are invalid. The agent's program then reports what is wrong."""
    if agent != ADDRESS_AGENT:
        return parse_stock_parameters(values)
    try:
        return parse_address_parameters(values)
    except AddressParameterError:
        return None
