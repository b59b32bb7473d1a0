"""Builds the status reply, which holds what this node knows about the cluster, for `crm_mon`, `quorate status` and
other clients.

A *banner* is a warning at the top of the status. It is a localized message (`Sentence`).

The facts come from the components (*parts*) of the manager, and from the *engine*, the membership and messaging
process.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.arbitration.interface import ArbitrationView
from quorate.core.arbitration.own_carrier import CarrierView
from quorate.core.controller.interface import ControllerView
from quorate.core.executor.interface import ExecutorView
from quorate.core.fencing.race_prediction import predict_race
from quorate.core.fencing.watchdog_fencing import may_be_armed
from quorate.core.manager import arbiter_status
from quorate.core.manager.signs_of_life import SignsOfLife
from quorate.core.quorum.conditions import Presence
from quorate.core.remotes.hosts import RemoteConnectionsView
from quorate.core.replication.floor import describe_refusal
from quorate.core.replication.guard import hide_internal_sets
from quorate.core.replication.refuted import STILL_RUNNING_REASON, proven_outcome, result_reason
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.fencing_needs import fencing_needs
from quorate.model.cib.private import get_any_attribute
from quorate.model.cib.recovery import has_event_option, is_monitored_on_event
from quorate.model.messages import protocol
from quorate.model.rule_versions import RULES, SAFE_DEFAULTS_RULES
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.settings import Link, SerialLink
from quorate.model.state import (
    failed_alerts,
    failover_verdict,
    file_reports,
    full_file_systems,
    left_running,
    link_faults,
    optional_parts,
    usage,
)
from quorate.model.state.history import LOST_FORKS_ATTRIBUTE
from quorate.model.state.run_directory import RUN_DIRECTORY_FULL
from quorate.model.words import in_words

from ..cluster import ClusterView
from ..cluster_wait import ClusterWait
from ..cut_off import format_cut_off_banners
from ..degraded_nodes import format_degraded_banners
from ..identity import format_identity_banners
from ..incidents import IncidentsView
from ..link_facts import LinkReportsView
from ..losses import LossHistoryView
from ..safety import SplitBrainGuardView
from ..settings.interface import SettingsView
from ..updating import RollingUpdateView
from ..waiting_for import WaitsView
from .promise_status import fencing_off_banner, node_promises, promise_banners, unfenceable_banner
from .protection_status import quorum_at_risk_banner, untrusted_device_banners
from .questions import WallTimeConverter, open_questions
from .store_status import store_banners, store_holdings

SLOW_ACTION_BANNERS_MAX = 5  # the most slow operations that get a banner


class StatusReplyBuilder:
    """Collects the state of the manager's parts into a `StatusReply`."""

    def __init__(
        self,
        cluster: ClusterView,
        *,
        arbitration: ArbitrationView,
        carrier: CarrierView,
        controller: ControllerView,
        executor: ExecutorView,
        hosts: RemoteConnectionsView,
        incidents: IncidentsView,
        losses: LossHistoryView,
        safety: SplitBrainGuardView,
        settings: SettingsView,
        signs: SignsOfLife,
        waiting_for: WaitsView,
        updating: RollingUpdateView,
        link_facts: LinkReportsView,
    ) -> None:
        self._cluster = cluster
        self._arbitration = arbitration
        self._carrier = carrier
        self._controller = controller
        self._executor = executor
        self._hosts = hosts
        self.incidents = incidents
        self._losses = losses
        self._safety = safety
        self._settings = settings
        self._signs = signs
        self._waiting_for = waiting_for
        self._updating = updating
        self._link_facts = link_facts
        self._wall_times = WallTimeConverter()

    def build_reply(self, request: protocol.StatusQuery, now: int, *, with_race: bool = True) -> protocol.StatusReply:
        """Return the complete status, before any ACLs are applied. The fence race costs most of the time."""
        cluster, situation = self._cluster, self._cluster.situation
        configuration, replica, view = cluster.configuration, cluster.replica, situation.view
        electorate, parts = cluster.electorate, cluster.optional_parts
        node_usage = parts.call("usage", (), lambda: tuple(self._usage()))
        updates, is_update_committed = parts.call(
            "updates", (None, False), lambda: (self._updating.updates, self._updating.is_actionable)
        )
        present_votes = sum(
            electorate.votes.get(name, 0) for name in (*situation.online, *situation.nodes_in_grace_period)
        )
        backoff_waits = [
            ClusterWait(code="slowed-down", localized_message=message) for message in self._controller.delay_messages()
        ]
        waits = (*self._waiting_for.current_waits(now), *self._waiting_for.lost_remote_waits(now), *backoff_waits)
        # The warnings about fencing and quorum do not concern harmless services.
        needs_protection = not fencing_needs(cluster.state.cib).are_all_exempt
        quorum_warning = quorum_at_risk_banner(cluster, self._arbitration, now) if needs_protection else None
        # The banners about services that are down come first.
        banners = (
            *format_cut_off_banners(cluster),
            *(wait.localized_message for wait in waits),
            *self._waiting_for.format_expected_nodes(now),
            *self._signs.format_fenced_nodes(),
            *self._link_facts.outsider_banners(now),
            *self._banners(needs_protection=needs_protection),
            *([quorum_warning] if quorum_warning is not None else []),
        )
        banners += tuple(message for _, message in self._executor.describe_delays(now)[:SLOW_ACTION_BANNERS_MAX])
        return protocol.StatusReply(
            serial=request.serial,
            cib=_public_cib(cluster.state) if request.cib else None,
            cluster=configuration.cluster,
            node=configuration.node,
            node_id=configuration.node_id,
            engine=configuration.engine,
            version=configuration.version,
            remote_versions=dict(self._hosts.remote_versions()),
            dc=situation.dc,
            quorate=situation.rights.quorate,
            votes=present_votes + self._arbitration.status(now).granted_votes,
            expected_votes=electorate.expected_votes + electorate.arbiter_votes,
            rights=self._rights(),
            view=(view.id.counter, view.id.coordinator, view.id.minor) if view is not None else (0, 0, 0),
            epoch=replica.epoch if replica is not None else 0,
            nodes=self._nodes(now),
            links=self._links(),
            fences=tuple(fence_records(cluster.state)),
            cancelled_fences=tuple(cancelled_fence_records(cluster.state)),
            banners=tuple(in_words(message) for message in banners),
            controller_state=self._controller.state_name,
            configuration_synced=situation.synced,
            key_epoch=self._link_facts.key_state.newest_epoch if self._link_facts.key_state is not None else 0,
            nodes_with_old_key=self._nodes_with_outdated_key(),
            wait_reasons=tuple(wait.for_client for wait in waits),
            arbiters=tuple(arbiter_status.arbiter_states(cluster, self._arbitration, now)),
            pending_decisions=tuple(
                open_questions(cluster, self._arbitration, self._waiting_for, self._signs, self._wall_times, now)
            ),
            banner_messages=banners,
            incidents=self._cluster.optional_parts.call(
                "incidents", None, self.incidents.list_incidents, now, is_complete=request.all_incidents
            ),
            losses=self._losses.history,
            polled_services=self._polled_services(),
            slow_actions=self._executor.describe_delays(now),
            usage=node_usage,
            updates=updates,
            is_update_committed=is_update_committed,
            leader_keys_by_node=tuple(store_holdings(cluster.state.cib, cluster.state.presences)),
            promises=node_promises(cluster),
            # the longest time for which this node heard no majority, and so was heading for self-fencing
            renewal_gap_ms=cluster.feeder_report.longest_gap_ms if cluster.feeder_report is not None else 0,
            fence_race=self._fence_race() if with_race else None,
            unplugged_nics=self._carrier.unplugged_nics,
            dead_ports=cluster.dead_ports,
            failover_verdict=self._failover_verdict(),
        )

    def _failover_verdict(self) -> failover_verdict.StoredVerdict | None:
        """Return the newest verdict that a doctor has published on an online node."""
        cluster = self._cluster
        values = (
            get_any_attribute(cluster.state.cib, name, failover_verdict.ATTRIBUTE) for name in cluster.situation.online
        )
        verdicts = filter(None, (failover_verdict.parse_verdict(value) for value in values if value))
        return max(verdicts, key=lambda verdict: verdict.stored_at, default=None)

    def _fence_race(self) -> protocol.FenceRacePrediction | None:
        cluster, fencer = self._cluster, self._controller.fencer
        nodes, options = cluster.situation.online, cluster.options
        may_both_fence = cluster.electorate.allows_dual_quorum or options.effective_no_quorum_policy == "ignore"
        if len(nodes) != 2 or not may_both_fence or not options.stonith_enabled:
            return None
        has_older_rival = cluster.replica is not None and bool(cluster.replica.members_older_than(SAFE_DEFAULTS_RULES))
        return predict_race(cluster.state, nodes, options, fencer.token_ms, has_older_rival=has_older_rival)

    def _rights(self) -> tuple[str, ...]:
        """Return the names of the permissions that this partition has."""
        rights = self._cluster.situation.rights
        permissions = {
            "keep": rights.may_keep_services,
            "fence": rights.may_fence,
            "write": rights.may_write,
            "take-over": rights.may_take_over,
        }
        return tuple(name for name, is_granted in permissions.items() if is_granted)

    def _nodes(self, now: int) -> tuple[protocol.NodeInfo, ...]:
        """Return the status of each configured node."""
        cluster, situation = self._cluster, self._cluster.situation
        members = situation.view.members if situation.view is not None else ()
        view_node_ids = situation.view.nodes if situation.view is not None else ()
        nodes, relative_releases = [], self._relative_releases()
        outdated_nodes = cluster.replica.outdated_hellos if cluster.replica is not None else ()
        for name, node_id, votes in cluster.configuration.nodes:
            record = cluster.state.record(name)
            lost_at = (
                self._arbitration.lost_at.get((name, record.boot_id)) if record.presence is Presence.LOST else None
            )
            nodes.append(
                protocol.NodeInfo(
                    id=node_id,
                    name=name,
                    in_view=node_id in view_node_ids,
                    has_manager=node_id in members,
                    synced=name in situation.online,
                    boot_id=record.boot_id,
                    feature_set=record.feature_set,
                    votes=votes,
                    presence=record.presence.value,
                    lost_at=0 if lost_at is None else self._wall_times.wall_time_of(lost_at, now, cluster.wall_time),
                    supports_remotes=name not in outdated_nodes,
                    supports_handovers=True,
                    supports_drills=name in situation.online,
                    relative_release=relative_releases.get(name, ""),
                )
            )
        return tuple(nodes)

    def _relative_releases(self) -> dict[str, str]:
        """Return "older" or "newer" for each other member that supports other log rules than this node."""
        cluster, replica = self._cluster, self._cluster.replica
        if replica is None or not cluster.situation.synced:
            return {}
        older, not_newer = replica.members_older_than(RULES), replica.members_older_than(RULES + 1)
        return {
            name: "older" if name in older else "newer"
            for name in cluster.situation.online
            if name != cluster.configuration.node and (name in older or name not in not_newer)
        }

    def _polled_services(self) -> tuple[str, ...]:
        """Return the services on this node whose failure is noticed only by their next monitor, and not by an event."""
        polled_services, cib = self._executor.polled_services(), self._cluster.state.cib
        if "events" in self._cluster.optional_parts.disabled:
            return self._executor.active_services()
        if not has_event_option(cib):
            return polled_services
        return tuple(
            name
            for name in self._executor.active_services()
            if name in polled_services or not is_monitored_on_event(cib, name)
        )

    def _usage(self) -> Iterator[usage.NodeUsage]:
        """Yield the resource usage that each online node has published."""
        for name in self._cluster.situation.online:
            if "usage" in optional_parts.decode_parts(
                get_any_attribute(self._cluster.state.cib, name, optional_parts.ATTRIBUTE)
            ):
                continue  # the node has disabled its measurements, so its last figures would grow stale
            value = get_any_attribute(self._cluster.state.cib, name, usage.ATTRIBUTE)
            if value and (node_usage := usage.parse_usage(name, value)) is not None:
                yield node_usage

    def _links(self) -> tuple[protocol.LinkState, ...]:
        """Return the state of each link. Removed nodes and links are left out, because their last reported state is
        "down".
        """
        configuration, engine_status = self._cluster.configuration, self._link_facts.engine_status
        peers = {node_id for _, node_id, _ in configuration.nodes}
        # the settings in force, and those in this node's edited file
        cluster_settings, file_settings = self._settings.agreed, self._settings.proposal
        effective_settings = (
            cluster_settings
            if cluster_settings is None or file_settings is None
            else cluster_settings.with_links_of(file_settings)
        )
        link_settings = None if effective_settings is None else {link.name: link for link in effective_settings.links}
        engine_links = (
            {(engine_link.peer, engine_link.link): engine_link for engine_link in engine_status.links}
            if engine_status is not None
            else {}
        )
        links = []
        for (peer, link), change in sorted(self._link_facts.links.items()):
            if peer not in peers or not (change.up or link_settings is None or link in link_settings):
                continue
            name, engine_link = configuration.name_of(peer), engine_links.get((change.peer, link))
            # as configured when the engine started
            kind, address = (engine_link.kind, engine_link.address) if engine_link is not None else ("", "")
            if (agreed_link := (link_settings or {}).get(link)) is not None:
                kind, address = agreed_link.kind, _address(agreed_link, name, configuration.engine)
            links.append(protocol.LinkState(peer=name, link=link, kind=kind, address=address, up=change.up))
        return tuple(links)

    def _nodes_with_outdated_key(self) -> tuple[str, ...]:
        """Return the nodes that do not use the newest cluster key yet."""
        keys = self._link_facts.key_state
        return tuple(map(self._cluster.configuration.name_of, keys.lagging_nodes)) if keys is not None else ()

    def _banners(self, *, needs_protection: bool) -> Iterator[Sentence]:
        """Yield the warnings about the configuration, the arbiters, the members and this node."""
        cluster, situation, options = self._cluster, self._cluster.situation, self._cluster.options
        if (update := cluster.optional_parts.call("updates", None, self._updating.banner)) is not None:
            yield update
        yield from format_degraded_banners(cluster)
        if needs_protection and not options.stonith_enabled:
            yield fencing_off_banner(cluster)
        if needs_protection and options.effective_no_quorum_policy == "ignore":
            yield say("manager.quorum-ignored")
        if cluster.state.is_provisional:
            yield say("provisional.banner")
        if cluster.state.fork_name:
            # the configuration has diverged from the cluster's
            yield say("manager.forked", where=cluster.state.fork_name)
        yield from format_identity_banners(cluster)
        # vetoed: Corosync's own quorum service reports no quorum
        if situation.view is not None and situation.view.is_quorum_vetoed:
            yield say("manager.vetoed")
        if needs_protection and (safety_banner := self._safety.banner(is_fencing_enabled=options.stonith_enabled)):
            yield safety_banner
        if needs_protection and (fencing_banner := unfenceable_banner(cluster)):
            yield fencing_banner
        if options.stonith_enabled:
            yield from untrusted_device_banners(cluster.state)
        yield from arbiter_status.arbiter_banners(self._arbitration)
        yield from arbiter_status.failed_check_banners(cluster, self._arbitration)
        yield from promise_banners(cluster)
        yield from self._settings.banners()
        yield from store_banners(cluster.state.cib, situation.online)
        for name in cluster.replica.foreign_members if cluster.replica is not None else ():
            yield say("manager.stranger", node=name)
        for name in cluster.replica.outdated_hellos if cluster.replica is not None else ():
            yield describe_refusal(name)
        if self._link_facts.key_state is not None and (outdated_key_nodes := self._nodes_with_outdated_key()):
            yield say("manager.key-changes", nodes=outdated_key_nodes, epoch=self._link_facts.key_state.newest_epoch)
        if cluster.replica is not None and cluster.replica.is_disk_full:
            yield say("manager.disk-full", node=cluster.node)
        if not situation.synced:
            yield say("manager.not-synced")
        yield from self._node_banners()
        yield from self._describe_disabled_parts()
        for node in cluster.state.cib.status.iterfind("node_state"):
            name = node.get("uname", "")
            yield from left_running.status_messages(
                name, get_any_attribute(cluster.state.cib, name, left_running.ATTRIBUTE)
            )
        for name in situation.online:
            yield from full_file_systems.status_messages(
                name, get_any_attribute(cluster.state.cib, name, full_file_systems.ATTRIBUTE)
            )
            undelivered = get_any_attribute(cluster.state.cib, name, failed_alerts.ATTRIBUTE)
            yield from failed_alerts.status_messages(name, undelivered, cluster.state.cib, cluster.wall_time)
        yield from file_reports.status_messages(cluster.state.cib, situation.online)
        published_faults = {
            name: get_any_attribute(cluster.state.cib, name, link_faults.ATTRIBUTE) for name in situation.online
        }
        yield from link_faults.format_faults(
            {name: link_faults.decode_faults(value) for name, value in published_faults.items() if value}
        )

    def _describe_disabled_parts(self) -> Iterator[Sentence]:
        """Yield a banner for each optional part of a manager that was disabled after an exception."""
        cluster = self._cluster
        for name in dict.fromkeys((cluster.node, *status.node_names(cluster.state.cib))):
            parts = optional_parts.decode_parts(get_any_attribute(cluster.state.cib, name, optional_parts.ATTRIBUTE))
            local_parts = cluster.optional_parts.disabled if name == cluster.node else ()
            yield from optional_parts.format_parts(name, dict.fromkeys((*parts, *local_parts)))

    def _node_banners(self) -> Iterator[Sentence]:
        """Yield the per-node warnings: lost configuration changes, a full run directory, and an unarmed watchdog."""
        state = self._cluster.state
        for name in sorted(state.nodes):
            for fork in (status.get_attribute(state.cib, name, LOST_FORKS_ATTRIBUTE) or "").split():
                yield say("manager.changes-lost", node=name, fork=fork)
            if directory := status.get_attribute(state.cib, name, RUN_DIRECTORY_FULL):
                yield say("manager.run-directory-full", node=name, directory=directory)
            record = self._cluster.promises.records.get(name)
            if record is not None and record.promise.off_ms and not record.promise.has_watchdog:
                continue  # it promises to self-fence without a watchdog, which `promise_banners` reports
            if not may_be_armed(state.cib, name) or (record is not None and record.promise.reason == "unarmed"):
                yield say("manager.watchdog-unarmed", node=name)


