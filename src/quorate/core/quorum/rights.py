"""Computes a partition's four permissions as a pure function of the known facts. Names in the code call them "rights".

The permissions are to *keep* running services, to *fence*, to *write* the configuration, and to *take over* the
services of other nodes.

Terms:
* arbiter: an external tie-breaker. A voting arbiter grants its votes to one partition. A veto arbiter has the power to
  veto a partition.
* engine: the membership layer (quorate's own or Corosync). A view is one membership that it reports.
* manager: a node's main cluster process.
* policy: no-quorum-policy.

Quorum:
* It needs more than half of the expected votes. With `two_node`, one vote of two is enough. With `tie_breakers`,
  exactly half is enough if the first tie-breaker is a member.
* The votes of members count, and so do those of arbiters whose grant this partition holds. A node that is up but has
  lost its manager still counts for a grace period, because nothing fails over from it during that time.
* With `wait_for_all`, the partition has no quorum until an arbiter has granted its votes, or until some member has seen
  all configured nodes together since it started.
* A node that starts alone during an unfinished change of engine must first search for peers on both engines
  (`manager/settings/engine_search`).

Permissions:
* *keep* needs quorum, or the policy ignore or freeze. The policy demote keeps resources that are not promoted; stop and
  suicide keep nothing. Without quorum, *keep* also holds in two cases: for a short time after the loss of a member,
  while an arbiter may still answer; and during a change of engine, while the other nodes may have switched before this
  one.
* *fence* needs quorum, or the policy ignore if no arbiter has votes.
* *write* needs quorum, and the replicated log must report that it is writable. The log gives each view a number (its
  epoch), and is writable once enough nodes have stored that number on disk.
* *take over* needs the same as *fence*, and every absent node must be known to be stopped (`conditions`).

Exceptions:
* A veto by an arbiter removes quorum and all four permissions while any absent node is not known to be stopped.
  Otherwise it is only reported. Until a veto arbiter has answered, only *keep* remains.
* If no settings have been agreed and the nodes' files differ in who votes (`file_comparison`), only *keep* remains:
  nothing is started or stopped.

Invariant: two partitions of one cluster never both have `may_take_over` by majority. With `two_node` or the policy
ignore, a partition must first know that the other is stopped, so at most one is left alive to use the permission.

Source: Corosync's votequorum(5) for the names and meaning of two_node and wait_for_all; Pacemaker Explained,
no-quorum-policy.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core.events import PartitionRights
from quorate.core.quorum.conditions import Presence, blocks_failover


class ArbiterAnswers(msgspec.Struct, frozen=True, kw_only=True):
    """The answers that the arbiters have given to this partition, as far as they affect permissions.

    This is a plain value that can be printed, compared and enumerated.

    When a partition that had quorum loses a member, it waits a limited time for the arbiters' answers, and may keep its
    services meanwhile even without enough votes. This wait is the "arbiter grace period". It is unrelated to the grace
    period of a node whose manager is absent.
    """

    granted_votes: int = msgspec.field(
        default=0, name="granted"
    )  # votes of the arbiters whose grant this partition holds
    # during a settings change, the part of `granted_votes` from arbiters that only the old settings have
    leaving_votes: int = msgspec.field(default=0, name="leaving")
    # during a settings change, the part of `granted_votes` from arbiters that only the new settings have
    incoming_votes: int = msgspec.field(default=0, name="coming")
    awaited_votes: int = msgspec.field(
        default=0, name="awaited"
    )  # votes of the arbiters that have not answered in this view
    # There are `awaited_votes`, and this node's last request to each of their arbiters has gone unanswered.
    are_awaited_voters_silent: bool = False
    objections: tuple[str, ...] = ()  # veto arbiters that object or are silent, as "name:cause"
    # veto arbiters that have not answered in this view, during the arbiter grace period
    unanswered_vetoers: tuple[str, ...] = msgspec.field(default=(), name="unheard")
    is_in_grace_period: bool = msgspec.field(default=False, name="grace")  # the arbiter grace period is running


NO_ARBITER_ANSWERS = ArbiterAnswers()


POLICIES = ("stop", "freeze", "ignore", "demote", "suicide", "fence")
NO_RIGHTS = PartitionRights(
    may_keep_services=False,
    may_fence=False,
    may_write=False,
    may_take_over=False,
    quorate=False,
    policy="stop",
    denial_reasons=(("all", "no-view"),),
)


class Electorate(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes and arbiters that vote, and the quorum options. `expected_votes` is the sum of the nodes' votes."""

    votes: Mapping[str, int]  # by node name
    two_node: bool = False
    wait_for_all: bool = False
    arbiter_votes: int = 0  # the total votes of the arbiters that can grant
    tie_breakers: tuple[str, ...] = ()  # node names; the first one that has a vote breaks a tie
    last_man_standing: bool = False
    # the configured nodes that currently vote; None means all (`core/quorum/last_man`)
    voters: tuple[str, ...] | None = None
    # during a change of voters or settings, the old electorate, which must also give a majority
    former: Electorate | None = None
    # nodes that were added and have not joined yet; they are listed but have no vote
    awaited_nodes: tuple[str, ...] = msgspec.field(default=(), name="awaited")

    @property
    def expected_votes(self) -> int:
        return self.count_votes(tuple(self.votes))

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all listed nodes, including awaited ones and those of the former electorate."""
        former = self.former.names if self.former is not None else ()
        return tuple(dict.fromkeys((*self.votes, *self.awaited_nodes, *former)))

    @property
    def majority(self) -> int:
        """The smallest number of node votes that two disjoint partitions cannot both have.

        The replicated log uses it to decide whether enough nodes have stored an entry on disk.

        In a two-node cluster each node may continue alone, whatever its votes, so only both together are a majority.
        """
        return self.expected_votes if self._is_two_node_cluster else self.expected_votes // 2 + 1

    @property
    def needed_votes(self) -> int:
        """The number of votes needed for quorum, including arbiters' votes. It is the smallest number that two
        partitions cannot both have, except that it is 1 with `two_node`.
        """
        if self._is_two_node_cluster:
            return 1
        return (self.expected_votes + self.arbiter_votes) // 2 + 1 if self.arbiter_votes else self.majority

    @property
    def tie_breaker(self) -> str | None:
        """The node that breaks a tie. It is the first of `tie_breakers` that has a vote, whether or not that node is
        online.
        """
        return next((name for name in self.tie_breakers if self.count_votes((name,))), None)

    @property
    def allows_dual_quorum(self) -> bool:
        """Whether two partitions may have quorum at the same time, as with `two_node`.

        During a change of the electorate, this is also true if the former electorate allows it, because another
        partition may not know of the change yet.
        """
        return self._is_two_node_cluster or (self.former is not None and self.former.allows_dual_quorum)

    @property
    def _is_two_node_cluster(self) -> bool:
        return self.two_node and len(self.votes) == 2

    @property
    def voter_sets(self) -> tuple[tuple[dict[str, int], int], ...]:
        """For each electorate that must agree: the votes of its current voters, and how many votes are a majority."""
        voters = {name: votes for name, votes in self.votes.items() if self.voters is None or name in self.voters}
        return ((voters, self.majority), *(self.former.voter_sets if self.former is not None else ()))

    def count_votes(self, names: Mapping[str, Presence] | tuple[str, ...]) -> int:
        """Return the total votes of those of `names` that currently vote."""
        voters = self.voters
        return sum([self.votes.get(name, 0) for name in names if voters is None or name in voters])

    def denies_others_quorum(self, names: tuple[str, ...]) -> bool:
        """Return whether no partition without `names` can have quorum, whatever the arbiters grant it.

        This is never certain with `last_man_standing`, because the electorate may shrink. During a change it must hold
        for both electorates, because the other nodes may not know of the change.
        """
        other_votes = self.expected_votes - self.count_votes(names)
        others_win_tie = (
            2 * other_votes == self.expected_votes and self.tie_breaker is not None and self.tie_breaker not in names
        )
        is_exclusive = (
            other_votes + self.arbiter_votes < self.needed_votes and not others_win_tie and not self.last_man_standing
        )
        return is_exclusive and (self.former is None or self.former.denies_others_quorum(names))

    @property
    def blocking_votes(self) -> int:
        """The number of votes that some nodes need so that the others cannot have quorum; 0 if no number is enough."""
        return (
            0
            if self.last_man_standing or self.tie_breaker is not None
            else self.expected_votes + self.arbiter_votes - self.needed_votes + 1
        )

    def has_majority(self, names: tuple[str, ...]) -> bool:
        """Return whether these nodes are a majority of this electorate and, during a change, of the former one.

        The replicated log uses this to decide whether enough nodes have stored an entry on disk.
        """
        return self.count_votes(names) >= self.majority and (self.former is None or self.former.has_majority(names))


class QuorumFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The facts from which a partition's permissions are computed."""

    # the status of each node of the electorate; a missing node counts as unseen
    presences: Mapping[str, Presence]
    has_seen_all_nodes: bool  # some member has been in a view (agreed member list) with all nodes since it started
    synced: bool  # the replicated state has been synchronized
    writable: bool  # the log can commit configuration entries
    policy: str  # the no-quorum-policy
    is_vetoed_by_engine: bool = False  # the engine's own quorum calculation denies quorum
    do_voting_settings_differ: bool = False  # the quorate.toml files of possibly active nodes differ in who votes
    # the others may have formed a cluster on another engine, and this node has not checked there yet
    is_searching_engines: bool = False
    # the cluster is changing its engine; this node still runs the old one, and the others may have switched already
    is_engine_switch_pending: bool = False
    awaited_nodes: tuple[str, ...] = ()  # lost nodes that a restart has dropped before their token timeout
    arbiter_answers: ArbiterAnswers = NO_ARBITER_ANSWERS


