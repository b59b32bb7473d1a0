"""Compare a document of `quorate apply` (a file that declares the desired settings and resources) with the running
cluster, plan the changes, and execute them.

Everything is checked before anything changes. The cluster-wide settings (`Agreed`) change first, on all nodes or on
none. Then the CIB changes in one patch, which applies only to the CIB version on which the plan was made. After a
concurrent change the plan is made again, and the run continues only if the new plan is the same.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import TypeVar

import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.working_set import Resource, ResourceVariant, Role
from quorate.model.cib import Cib, options_at
from quorate.model.messages import protocol
from quorate.model.settings.agreed import Agreed
from quorate.model.settings.effect import describe_change
from quorate.model.words import in_words
from quorate.model.zones import LocalTime

from ..backends import Backend
from ..changes.cluster import SettingsClient
from ..changes.proposal import check_proposal
from ..commands import resources as running
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from ..masks import SecretMasker
from ..shell.structure import detach
from ..simulate.summary import node_changes, resource_changes
from ..simulate.timetable import Timetable
from . import operator_state, resources, settings
from .document import Document
from .operator_state import after_maintenance
from .settings import unapplied_key_warnings

# The outage that clients would notice is predicted from the scheduler's transition for the new configuration, with the
# agents' last measured durations. A service is down from the beginning of its stop to the end of its start, and a
# promotable one from its demotion to its promotion. A clone with one untouched instance is not down, nor is a resource
# that migrates live. Fence devices do not count.


_VERBS_WITHOUT_OUTAGE = ("Reload", "Migrate")


class Outage(msgspec.Struct, frozen=True, kw_only=True):
    """The effect of a change on the services, by primitive."""

    actions: tuple[str, ...] = ()  # the planned actions, as text
    downtime_s: dict[str, float] = msgspec.field(default={}, name="away_s")  # how long each interrupted service is down
    stops: tuple[str, ...] = ()  # stopped or removed, as the configuration says
    unplaceable: tuple[str, ...] = msgspec.field(default=(), name="lost")  # should run, but can no longer run anywhere
    starts: tuple[str, ...] = ()  # not running now, and will be started
    deferred: tuple[str, ...] = ()

    @property
    def longest_s(self) -> float:
        return max(self.downtime_s.values(), default=0.0)

    @property
    def interrupted(self) -> tuple[str, ...]:
        """The services that the change interrupts, stops, or leaves without a node to run on."""
        return (*self.downtime_s, *self.stops, *self.unplaceable)


def predict_outage(current: Cib, result: Cib, now: LocalTime) -> Outage:
    """Predict the outage that a change causes. Both CIBs have the same status section."""
    outage = _transition_outage(result.copy().root, now)
    cib_after_maintenance = after_maintenance(result)
    if cib_after_maintenance is None:
        return outage
    interrupted_anyway = _transition_outage(
        current.copy().root if (root := after_maintenance(current)) is None else root, now
    ).interrupted
    deferred = tuple(
        name
        for name in _transition_outage(cib_after_maintenance, now).interrupted
        if name not in (*interrupted_anyway, *outage.interrupted)
    )
    return msgspec.structs.replace(outage, deferred=deferred)


def _transition_outage(root: etree._Element, now: LocalTime) -> Outage:
    """Run the scheduler on a CIB, and return the outage of its transition."""
    transition = schedule(root, now)
    working_set = transition.working_set
    assert working_set is not None
    changes, times, masks = resource_changes(working_set), Timetable(transition.graph, working_set), SecretMasker()
    changed_ids = {change.resource for change in changes if change.verb not in _VERBS_WITHOUT_OUTAGE}
    stop_times, start_times = times.first_start_times(("stop",)), times.last_end_times(("start",))
    demote_times, promote_times = times.first_start_times(("demote",)), times.last_end_times(("promote",))
    services: dict[str, list[Resource]] = {}
    for rsc in working_set.all_resources:
        if rsc.kind is ResourceVariant.PRIMITIVE and not rsc.is_fencing_device:
            services.setdefault(rsc.history_id, []).append(rsc)
    downtime_s: dict[str, float] = {}
    stops, unplaceable, starts = [], [], []
    for name, instances in services.items():
        primaries = [rsc for rsc in instances if rsc.role is Role.PROMOTED]
        serving_instances = primaries or [rsc for rsc in instances if rsc.running_on]
        begin_times, end_times = (demote_times, promote_times) if primaries else (stop_times, start_times)
        if not serving_instances:
            starts += [name] if name in start_times else []
        elif any(rsc.id not in changed_ids for rsc in serving_instances):
            continue
        elif name in end_times:
            downtime_s[name] = round(max(end_times[name] - begin_times.get(name, 0), 100) / 1000, 1)
        elif any(rsc.removed or rsc.target_role in (Role.STOPPED, Role.UNPROMOTED) for rsc in serving_instances):
            stops.append(name)
        else:
            unplaceable.append(name)
    actions = [in_words(node_change) for node_change in node_changes(working_set)]
    actions += [
        masks.mask_text(f"{action.verb} {action.resource} ({action.details}) {action.reason.strip()}".strip())
        for action in changes
    ]
    return Outage(
        actions=tuple(actions),
        downtime_s=downtime_s,
        stops=tuple(stops),
        unplaceable=tuple(unplaceable),
        starts=tuple(starts),
    )


ATTEMPTS = 10  # an attempt fails if another client has changed the CIB in the meantime
_POLL_SECONDS = 0.5
_UNREACHABLE_STATES = ("unseen", "lost")  # states of a node that is unreachable and may still run services
# States of an offline node: fenced, shut down cleanly, shut down with resources still running, and presumed off.
_OFFLINE_STATES = ("down", "left", "holding", "lapsed")

_T = TypeVar("_T")


class NotReady(CommandFailed):
    """The cluster cannot be changed at the moment. This may be temporary."""


class Limits(msgspec.Struct, frozen=True, kw_only=True):
    """What a run may do, and how long it waits."""

    force: bool = False
    outage_s: float | None = None  # None: no limit
    wait_s: int = 0  # the wait for the cluster to be ready, and again for its actions; 0: no wait


class ApplyPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The changes that a run would make."""

    new_settings: Agreed | None  # the new cluster-wide settings; None: unchanged
    settings_changes: tuple[str, ...]  # a description of each changed setting
    change: resources.ResourceChange  # the change to the CIB
    outage: Outage  # the predicted effect of that change
    kept_operator_state: tuple[str, ...]  # standby, maintenance and the like that stay in force
    ended_operator_state: tuple[str, ...]  # those that the document ends
    warnings: tuple[str, ...]

    @property
    def has_changes(self) -> bool:
        return self.new_settings is not None or bool(self.change.diff_lines)


