"""Computes the outcome of a membership change: the new member list, and which messages each member must still deliver
before it moves on. This is a pure function of the states that the members report.

A *view* is an agreed member list. Within a view, messages travel in consecutively numbered *blocks*. When the view
ends, its members may have received different blocks, yet they must all deliver the same ones. They therefore agree on a
*cut*: the highest number up to which they together hold every block. If A has blocks 1 to 7, and B has 1 to 5 and 8,
the cut is 8. Each fetches what it lacks, delivers exactly up to the cut, and only then installs the new view.

When partitions merge, the members come from several old views, and each old view has its own cut. The outcome has one
`ViewCut` record for each, which holds that number and says which member can supply which blocks.

The outcome also says which messages must not be sent again (`merge_marks`), and names the protocol version of the new
view.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from quorate.model.engine.wire import NO_VIEW_KEY, InstallView, StatePacket, ViewCut, ViewKey

MARKS_PER_NODE = 4

# Each sender numbers its *submissions*, the messages that it wants ordered. Its *mark* is the number of the last one
# that has been ordered. A sender is identified by its node and its *run*, one incarnation of the node's membership and
# messaging process. This maps (node, run) to (mark, counter of the view in which the mark last changed).
SubmissionMarks = dict[tuple[int, int], tuple[int, int]]


def conclude_round(round_key: ViewKey, states: Mapping[int, StatePacket]) -> InstallView:
    """Return the `InstallView` packet that ends a round, which is one attempt to agree on the next view.

    `states` must contain the reply of every member.
    """
    by_view: dict[ViewKey, list[int]] = {}
    for node in sorted(states):
        by_view.setdefault(states[node].view, []).append(node)
    view_cuts = []
    marks: SubmissionMarks = {}
    for view in sorted(by_view):
        group = {node: states[node] for node in by_view[view]}
        cut = cut_block_number(group)
        merge_marks(marks, group, cut)
        if view != NO_VIEW_KEY:
            view_cuts.append(_build_section(view, cut, group))
    members = tuple((node, states[node].run, states[node].manager_incarnation) for node in sorted(states))
    packed_marks = pack_marks(marks, {(member, run) for member, run, _ in members})
    return InstallView(round_key, members, tuple(view_cuts), packed_marks, common_version(states))


def common_version(states: Mapping[int, StatePacket]) -> int:
    """Return the newest protocol version that all members support.

    Such a version exists: any two nodes that hear each other share a version, and ranges that overlap pairwise have a
    common point.
    """
    return min(state.newest_version for state in states.values())


def is_in_largest_cut(install: InstallView, views: Collection[ViewKey]) -> bool:
    """Return whether the members that come from one of `views` form the core of the new view, which the others join.

    `views` are a node's own view and any proposed views that it answered but never saw installed. The core is the
    largest group of members that come from one old view or, in a tie, the group from the older view. Members of the
    core keep their seniority (how long they have been members), which breaks ties when later views are chosen.
    """
    largest = max(
        install.cuts, key=lambda section: (len(section.sources), (-section.view[0], -section.view[1])), default=None
    )
    return largest is not None and largest.view in views


def cut_block_number(group: Mapping[int, StatePacket]) -> int:
    """Return the highest number up to which the members of `group` together hold every block."""
    cut = max(state.received_up_to for state in group.values())
    later_blocks = {entry[0] for state in group.values() for entry in state.out_of_order_blocks}
    while cut + 1 in later_blocks:
        cut += 1
    return cut


def merge_marks(marks: SubmissionMarks, group: Mapping[int, StatePacket], cut: int) -> None:
    """Raise `marks` to cover every submission that the members of `group` have ordered up to `cut`.

    A submission that any member regards as ordered is then never sent again, so no message is delivered twice.
    """
    for state in group.values():
        for node, run, mark, changed_in in state.submission_marks:
            _raise_mark(marks, node, run, mark, changed_in)
        for number, sender, run, submission in state.out_of_order_blocks:
            if number <= cut and submission:
                _raise_mark(marks, sender, run, submission, state.view[0])


def pack_marks(marks: SubmissionMarks, live_runs: set[tuple[int, int]]) -> tuple[tuple[int, int, int, int], ...]:
    """Return the marks, sorted, with at most MARKS_PER_NODE runs per node. Live runs are preferred, then the most
    recently changed.
    """
    by_node: dict[int, list[tuple[bool, int, int, int]]] = {}
    for (node, run), (mark, changed_in) in marks.items():
        by_node.setdefault(node, []).append(((node, run) in live_runs, changed_in, run, mark))
    return tuple(
        (node, run, mark, changed_in)
        for node in sorted(by_node)
        for _, changed_in, run, mark in sorted(by_node[node], reverse=True)[:MARKS_PER_NODE]
    )


def _raise_mark(marks: SubmissionMarks, node: int, run: int, mark: int, changed_in: int) -> None:
    old_mark, old_changed_in = marks.get((node, run), (0, 0))
    marks[node, run] = (max(mark, old_mark), max(changed_in, old_changed_in))


def _build_section(view: ViewKey, cut: int, group: Mapping[int, StatePacket]) -> ViewCut:
    """Return the `ViewCut` record for one old view.

    It holds the cut, the blocks that each member can supply, and the members that go through the change together
    (`transitional`). Those are the ones whose manager (the node's main cluster process) was not restarted meanwhile.
    """
    sources = tuple(
        (node, state.received_up_to, tuple(entry[0] for entry in state.out_of_order_blocks if entry[0] <= cut))
        for node, state in group.items()
    )
    transitional = tuple(
        member
        for member, state in group.items()
        if state.manager_incarnation and state.manager_incarnation == state.old_manager_incarnation
    )
    return ViewCut(view, cut, sources, transitional)