def present_votes(electorate: Electorate, presences: Mapping[str, Presence]) -> int:
    """Return the votes of the synchronized members and of the nodes whose manager is in its grace period."""
    counted_statuses = (Presence.ONLINE, Presence.IN_GRACE_PERIOD)
    return electorate.count_votes(
        tuple(name for name in electorate.votes if presences.get(name, Presence.UNSEEN) in counted_statuses)
    )


def breaks_tie(electorate: Electorate, presences: Mapping[str, Presence]) -> bool:
    """Return whether the partition has exactly half of the votes, including the tie-breaking node."""
    tie_breaker = electorate.tie_breaker
    if tie_breaker is None or presences.get(tie_breaker, Presence.UNSEEN) not in (
        Presence.ONLINE,
        Presence.IN_GRACE_PERIOD,
    ):
        return False
    return 2 * present_votes(electorate, presences) == electorate.expected_votes


def check_quorum(electorate: Electorate, facts: QuorumFacts) -> tuple[bool, str]:
    """Return whether this partition has quorum, and the reason code if it does not."""
    if facts.is_vetoed_by_engine:
        return False, "vetoed"
    granted_votes = facts.arbiter_answers.granted_votes - (
        facts.arbiter_answers.leaving_votes if electorate.former is not None else 0
    )
    votes = present_votes(electorate, facts.presences) + granted_votes
    if votes < electorate.needed_votes and not breaks_tie(electorate, facts.presences):
        return False, "votes"
    if electorate.former is not None and not check_quorum(electorate.former, _facts_for_former_electorate(facts))[0]:
        return False, "votes"
    if electorate.wait_for_all and not facts.has_seen_all_nodes and not granted_votes:
        return False, "wait-for-all"
    if facts.is_searching_engines and not granted_votes:
        return False, "engine"
    return True, ""


