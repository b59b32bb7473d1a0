"""Builds the status reply, which holds what this node knows about the cluster, for `crm_mon`, `quorate status` and
other clients.

A banner is a warning that is shown at the top of the status. An arbiter is something other than a node that can grant a
vote, object to a node, or postpone a failover.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

import msgspec

from quorate.core.arbitration.machine import Arbitration
from quorate.core.controller import Controller
from quorate.core.executor import Executor
from quorate.core.fencing.watchdog_fencing import may_be_armed
from quorate.core.quorum.conditions import Presence, settled_by
from quorate.core.quorum.rights import Electorate, QuorumFacts, Standing, is_quorate
from quorate.core.replication.guard import own_sets_aside
from quorate.core.replication.refuted import is_refuted, liars, why_of
from quorate.core.replication.state import ReplicatedState
from quorate.model.arbiters import Verdict
from quorate.model.cib import Cib, status
from quorate.model.cib.private import known_attribute
from quorate.model.cib.recovery import hears_events, mentions_events
from quorate.model.cib.remotes import least_rules
from quorate.model.entries import DRILLS, HANDOVERS
from quorate.model.fencing.advice import ending_nobody
from quorate.model.fencing.devices import read_devices
from quorate.model.messages import protocol
from quorate.model.sentences import Said, Sentence, say
from quorate.model.settings import Link, SerialLink
from quorate.model.state import left_running, link_faults, optional_parts, usage
from quorate.model.state.history import LOST
from quorate.model.state.run_directory import RUN_DIRECTORY_FULL
from quorate.model.store import won
from quorate.model.words import in_words

from .. import arbiters_told
from ..cluster import KnownCluster
from ..link_facts import LinkFacts
from ..losses import Losses
from ..settings import AgreedSettings
from ..signs import Signs
from ..updating import Updating
from ..upkeep import Safety
from ..waiting_for import Awaited, WaitingFor
from .promise_status import fencing_off_banner, node_promises, promise_banners
from .questions import WallTimes, open_questions


_GO_ON = ("ignore", "freeze")  # values of `no-quorum-policy` that stop nothing when quorum is lost


def thin_quorum(cluster: KnownCluster, arbitration: Arbitration, now: int) -> Sentence | None:
    """Return a warning if the loss of one more node would cost the quorum, or else None.

    There is no warning while all nodes are present, because the number of tolerated failures then depends only on the
    configuration.
    """
    rights, presences, electorate = cluster.situation.rights, cluster.state.presences, cluster.electorate
    away = tuple(
        name
        for name in electorate.votes
        if presences.get(name) not in (Presence.ONLINE, Presence.JOINING, Presence.GRACED)
    )
    if not rights.quorate or not away or rights.policy in _GO_ON:
        return None
    standing = arbitration.standing(now)
    if all(line.last is None or line.last.verdict is not Verdict.SILENT for line in arbitration.lines if line.votes):
        # Assume that the arbiters grant their votes: they are asked as soon as a node is lost.
        standing = msgspec.structs.replace(standing, granted=electorate.arbiter_votes)
    here = [name for name in electorate.votes if presences.get(name) is Presence.ONLINE]
    if len(here) < 2 or all(_goes_on(electorate, presences, name, standing) for name in here):
        return None
    return say("manager.thin-quorum", nodes=away)


def _goes_on(electorate: Electorate, presences: Mapping[str, Presence], lost: str, standing: Standing) -> bool:
    """Return whether the partition would keep its quorum if the node `lost` failed."""
    known = QuorumFacts(
        presences={**presences, lost: Presence.LOST},
        seen_all=True,
        synced=True,
        writable=True,
        policy="stop",
        standing=standing,
    )
    return is_quorate(electorate, known)[0]


def untrusted_devices(state: ReplicatedState) -> Iterator[Sentence]:
    """Yield a banner for each fence device that is not used because its confirmation proves nothing.

    Either its agent does not really fence a node, or it has reported a node as off that kept running.
    """
    devices = read_devices(state.cib)
    for device, _ in ending_nobody(state.cib, devices):
        yield say("manager.device-ends-nobody", device=device.id, agent=device.agent)
    lied = liars(state)
    for device in devices:
        if device.id in lied:
            yield say("manager.device-lied", device=device.id, node=lied[device.id])


# The status of the two-node store (docs/store.md). Each node publishes in a node attribute whether it has "won" (holds)
# keys and claims there, and why the store is closed, if it stays closed until an operator acts.


def won_by(cib: Cib, presences: Mapping[str, Presence]) -> Iterator[tuple[str, won.Won]]:
    """Yield each node with what it holds in the store. A lost node keeps its holdings until it is known to be stopped."""
    for name, presence in sorted(presences.items()):
        if settled_by(presence) is None and (told := won.read(known_attribute(cib, name, won.ATTRIBUTE))) != won.Won():
            yield name, told


def store_banners(cib: Cib, online: Collection[str]) -> Iterator[Sentence]:
    """Yield a banner for each online node on which the store is closed, and one with the cause if it has failed there."""
    for name in online:
        told = won.read(known_attribute(cib, name, won.ATTRIBUTE))
        if told.why:
            yield say("manager.store-closed", node=name, why=say(f"store.{told.why}", node=told.other))
        if told.why == won.DISABLED and (cause := known_attribute(cib, name, won.CAUSE_ATTRIBUTE)):
            yield say("store.failed", node=name, cause=cause[:200])


SLOW_MAX = 5  # the most slow operations that get a banner


class StatusPage:
    """Collects the state of the manager's parts into a `StatusReply`."""

    def __init__(
        self,
        cluster: KnownCluster,
        *,
        arbitration: Arbitration,
        controller: Controller,
        executor: Executor,
        losses: Losses,
        safety: Safety,
        settings: AgreedSettings,
        signs: Signs,
        waiting_for: WaitingFor,
        updating: Updating,
        link_facts: LinkFacts,
    ) -> None:
        self._cluster = cluster
        self._arbitration = arbitration
        self._controller = controller
        self._executor = executor
        self._losses = losses
        self._safety = safety
        self._settings = settings
        self._signs = signs
        self._waiting_for = waiting_for
        self._updating = updating
        self._link_facts = link_facts
        self._wall_times = WallTimes()

    def reply(self, request: protocol.StatusQuery, now: int) -> protocol.StatusReply:
        """Return the complete status, before any ACLs are applied."""
        cluster, situation = self._cluster, self._cluster.situation
        configuration, replica, view = cluster.configuration, cluster.replica, situation.view
        electorate, parts = cluster.electorate, cluster.optional_parts
        measured = parts.call("usage", (), lambda: tuple(self._usage()))
        updates, stands = parts.call("updates", (None, False), lambda: (self._updating.updates, self._updating.stands))
        present = sum(electorate.votes.get(name, 0) for name in (*situation.online, *situation.graced))
        slowed = [Awaited(code="slowed-down", said=said) for said in self._controller.slowed_down()]
        waiting = (*self._waiting_for.waiting(now), *slowed)
        thin = thin_quorum(cluster, self._arbitration, now)
        # The banners about services that are down come first.
        banners = (
            *(each.said for each in waiting),
            *self._banners(),
            *([thin] if thin is not None else []),
        )
        banners += tuple(said for _, said in self._executor.slow()[:SLOW_MAX])
        return protocol.StatusReply(
            serial=request.serial,
            cib=_shown(cluster.state) if request.cib else None,
            cluster=configuration.cluster,
            node=configuration.node,
            node_id=configuration.node_id,
            engine=configuration.engine,
            version=configuration.version,
            dc=situation.dc,
            quorate=situation.rights.quorate,
            votes=present + self._arbitration.standing(now).granted,
            expected_votes=electorate.expected + electorate.arbiter_votes,
            rights=self._rights(),
            view=(view.id.counter, view.id.coordinator, view.id.minor) if view is not None else (0, 0, 0),
            epoch=replica.epoch if replica is not None else 0,
            nodes=self._nodes(now),
            links=self._links(),
            fences=tuple(fence_records(cluster.state)),
            banners=tuple(in_words(said) for said in banners),
            controller_state=self._controller.state_name,
            configuration_synced=situation.synced,
            key_epoch=self._link_facts.keys.newest if self._link_facts.keys is not None else 0,
            keys_behind=self._keys_behind(),
            waiting=tuple(each.told for each in waiting),
            arbiters=tuple(arbiters_told.states(self._arbitration, self._arbitration.postponed(now), now)),
            questions=tuple(
                open_questions(cluster, self._arbitration, self._waiting_for, self._signs, self._wall_times, now)
            ),
            sentences=banners,
            losses=self._losses.known,
            polled=self._list_polled(),
            slow=self._executor.slow(),
            usage=measured,
            updates=updates,
            update_stands=stands,
            won=tuple(won_by(cluster.state.cib, cluster.state.presences)),
            promises=node_promises(cluster),
            renewal_gap_ms=cluster.feeder_report.longest_gap_ms if cluster.feeder_report is not None else 0,
        )

    def _rights(self) -> tuple[str, ...]:
        """Return the names of the permissions that this partition has."""
        rights = self._cluster.situation.rights
        has = {"keep": rights.keep, "fence": rights.fence, "write": rights.write, "take-over": rights.take_over}
        return tuple(name for name, is_granted in has.items() if is_granted)

    def _nodes(self, now: int) -> tuple[protocol.NodeFacts, ...]:
        """Return the status of each configured node."""
        cluster, situation = self._cluster, self._cluster.situation
        members = situation.view.members if situation.view is not None else ()
        up = situation.view.nodes if situation.view is not None else ()
        undrilled = cluster.replica.older_than(DRILLS) if cluster.replica is not None else ()
        nodes = []
        least = least_rules(cluster.state.cib)
        old = (*cluster.replica.older_than(least), *cluster.replica.outdated) if cluster.replica is not None else ()
        forgetful = cluster.replica.older_than(HANDOVERS) if cluster.replica is not None else ()
        for name, node_id, votes in cluster.configuration.nodes:
            record = cluster.state.record(name)
            lost_at = (
                self._arbitration.lost_at.get((name, record.boot_id)) if record.presence is Presence.LOST else None
            )
            nodes.append(
                protocol.NodeFacts(
                    id=node_id,
                    name=name,
                    in_view=node_id in up,
                    manager=node_id in members,
                    synced=name in situation.online,
                    boot_id=record.boot_id,
                    feature_set=record.feature_set,
                    votes=votes,
                    presence=record.presence.value,
                    lost_at=0 if lost_at is None else self._wall_times.wall_of(lost_at, now, cluster.wall),
                    knows_remotes=name not in old,
                    knows_handovers=name not in forgetful,
                    knows_drills=name in situation.online and name not in undrilled,
                )
            )
        return tuple(nodes)

    def _list_polled(self) -> tuple[str, ...]:
        """Return the services on this node whose failure is noticed only by their next monitor, and not by an event."""
        unheard, cib = self._executor.polled(), self._cluster.state.cib
        if "events" in self._cluster.optional_parts.disabled:
            return self._executor.services()
        if not mentions_events(cib):
            return unheard
        return tuple(name for name in self._executor.services() if name in unheard or not hears_events(cib, name))

    def _usage(self) -> Iterator[usage.NodeUsage]:
        """Yield the resource usage that each online node has published."""
        for name in self._cluster.situation.online:
            if "usage" in optional_parts.decode(
                known_attribute(self._cluster.state.cib, name, optional_parts.ATTRIBUTE)
            ):
                continue  # the node has disabled its measurements, so its last figures would grow stale
            told = known_attribute(self._cluster.state.cib, name, usage.ATTRIBUTE)
            if told and (found := usage.read(name, told)) is not None:
                yield found

    def _links(self) -> tuple[protocol.LinkState, ...]:
        """Return the state of each link. Removed nodes and links are left out, because their last reported state is
        "down".
        """
        configuration, told = self._cluster.configuration, self._link_facts.status
        peers = {node_id for _, node_id, _ in configuration.nodes}
        agreed, file = self._settings.agreed, self._settings.proposal
        used = agreed if agreed is None or file is None else agreed.with_links_of(file)
        settings = None if used is None else {link.name: link for link in used.links}
        found = {(each.peer, each.link): each for each in told.links} if told is not None else {}
        links = []
        for (peer, link), change in sorted(self._link_facts.links.items()):
            if peer not in peers or not (change.up or settings is None or link in settings):
                continue
            name, known = configuration.name_of(peer), found.get((change.peer, link))
            # as configured when the engine started
            kind, address = (known.kind, known.address) if known is not None else ("", "")
            if (agreed_link := (settings or {}).get(link)) is not None:
                kind, address = agreed_link.kind, _address(agreed_link, name, configuration.engine)
            links.append(protocol.LinkState(peer=name, link=link, kind=kind, address=address, up=change.up))
        return tuple(links)

    def _keys_behind(self) -> tuple[str, ...]:
        """Return the nodes that do not use the newest cluster key yet."""
        keys = self._link_facts.keys
        return tuple(map(self._cluster.configuration.name_of, keys.behind)) if keys is not None else ()

    def _banners(self) -> Iterator[Sentence]:
        """Yield the warnings about the configuration, the arbiters, the members and this node."""
        cluster, situation, options = self._cluster, self._cluster.situation, self._cluster.options
        if (update := cluster.optional_parts.call("updates", None, self._updating.banner)) is not None:
            yield update
        if not options.stonith_enabled:
            yield fencing_off_banner(cluster)
        if options.policy == "ignore":
            yield say("manager.quorum-ignored")
        if cluster.state.forked:
            yield say("manager.forked", where=cluster.state.forked)
        if situation.view is not None and situation.view.vetoed:
            yield say("manager.vetoed")
        if undefended := self._safety.banner(fencing=options.stonith_enabled):
            yield undefended
        if options.stonith_enabled:
            yield from untrusted_devices(cluster.state)
        yield from arbiters_told.banners(self._arbitration)
        yield from promise_banners(cluster)
        yield from self._settings.banners()
        yield from store_banners(cluster.state.cib, situation.online)
        for name in cluster.replica.strangers if cluster.replica is not None else ():
            yield say("manager.stranger", node=name)
        for name in cluster.replica.outdated if cluster.replica is not None else ():
            yield say("manager.release-too-old", node=name)
        if self._link_facts.keys is not None and (behind := self._keys_behind()):
            yield say("manager.key-changes", nodes=behind, epoch=self._link_facts.keys.newest)
        if cluster.replica is not None and cluster.replica.lacks_room:
            yield say("manager.disk-full", node=cluster.node)
        if not situation.synced:
            yield say("manager.not-synced")
        yield from self._of_nodes()
        yield from self._describe_disabled_parts()
        for node in cluster.state.cib.status.iterfind("node_state"):
            name = node.get("uname", "")
            yield from left_running.sentences(name, known_attribute(cluster.state.cib, name, left_running.ATTRIBUTE))
        published = {name: known_attribute(cluster.state.cib, name, link_faults.ATTRIBUTE) for name in situation.online}
        yield from link_faults.format_faults(
            {name: link_faults.decode(value) for name, value in published.items() if value}
        )

    def _describe_disabled_parts(self) -> Iterator[Sentence]:
        """Yield a banner for each optional part of a manager that was disabled after an exception."""
        cluster = self._cluster
        for name in dict.fromkeys((cluster.node, *status.node_names(cluster.state.cib))):
            parts = optional_parts.decode(known_attribute(cluster.state.cib, name, optional_parts.ATTRIBUTE))
            own = cluster.optional_parts.disabled if name == cluster.node else ()
            yield from optional_parts.format_parts(name, dict.fromkeys((*parts, *own)))

    def _of_nodes(self) -> Iterator[Sentence]:
        """Yield the per-node warnings: lost configuration changes, a full run directory, and an unarmed watchdog."""
        state = self._cluster.state
        for name in sorted(state.nodes):
            for fork in (status.get_attribute(state.cib, name, LOST) or "").split():
                yield say("manager.changes-lost", node=name, fork=fork)
            if directory := status.get_attribute(state.cib, name, RUN_DIRECTORY_FULL):
                yield say("manager.run-directory-full", node=name, directory=directory)
            record = self._cluster.promises.records.get(name)
            if record is not None and record.promise.off_ms and not record.promise.has_watchdog:
                continue  # the other nodes rely on its promise anyway, and `promise_banners` reports that
            if not may_be_armed(state.cib, name) or (record is not None and record.promise.reason == "unarmed"):
                yield say("manager.watchdog-unarmed", node=name)