def _address(link: Link, node: str, engine: str) -> str:
    """Return a node's address on a link, in the form that the engine uses."""
    if isinstance(link, SerialLink):
        return link.devices.get(node, "")
    address = link.addresses.get(node, "")
    return f"{address}:{link.port}" if address and engine == "corosync" else address


def _public_cib(state: ReplicatedState) -> bytes:
    """Return the serialized CIB, without the cluster's internal property sets."""
    with hide_internal_sets(state.cib):
        return state.cib.serialize()


def fence_records(state: ReplicatedState) -> list[protocol.FenceRecord]:
    """Return the pending, successful and failed fencings that are still in the history, oldest first."""
    return [record for record in _all_fence_records(state) if record.state != "cancelled"]


def cancelled_fence_records(state: ReplicatedState) -> list[protocol.FenceRecord]:
    """Return the fencings that were called off, oldest first. They say nothing about a node or a device."""
    return [record for record in _all_fence_records(state) if record.state == "cancelled"]


def _fence_state(result: entries.FenceResult | None) -> str:
    if result is None:
        return "pending"
    if result.reason == STILL_RUNNING_REASON:  # The device reported a success, but the target kept running.
        return "failed"
    return "success" if result.confirmed else "cancelled" if result.is_obsolete else "failed"


def _all_fence_records(state: ReplicatedState) -> list[protocol.FenceRecord]:
    records = []
    for fence in state.fences.values():
        request, result = fence.request, fence.result
        if result is not None and result.is_obsolete and result.why == say("reasons.replanned"):
            continue  # Nothing was tried, and another request takes its place.
        records.append(
            protocol.FenceRecord(
                id=request.id,
                target=request.target,
                action=request.action,
                origin=request.origin,
                client=request.client,
                executor=request.executor,
                device=result.device if result else "",
                state=_fence_state(result),
                reason=result.reason if result else "",
                cause=request.cause,
                began_at=request.at,
                ended_at=result.at if result else 0,
                boot_id=request.boot_id,
                said_cause=_localized_or_none(request.why),
                said_reason=_localized_or_none(result_reason(result)) if result else None,
                outcome=proven_outcome(result).value,
            )
        )
    return records


def _localized_or_none(message: LocalizedText) -> Sentence | None:
    """Return the message if it is a localized one, or None if it is plain text."""
    return message if isinstance(message, Sentence) else None