def _facts_for_former_electorate(facts: QuorumFacts) -> QuorumFacts:
    """Return the facts without the votes of arbiters that only the new settings have."""
    answers = facts.arbiter_answers
    if not answers.incoming_votes:
        return facts
    return msgspec.structs.replace(
        facts,
        arbiter_answers=msgspec.structs.replace(
            answers, granted_votes=answers.granted_votes - answers.incoming_votes, incoming_votes=0
        ),
    )


def _is_waiting_for_awaited_nodes(electorate: Electorate, facts: QuorumFacts) -> bool:
    """Return whether the partition could have quorum if the awaited nodes came back."""
    if not facts.awaited_nodes:
        return False
    presences = {**facts.presences, **dict.fromkeys(facts.awaited_nodes, Presence.ONLINE)}
    answers = ArbiterAnswers(granted_votes=electorate.arbiter_votes)
    return check_quorum(electorate, msgspec.structs.replace(facts, presences=presences, arbiter_answers=answers))[0]


def _is_waiting_for_arbiter(electorate: Electorate, facts: QuorumFacts, has_unconfirmed_absent_node: bool) -> bool:
    """Return whether the arbiter grace period is running, and an outstanding answer may still favour this partition.

    `has_unconfirmed_absent_node` means that some absent node is not known to be stopped.
    """
    answers = facts.arbiter_answers
    if not answers.is_in_grace_period or (has_unconfirmed_absent_node and answers.objections):
        return False
    quorate, reason = check_quorum(electorate, facts)
    if quorate:
        return has_unconfirmed_absent_node and bool(answers.unanswered_vetoers)
    possible_votes = present_votes(electorate, facts.presences) + answers.granted_votes + answers.awaited_votes
    return reason == "votes" and answers.awaited_votes > 0 and possible_votes >= electorate.needed_votes