def _address(link: Link, node: str, engine: str) -> str:
    """Return a node's address on a link, in the form that the engine uses."""
    if isinstance(link, SerialLink):
        return link.devices.get(node, "")
    address = link.addresses.get(node, "")
    return f"{address}:{link.port}" if address and engine == "corosync" else address


def _shown(state: ReplicatedState) -> bytes:
    """Return the serialized CIB, without the cluster's internal property sets."""
    with own_sets_aside(state.cib):
        return state.cib.serialize()


def fence_records(state: ReplicatedState) -> list[protocol.FenceRecord]:
    """Return all fencing actions that are still in the history, oldest first."""
    records = []
    for fence in state.fences.values():
        request, result = fence.request, fence.result
        outcome = (
            "pending" if result is None else "success" if result.confirmed and not is_refuted(result) else "failed"
        )
        records.append(
            protocol.FenceRecord(
                id=request.id,
                target=request.target,
                action=request.action,
                origin=request.origin,
                client=request.client,
                executor=request.executor,
                device=result.device if result else "",
                state=outcome,
                reason=result.reason if result else "",
                cause=request.cause,
                began_at=request.at,
                ended_at=result.at if result else 0,
                boot_id=request.boot_id,
                said_cause=_coded(request.why),
                said_reason=_coded(why_of(result)) if result else None,
            )
        )
    return records


def _coded(said: Said) -> Sentence | None:
    """Return the message if it is a localized one, or None if it is plain text."""
    return said if isinstance(said, Sentence) else None