class ApplyRun:
    """One run of `quorate apply` against a cluster. Every method raises CommandFailed."""

    def __init__(self, call: Invocation, backend: Backend, document: Document, limits: Limits) -> None:
        self._call = call
        self._backend = backend
        self._document = document
        self._limits = limits
        self.changed_parts: list[str] = []  # the parts that have been changed so far

    def plan(self) -> ApplyPlan:
        """Make the plan, without changing anything."""
        return self._with_retries(self._make_plan)

    def check_outage(self, plan: ApplyPlan) -> None:
        """Refuse the plan if its outage exceeds the limit."""
        limit, outage = self._limits.outage_s, plan.outage
        if limit is not None and outage.unplaceable:
            remedy = "correct the document, or give no limit for the outage"
            raise CommandFailed(
                Exit.UNSAFE, f"{', '.join(outage.unplaceable)} would stop and could run nowhere; {remedy}"
            )
        if limit is not None and outage.longest_s > limit:
            names = ", ".join(name for name, seconds in outage.downtime_s.items() if seconds > limit)
            problem = f"{names} would be down for about {outage.longest_s:g} s, and the limit is {limit:g} s"
            raise CommandFailed(Exit.UNSAFE, f"{problem}; raise the limit at a quiet time")

    def execute(self, plan: ApplyPlan) -> None:
        """Apply the settings, and then the configuration."""
        if plan.new_settings is not None:
            SettingsClient(None).change(plan.new_settings, self._limits.force)
            self.changed_parts.append("settings")
            plan = self._replan(plan)
        for _ in range(ATTEMPTS):
            try:
                if plan.change.patch:
                    self._backend.change("patch", xml=plan.change.patch)
                    self.changed_parts.append("resources")
            except CommandFailed as failure:
                if failure.code not in (Exit.DIGEST, Exit.OLD):
                    raise
                plan = self._replan(plan)
                continue
            for node, name in plan.change.cleared_attributes:
                self._clear_transient_attribute(node, name)
                self.changed_parts += [] if "resources" in self.changed_parts else ["resources"]
            return
        raise CommandFailed(Exit.OLD, "another client keeps changing the configuration; try again later")

    def await_actions(self, plan: ApplyPlan) -> None:
        """Wait until the cluster has nothing left to do. Everything that was predicted to start must be running then."""
        if not self._limits.wait_s or not self._backend.live:
            return
        try:
            running.wait(self._backend, self._limits.wait_s * 1000)
        except CommandFailed as failure:
            if failure.code != Exit.TIMEOUT:
                raise
            problem = f"the cluster is still busy after {self._limits.wait_s} s"
            raise CommandFailed(Exit.TIMEOUT, f"{problem}; `crm status` shows what it is doing") from None
        working_set = running.load_working_set(self._backend, self._call.now())
        if not_started := [
            name
            for name in (*plan.outage.starts, *plan.outage.downtime_s)
            if not running.count_active(working_set, name.partition(":")[0])[0]
        ]:
            raise CommandFailed(
                Exit.UNSATISFIED, f"{', '.join(not_started)} did not start; `quorate explain {not_started[0]}` says why"
            )

    def _clear_transient_attribute(self, node: str, name: str) -> None:
        if self._backend.live:
            self._backend.set_attribute(name, None, node=node)
            return
        for pair in operator_state.transient_pairs(self._backend.cib(), node, name):
            self._backend.change("delete", section="status", xml=etree.tostring(pair, with_tail=False))

    def _with_retries(self, work: Callable[[], _T]) -> _T:
        """Call `work`, and retry after temporary failures until the wait time is over."""
        until = time.clock_gettime(time.CLOCK_BOOTTIME) + self._limits.wait_s
        while True:
            try:
                return work()
            except CommandFailed as failure:
                is_temporary = isinstance(failure, NotReady) or failure.code in (Exit.DISCONNECT, Exit.TEMPFAIL)
                if not is_temporary or time.clock_gettime(time.CLOCK_BOOTTIME) >= until:
                    raise
            time.sleep(_POLL_SECONDS)

    def _replan(self, shown_plan: ApplyPlan) -> ApplyPlan:
        """Make the plan again, and fail if it differs from the one that was shown.

        The lines about nodes may differ if this run has added or removed nodes.
        """
        plan = self.plan()
        has_other_nodes = shown_plan.new_settings is not None and bool(self.changed_parts)
        has_different_diff = plan.change.diff_lines not in (shown_plan.change.diff_lines, ()) and not has_other_nodes
        if (
            plan.new_settings is not None
            or has_different_diff
            or not set(plan.outage.interrupted) <= set(shown_plan.outage.interrupted)
        ):
            raise CommandFailed(Exit.OLD, "the cluster has changed since the plan was made; run the command again")
        self.check_outage(plan)
        return plan

    def _make_plan(self) -> ApplyPlan:
        document, force, now = self._document, self._limits.force, self._call.now()
        status = self._status() if self._backend.live else None
        current = self._backend.cib()
        name = status.cluster if status is not None else options_at(current, now).cluster_name
        if document.cluster and name and name != document.cluster:
            problem = f"{document.source} is for the cluster {document.cluster}, and this is {name}"
            raise CommandFailed(Exit.CONFIG, f"{problem}; run the command on one of its nodes, or correct the name")
        cluster = SettingsClient(None) if status is not None and document.settings is not None else None
        agreed = None
        warnings: list[str] = []
        if cluster is not None and document.settings is not None:
            agreed = settings.next_settings(cluster.agreed, document.settings, cluster.online_nodes)
            warnings += unapplied_key_warnings(document, cluster.settings)
        elif document.settings is not None:
            warnings.append("the settings were not compared: a CIB in a file has none")
        nodes = document.settings.nodes if document.settings is not None else status.nodes if status is not None else ()
        change = resources.plan_change(
            self._call, document, current, {node.name: node.id for node in nodes}, force=force
        )
        if status is not None:
            warnings += _absent_node_warnings(
                status, needs_all=agreed is not None or (bool(change.diff_lines) and not force)
            )
        if cluster is not None and agreed is not None:
            warnings += _check_settings(cluster, agreed, force)
        kept_state = tuple(operator_state.describe_active_state(change.result))
        return ApplyPlan(
            new_settings=agreed,
            settings_changes=()
            if cluster is None or agreed is None
            else tuple(map(in_words, describe_change(cluster.agreed, agreed))),
            change=change,
            outage=predict_outage(current, _without_new_nodes(change.result, current), now)
            if change.diff_lines
            else Outage(),
            kept_operator_state=kept_state,
            ended_operator_state=tuple(
                description
                for description in operator_state.describe_active_state(current)
                if description not in kept_state
            ),
            warnings=(*warnings, *change.warnings),
        )

    def _status(self) -> protocol.StatusReply:
        """Return the status of a cluster that is ready for a change. Otherwise this raises NotReady.

        A partition without quorum may hold an old configuration, so it cannot even confirm that nothing differs.
        """
        try:
            status = self._backend.status(cib=False)
        except CommandFailed as failure:
            if failure.code != Exit.DISCONNECT:
                raise
            remedy = "start it, or on a new machine first `quorate apply --local FILE`"
            raise NotReady(Exit.DISCONNECT, f"quorate is not running on this machine; {remedy}") from None
        offline_names = " and ".join(node.name for node in status.nodes if not node.manager)
        if not status.quorate:
            problem = f"{status.node} has no quorum ({status.votes} of {status.expected_votes} votes)"
            remedy = (
                f"start or reconnect {offline_names}" if offline_names else "`quorate status` shows what it waits for"
            )
            raise NotReady(Exit.QUORUM, f"{problem}; {remedy}")
        if not status.configuration_synced or status.dc is None:
            raise NotReady(Exit.TEMPFAIL, f"{status.node} is just joining the cluster; try again in a moment")
        return status


