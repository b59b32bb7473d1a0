"""Plan and execute `quorate apply`, which makes the running cluster match a *document*.

The document is a file that declares the desired settings and resources.

Everything is checked before anything changes. The cluster-wide settings (`AgreedSettings`) change first, on all nodes
or on none. Then the CIB changes in one patch, which applies only to the CIB version on which the plan was made. After a
concurrent change the plan is made again, and the run continues only if the new plan is the same.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

import msgspec
from lxml import etree

from quorate.base.locations import config_path
from quorate.diagnosis.prediction import LiveState, OutageTimer
from quorate.model.cib import Cib, options_at
from quorate.model.fencing.configuration import configured_agents
from quorate.model.fencing.scope import changes_only_fencing
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.effect import describe_change
from quorate.model.words import in_words

from ..backends import Backend
from ..changes.cluster import SettingsClient
from ..changes.proposal import check_proposal
from ..command_line.progress import set_step
from ..commands import resources as resource_reading
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from ..node.node_files import read_settings
from ..shell.structure import detach
from . import operator_state, resources, settings
from .document import Document
from .outage import Outage, predict_outage
from .settings import unapplied_key_warnings

PATCH_ATTEMPTS = 10  # an attempt fails if another client has changed the CIB in the meantime
_POLL_SECONDS = 0.5
_UNREACHABLE_STATES = ("unseen", "lost")  # states of a node that is unreachable and may still run services
# States of an offline node: fenced, shut down cleanly, shut down with resources still running, and presumed off.
_OFFLINE_STATES = ("down", "left", "holding", "lapsed")

_T = TypeVar("_T")


class ClusterNotReady(CommandFailed):
    """The cluster cannot be changed at the moment. This may be temporary."""


class ApplyLimits(msgspec.Struct, frozen=True, kw_only=True):
    """What a run may do, and how long it waits."""

    force: bool = False
    max_outage_s: float | None = None  # None: no limit
    wait_s: int = 0  # the wait for the cluster to be ready, and again for its actions; 0: no wait


class ApplyPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The changes that a run would make."""

    new_settings: AgreedSettings | None  # the new cluster-wide settings; None: unchanged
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
    """One run of `quorate apply` against a cluster. Every method raises CommandFailed.

    `timer` times the outages in a running cluster.
    """

    def __init__(
        self, invocation: Invocation, backend: Backend, document: Document, limits: ApplyLimits, timer: OutageTimer
    ) -> None:
        self._timer = timer
        self._invocation = invocation
        self._backend = backend
        self._document = document
        self._limits = limits
        self.changed_parts: list[str] = []  # the parts that have been changed so far

    def plan(self) -> ApplyPlan:
        """Make the plan, without changing anything."""
        return self._with_retries(self._make_plan)

    def check_limits(self, plan: ApplyPlan) -> None:
        """Refuse the plan if it is dangerous, or if its outage is too long."""
        if plan.change.dangers and not self._limits.force:
            raise CommandFailed(
                Exit.UNSAFE,
                "the document would change the state of resource agents, which can let a node with old data be promoted; "
                "remove those values from it, or use --force if you mean to change them",
            )
        self._check_outage(plan)

    def _check_outage(self, plan: ApplyPlan) -> None:
        """Refuse the plan if its outage exceeds the limit."""
        limit, outage = self._limits.max_outage_s, plan.outage
        if limit is not None and outage.unplaceable:
            remedy = "correct the document, or give no limit for the outage"
            raise CommandFailed(
                Exit.UNSAFE, f"{', '.join(outage.unplaceable)} would stop and could run nowhere; {remedy}"
            )
        if limit is not None and (outage.untimed or outage.unknowns):
            problem = (
                f"{', '.join(outage.untimed)} would be down for a time that could not be predicted"
                if outage.untimed
                else f"the outage could not be predicted: {outage.unknowns[0]}"
            )
            raise CommandFailed(Exit.UNSAFE, f"{problem}; give no limit for the outage, at a quiet time")
        if limit is not None and outage.longest_downtime_s > limit:
            names = ", ".join(name for name, seconds in outage.downtime_s.items() if seconds > limit)
            problem = f"{names} would be down for about {outage.longest_downtime_s:g} s, and the limit is {limit:g} s"
            raise CommandFailed(Exit.UNSAFE, f"{problem}; raise the limit at a quiet time")

    def execute(self, plan: ApplyPlan) -> None:
        """Apply the settings, and then the configuration."""
        if plan.new_settings is not None:
            set_step("Waiting for the nodes to adopt the settings")
            with _detecting_concurrent_change(plan.new_settings):
                SettingsClient(None).change(plan.new_settings, self._limits.force)
            self.changed_parts.append("settings")
            plan = self._replan(plan)
        for _ in range(PATCH_ATTEMPTS):
            try:
                if plan.change.patch:
                    set_step("Changing the configuration")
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
        set_step("Waiting for the cluster to finish its actions")
        try:
            resource_reading.wait_until_idle(self._backend, self._limits.wait_s * 1000)
        except CommandFailed as failure:
            if failure.code != Exit.TIMEOUT:
                raise
            problem = f"the cluster is still busy after {self._limits.wait_s} s"
            raise CommandFailed(Exit.TIMEOUT, f"{problem}; `crm status` shows what it is doing") from None
        cluster = resource_reading.load_cluster(self._backend, self._invocation.now())
        configured_ids = plan.change.new_cib.ids()
        if not_started := [
            name
            for name in (*plan.outage.starts, *plan.outage.downtime_s, *plan.outage.untimed)
            if name in configured_ids and not resource_reading.count_active(cluster, name.partition(":")[0])[0]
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
        deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + self._limits.wait_s
        while True:
            try:
                return work()
            except CommandFailed as failure:
                is_temporary = isinstance(failure, ClusterNotReady) or failure.code in (Exit.DISCONNECT, Exit.TEMPFAIL)
                if not is_temporary or time.clock_gettime(time.CLOCK_BOOTTIME) >= deadline:
                    raise
            time.sleep(_POLL_SECONDS)

    def _replan(self, shown_plan: ApplyPlan) -> ApplyPlan:
        """Make the plan again, and fail if it differs from the one that was shown.

        The lines about nodes may differ if this run has added or removed nodes.
        """
        plan = self.plan()
        nodes_may_have_changed = shown_plan.new_settings is not None and bool(self.changed_parts)
        has_different_diff = (
            plan.change.diff_lines not in (shown_plan.change.diff_lines, ()) and not nodes_may_have_changed
        )
        if (
            plan.new_settings is not None
            or has_different_diff
            or not set(plan.outage.interrupted_services) <= set(shown_plan.outage.interrupted_services)
        ):
            raise CommandFailed(Exit.OLD, "the cluster has changed since the plan was made; run the command again")
        self.check_limits(plan)
        return plan

    def _make_plan(self) -> ApplyPlan:
        set_step("Comparing the cluster with the document")
        document, force, now = self._document, self._limits.force, self._invocation.now()
        status = self._status_if_ready() if self._backend.live else None
        current_cib = self._backend.cib()
        cluster_name = status.cluster if status is not None else options_at(current_cib, now).cluster_name
        if document.cluster and cluster_name and cluster_name != document.cluster:
            problem = f"{document.source} is for the cluster {document.cluster}, and this is {cluster_name}"
            raise CommandFailed(Exit.CONFIG, f"{problem}; run the command on one of its nodes, or correct the name")
        settings_client = SettingsClient(None) if status is not None and document.settings is not None else None
        new_settings = None
        warnings: list[str] = []
        if settings_client is not None and document.settings is not None:
            desired = settings.desired_settings(document, settings_client.shared_settings)
            new_settings = settings.settings_to_propose(
                settings_client.shared_settings, desired, settings_client.online_nodes
            )
            warnings += settings.describe_kept_secrets(desired, new_settings or settings_client.shared_settings)
            warnings += unapplied_key_warnings(document, settings_client.settings)
        elif document.settings is not None:
            warnings.append("the settings were not compared: a CIB in a file has none")
        nodes = document.settings.nodes if document.settings is not None else status.nodes if status is not None else ()
        change = resources.plan_resource_change(
            self._invocation, document, current_cib, {node.name: node.id for node in nodes}, force=force
        )
        if status is not None:
            is_risky = bool(change.diff_lines) and not force and not _repairs_fencing(status, current_cib, change)
            warnings += _absent_node_warnings(status, requires_known_state=new_settings is not None or is_risky)
        if settings_client is not None and new_settings is not None:
            with _detecting_concurrent_change(new_settings):
                warnings += _check_settings(settings_client, new_settings, force)
        kept_state = tuple(operator_state.describe_active_state(change.new_cib))
        set_step("Predicting the outage")
        return ApplyPlan(
            new_settings=new_settings,
            settings_changes=()
            if settings_client is None or new_settings is None
            else tuple(map(in_words, describe_change(settings_client.shared_settings, new_settings))),
            change=change,
            outage=predict_outage(
                LiveState(
                    cib=current_cib, now=now, status=status, settings=None if status is None else _own_settings()
                ),
                _without_new_nodes(change.new_cib, current_cib),
                None if status is None else self._timer,
            )
            if change.diff_lines
            else Outage(),
            kept_operator_state=kept_state,
            ended_operator_state=tuple(
                description
                for description in operator_state.describe_active_state(current_cib)
                if description not in kept_state
            ),
            warnings=(*warnings, *change.warnings),
        )

    def _status_if_ready(self) -> protocol.StatusReply:
        """Return the status of a cluster that is ready for a change. Otherwise raise ClusterNotReady.

        A partition without quorum may hold an old configuration, so it cannot even confirm that nothing differs.
        """
        try:
            status = self._backend.status(cib=False)
        except CommandFailed as failure:
            if failure.code != Exit.DISCONNECT:
                raise
            remedy = "start it, or on a new machine first `quorate apply --local FILE`"
            raise ClusterNotReady(Exit.DISCONNECT, f"quorate is not running on this machine; {remedy}") from None
        offline_names = " and ".join(node.name for node in status.nodes if not node.has_manager)
        if not status.quorate:
            problem = f"{status.node} has no quorum ({status.votes} of {status.expected_votes} votes)"
            remedy = (
                f"start or reconnect {offline_names}" if offline_names else "`quorate status` shows what it waits for"
            )
            raise ClusterNotReady(Exit.QUORUM, f"{problem}; {remedy}")
        if not status.configuration_synced or status.dc is None:
            raise ClusterNotReady(Exit.TEMPFAIL, f"{status.node} is just joining the cluster; try again in a moment")
        return status


def _own_settings() -> Settings | None:
    """Return this node's settings, or None if they cannot be read. The timer then says why it gives no durations."""
    try:
        return read_settings(config_path(None))
    except SettingsError:
        return None


@contextmanager
def _detecting_concurrent_change(new_settings: AgreedSettings) -> Iterator[None]:
    """Turn a refusal of `new_settings` into `Exit.OLD` if another client has changed the settings since they were read."""
    try:
        yield
    except CommandFailed as failure:
        if failure.code not in (Exit.UNSAFE, Exit.CONFIG):
            raise
        current = SettingsClient(None).shared_settings
        if current.epoch == new_settings.epoch and current.previous_settings is None:
            raise
        problem = "another change of the settings has overtaken this one, or is still in progress"
        raise CommandFailed(Exit.OLD, f"{problem}; check `quorate settings`, and run the command again") from None


def _check_settings(settings_client: SettingsClient, new_settings: AgreedSettings, force: bool) -> list[str]:
    try:
        return check_proposal(settings_client, new_settings, force=force)
    except CommandFailed as failure:  # the caller adds "nothing was changed" itself
        raise CommandFailed(failure.code, failure.message.removesuffix("\nnothing was changed")) from None


def _repairs_fencing(status: protocol.StatusReply, current_cib: Cib, change: resources.ResourceChange) -> bool:
    """Return whether the change concerns only the fencing that an unreachable node needs.

    The first device of a cluster whose nodes have not all started yet is no repair.
    """
    presences = {node.presence for node in status.nodes}
    needs_fencing = bool(configured_agents(current_cib)) if "unseen" in presences else "lost" in presences
    return needs_fencing and not change.cleared_attributes and changes_only_fencing(current_cib, change.new_cib)


def _absent_node_warnings(status: protocol.StatusReply, *, requires_known_state: bool) -> Iterator[str]:
    """Yield a warning for each absent node. With `requires_known_state`, raise `ClusterNotReady` for a node whose state
    is unknown.

    An unreachable node may still run services. A change is risky then: if it adds the cluster's first fence device, for
    example, that node is fenced at once.
    """
    for node in status.nodes:
        if node.presence in _UNREACHABLE_STATES:
            problem = f"{node.name} is unreachable and may still run services"
            if requires_known_state and status.dead_ports:
                refusal = say("losses.cut-off-refusal", problem=problem, ports=status.dead_ports)
                raise ClusterNotReady(Exit.UNSAFE, in_words(refusal))
            if requires_known_state:
                remedy = (
                    "start or reconnect it, or first repair only its fencing; "
                    f"if it is certainly off: stonith_admin --confirm {node.name}"
                )
                raise ClusterNotReady(Exit.UNSAFE, f"{problem}; {remedy}")
            yield problem
        elif node.presence in _OFFLINE_STATES:
            yield f"{node.name} is not up; it gets all changes when it starts"


def _without_new_nodes(new_cib: Cib, current_cib: Cib) -> Cib:
    """Return a copy of `new_cib` without the nodes that the change adds.

    A new node has no status yet, so the simulation would predict that it is fenced. The real cluster does not fence it,
    because it knows that the node has never run anything.
    """
    known_names = {
        element.get("uname")
        for element in (
            *current_cib.configuration.iterfind("nodes/node"),
            *current_cib.status.iterchildren("node_state"),
        )
    }
    cib = new_cib.copy()
    for node in cib.configuration.findall("nodes/node"):
        if node.get("uname") not in known_names and node.get("type") != "remote":
            detach(node)
    return cib
