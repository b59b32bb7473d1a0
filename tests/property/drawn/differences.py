"""The intended differences between quorate's plans and those of Pacemaker 3.0.0. Any other is a fault.

docs/dev/compatibility.md describes each of them under the same name.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from lxml import etree

from tests.property.drawn import predicates, restatements
from tests.property.drawn.plans import Case, Deviation

Predicate = Callable[[Case, Deviation], bool]
SCHEDULER_CRASH = "scheduler-crash"


class Difference(NamedTuple):
    """`explains` accepts single deviations, and `restate` edits Pacemaker's input."""

    name: str
    reason: str
    explains: Predicate | None = None
    restate: Callable[[Case, etree._Element], None] | None = None
    is_live_only: bool = True


def _any_of(*alternatives: Predicate) -> Predicate:
    return lambda case, deviation: any(explains(case, deviation) for explains in alternatives)


DIFFERENCES = (
    Difference(
        "begun-migration",
        "A migration cannot be turned around, so finishing it saves a restart of the guest.",
        predicates.is_rest_of_migration,
        restatements.complete_migrations,
    ),
    Difference(
        "possible-arrival",
        "A guest may reach its target before its source is fenced, or quorum is lost.",
        predicates.is_stop_of_possible_arrival,
        restatements.show_arrivals_as_starts,
    ),
    Difference(
        "action-in-flight",
        "A new plan does not wait for the old one. It contains the actions in flight, and does not announce them again.",
        predicates.is_in_flight,
    ),
    Difference(
        "stop-in-flight",
        "A stop or demotion in flight will take effect, which Pacemaker's scheduler ignores.",
        predicates.is_effect_of_stop_in_flight,
        restatements.require_stops_in_flight,
    ),
    Difference(
        "recovery-in-flight",
        "A start in flight has followed a stop, so an earlier failure needs no second recovery.",
        restate=restatements.forget_recovered_failures,
    ),
    Difference(
        "join-without-fencing",
        "A joining node may run services, whether or not fencing is enabled.",
        restate=restatements.keep_joining_nodes_pending,
    ),
    Difference(
        "promotion-awaits-probe",
        "A node that is not probed yet may run a promoted instance.",
        predicates.is_held_promotion,
        restatements.hold_promotions,
    ),
    Difference(
        "restart-before-fencing",
        "A restart in place cannot make a second owner if the lost node does not run the resource.",
        predicates.is_restart_before_fencing,
    ),
    Difference(
        "fence-device-retry",
        "A fence device often returns later than the nodes after a power cut.",
        predicates.is_device_cleanup,
        restatements.forget_failed_device_starts,
    ),
    Difference(
        "bundle-daemon",
        "Containers run quorate's remote daemon, whose probe needs no running container.",
        predicates.is_early_connection_probe,
        lambda _, cib: restatements.set_container_digests(cib),
    ),
    Difference(
        "promoted-again",
        "Pacemaker leaves a promoted instance unpromoted after a restart that an order causes.",
        predicates.is_promotion_after_restart,
    ),
    Difference(
        "migration-deadlock",
        "Pacemaker's graph has a cycle if a guest migrates while a clone beneath it restarts.",
        predicates.is_migration_deadlock,
        restatements.forbid_deadlocked_migrations,
        is_live_only=False,
    ),
    Difference(
        "fencing-deadlock",
        "Pacemaker's graph has a cycle if a failed guest node runs a resource that is ordered after its bundle.",
        predicates.is_fencing_deadlock,
    ),
    Difference(
        "blocked-dependent",
        "A resource whose stop has failed may still use what is beneath it.",
        _any_of(
            predicates.is_beneath_blocked,
            predicates.is_start_on_kept_provider,
            predicates.is_start_in_freed_room,
            predicates.is_start_beyond_node_limit,
        ),
        restatements.block_held_instances,
    ),
    Difference(
        "restart-of-dependent",
        "Pacemaker can restart a clone beneath a dependent that keeps running.",
        predicates.is_restart_of_dependent,
        is_live_only=False,
    ),
    Difference(
        "invalid-graph",
        "Pacemaker's graph waits for an action that it lacks, so a clone can keep running without quorum.",
        predicates.is_behind_absent_action,
        is_live_only=False,
    ),
    Difference(
        "empty-notification",
        "Pacemaker can notify an instance that does not run, or announce an action that is blocked.",
        predicates.is_empty_notification,
        is_live_only=False,
    ),
    Difference(
        "doomed-instance",
        "Pacemaker tells an instance of a fencing if it learns only later that an order stops the instance.",
        predicates.is_early_notice_of_fencing,
        is_live_only=False,
    ),
    Difference(
        "needless-restart",
        "Pacemaker can restart dependents for an instance that has no node, or for a bundle's new replica.",
        _any_of(predicates.is_needless_restart, predicates.is_exchange_of_instances),
        is_live_only=False,
    ),
    Difference(
        "change-after-demotion",
        "Pacemaker overlooks changed parameters of an instance that was last demoted.",
        restate=restatements.show_demotions_as_starts,
        is_live_only=False,
    ),
    Difference(
        "needless-wait",
        "Pacemaker lets dependents wait for the start of an instance that has no node, or for its providers.",
        predicates.is_needless_wait,
        restatements.finish_starts_on_lost_nodes,
        is_live_only=False,
    ),
    Difference(
        "certain-stop",
        "A standby or a lost quorum stops a service whatever the probe of its provider finds elsewhere.",
        predicates.is_certain_stop,
        is_live_only=False,
    ),
    Difference(
        "lost-promotion",
        "Pacemaker can leave a dependent running although nothing is promoted any more.",
        predicates.is_stop_without_promotion,
        is_live_only=False,
    ),
    Difference(
        "instance-order",
        "The instances of an anonymous clone are equal, so any order of their nodes will do.",
        predicates.is_other_instance_order,
        is_live_only=False,
    ),
    Difference(
        "move-during-join",
        "Pacemaker can count a cloned group that moves as a new instance, which has to wait for a joining node.",
        predicates.is_move_during_join,
        is_live_only=False,
    ),
    Difference(
        "rule-in-bundle",
        "Pacemaker can split a group, or demote an instance, that a rule admits to a bundle's nodes.",
        predicates.is_collective_on_bundle_node,
        is_live_only=False,
    ),
    Difference(
        "lost-provider",
        "Pacemaker can leave a dependent running although the last instance beneath it stops.",
        _any_of(predicates.is_stop_without_provider, predicates.is_cancellation_without_quorum),
        lambda case, cib: restatements.stop_above_cloned_groups(case.cluster, cib),
        is_live_only=False,
    ),
    Difference(
        "equal-nodes",
        "Nothing says which of two equal nodes is taken after another resource has found none.",
        restate=restatements.break_ties_alike,
        is_live_only=False,
    ),
    Difference(
        "colocation-cycle",
        "Colocations that form a cycle have no documented meaning.",
        predicates.is_in_colocation_cycle,
        is_live_only=False,
    ),
    Difference(
        "blocked-rival",
        "Pacemaker can move a healthy resource onto the node of a rival whose stop has failed.",
        restate=restatements.ignore_blocked_rivals,
        is_live_only=False,
    ),
    Difference(
        "skipped-step",
        "Pacemaker can promote an instance that it has not started, or stop one that it has not demoted.",
        predicates.is_skipped_step,
        is_live_only=False,
    ),
    Difference(SCHEDULER_CRASH, "Pacemaker's scheduler fails an assertion, so only the checker judges the plan."),
    Difference(
        "avoided-instances",
        "An instance that moved from one rival to the next would move back in the following transition.",
        predicates.is_move_to_next_rival,
    ),
    Difference(
        "clone-ban",
        "Clones that must never share a node do not, even if they are interleaved.",
        restate=restatements.separate_clones,
        is_live_only=False,
    ),
    Difference(
        "stuck-instance",
        "An instance that can never start would restart the clone's dependents in every transition.",
        restate=restatements.ban_stuck_instances,
        is_live_only=False,
    ),
)