def _check_settings(cluster: SettingsClient, agreed: Agreed, force: bool) -> list[str]:
    try:
        return check_proposal(cluster, agreed, force=force)
    except CommandFailed as failure:  # the caller adds "nothing was changed" itself
        raise CommandFailed(failure.code, failure.message.removesuffix("\nnothing was changed")) from None


def _absent_node_warnings(status: protocol.StatusReply, *, needs_all: bool) -> Iterator[str]:
    """Yield a warning for each absent node. With `requires_known_state`, raise `NotReady` for a node whose state is
    unknown.

    A node that is not known to be off may run services. If the change added the cluster's first fence device, that node
    would be powered off.
    """
    for node in status.nodes:
        if node.presence in _UNREACHABLE_STATES:
            problem = f"{node.name} is unreachable and may still run services"
            if needs_all:
                remedy = f"start or reconnect it, or if it is certainly off: stonith_admin --confirm {node.name}"
                raise NotReady(Exit.UNSAFE, f"{problem}; {remedy}")
            yield problem
        elif node.presence in _OFFLINE_STATES:
            yield f"{node.name} is not up; it gets all changes when it starts"


def _without_new_nodes(result: Cib, current: Cib) -> Cib:
    """Return a copy of `new_cib` without the nodes that the change adds.

    The scheduler would fence a node that is missing from the status section, but the cluster knows that a new node has
    never run anything.
    """
    known_names = {
        element.get("uname")
        for element in (*current.configuration.iterfind("nodes/node"), *current.status.iterchildren("node_state"))
    }
    cib = result.copy()
    for node in cib.configuration.findall("nodes/node"):
        if node.get("uname") not in known_names and node.get("type") != "remote":
            detach(node)
    return cib