def compute_rights(electorate: Electorate, facts: QuorumFacts) -> PartitionRights:
    """Return the four permissions of the partition that `facts` describes."""
    policy = facts.policy if facts.policy in POLICIES else "stop"
    if not facts.synced:
        return msgspec.structs.replace(NO_RIGHTS, policy=policy, denial_reasons=(("all", "not-synced"),))
    possibly_running_nodes = sorted(
        name for name in electorate.names if blocks_failover(facts.presences.get(name, Presence.UNSEEN))
    )
    answers = facts.arbiter_answers
    quorate, reason = check_quorum(electorate, facts)
    is_quorum_ignored = (
        policy == "ignore"
        and not electorate.arbiter_votes
        and (facts.has_seen_all_nodes or not electorate.wait_for_all)
    )
    is_quorum_ignored = is_quorum_ignored and not facts.is_searching_engines
    is_waiting = _is_waiting_for_arbiter(electorate, facts, bool(possibly_running_nodes)) or (
        not (quorate or is_quorum_ignored)
        and (facts.is_engine_switch_pending or _is_waiting_for_awaited_nodes(electorate, facts))
    )
    is_vetoed = bool(possibly_running_nodes and answers.objections)
    if is_vetoed or (possibly_running_nodes and answers.unanswered_vetoers):
        quorate = is_quorum_ignored = False
        reason = ",".join(answers.objections) or "unheard:" + ",".join(answers.unanswered_vetoers)
    denials: list[tuple[str, str]] = []
    may_keep = not is_vetoed and (quorate or is_waiting or policy in ("ignore", "freeze"))
    if facts.do_voting_settings_differ:
        quorate = is_quorum_ignored = False
        is_waiting, reason = may_keep, "files"
    may_fence = quorate or is_quorum_ignored
    may_write = (quorate or is_quorum_ignored) and facts.writable
    may_take_over = may_fence and not possibly_running_nodes
    if not may_keep:
        denials.append(("keep", reason))
    if not may_fence:
        denials.append(("fence", reason))
    if not may_write:
        denials.append(("write", reason or "epoch-not-durable"))
    if not may_take_over:
        denials.append(("take-over", reason if not may_fence else "unsettled:" + ",".join(possibly_running_nodes)))
    return PartitionRights(
        may_keep_services=may_keep,
        may_fence=may_fence,
        may_write=may_write,
        may_take_over=may_take_over,
        quorate=quorate,
        policy=policy,
        denial_reasons=tuple(denials),
        is_decision_pending=is_waiting,
    )


# The functions below check whether two partitions of a split cluster could run services at the same time if there were
# no fencing. They call `compute_rights`, so they cover every number of nodes, policy and arbiter.
#
# For each split into one node and all the others, in both directions, they check whether one partition may take over
# while the other may keep its services. An arbiter is assumed to grant its votes to the partition that takes over.
# Other splits need no check, because a smaller partition never has more permissions than one that lacks only one node.

DEMOTE_POLICY = "demote"  # without quorum, this policy stops only promoted resources


def partitions_may_overlap(electorate: Electorate, policy: str) -> bool:
    """Return whether, after some split, one partition may take over while the other keeps its services."""
    return any(
        _may_take_over(electorate, policy, taking_partition) and _keeps_services(electorate, policy, other_partition)
        for taking_partition, other_partition in _splits(electorate)
    )


def can_any_partition_take_over(electorate: Electorate, policy: str) -> bool:
    """Return whether, after some split, one partition may take over the services of the other."""
    return any(_may_take_over(electorate, policy, taking_partition) for taking_partition, _ in _splits(electorate))


def _splits(electorate: Electorate) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
    """Return each split into one node and the rest, in both orders."""
    names = tuple(electorate.votes)
    splits = []
    for name in names if len(names) > 1 else ():
        other_nodes = tuple(other_name for other_name in names if other_name != name)
        splits += [(other_nodes, (name,)), ((name,), other_nodes)]
    return splits


def _may_take_over(electorate: Electorate, policy: str, partition: tuple[str, ...]) -> bool:
    answers = ArbiterAnswers(granted_votes=electorate.arbiter_votes) if electorate.arbiter_votes else NO_ARBITER_ANSWERS
    return compute_rights(electorate, _partition_facts(electorate, policy, partition, answers)).may_fence


def _keeps_services(electorate: Electorate, policy: str, partition: tuple[str, ...]) -> bool:
    return (
        policy == DEMOTE_POLICY
        or compute_rights(
            electorate, _partition_facts(electorate, policy, partition, NO_ARBITER_ANSWERS)
        ).may_keep_services
    )


def _partition_facts(
    electorate: Electorate, policy: str, partition: tuple[str, ...], answers: ArbiterAnswers
) -> QuorumFacts:
    presences = {name: Presence.ONLINE if name in partition else Presence.LOST for name in electorate.votes}
    return QuorumFacts(
        presences=presences, has_seen_all_nodes=True, synced=True, writable=True, policy=policy, arbiter_answers=answers
    )
