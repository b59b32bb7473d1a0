"""Computes the outcome of a membership round as a pure function, from the states of all members to the new view.

A view is an agreed member list, and a round is one attempt to agree on a view. Within a view, senders make numbered
submissions, which are ordered into numbered blocks. A run is one incarnation of a node's engine (the membership and
messaging process), and its *mark* is its highest submission that has been ordered.

The members may come from several old views. For each old view, this module computes a `ViewCut`, which the code calls a
*section* of the result. It holds the *cut*, the highest number up to which the members from that view together hold
every block. It also says which member can supply which blocks, and which members go through the change together.
Finally, the marks are merged and the protocol version is chosen.

A member installs the new view only after it has delivered its old view exactly up to the cut. Two members that move
from the same view to the same next view have therefore delivered the same messages. A submission that any member
regards as ordered is never sent again.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from quorate.model.engine.wire import NO_VIEW_KEY, InstallView, StatePacket, ViewCut, ViewKey

MARKS_PER_NODE = 4

SubmissionMarks = dict[
    tuple[int, int], tuple[int, int]
]  # (node, run) -> (highest submission, view counter of the last change)


def conclude_round(round_key: ViewKey, states: Mapping[int, StatePacket]) -> InstallView:
    """Return the `InstallView` packet that ends a round. `states` must contain the reply of every member."""
    by_view: dict[ViewKey, list[int]] = {}
    for node in sorted(states):
        by_view.setdefault(states[node].view, []).append(node)
    sections = []
    marks: SubmissionMarks = {}
    for view in sorted(by_view):
        group = {node: states[node] for node in by_view[view]}
        cut = cut_block_number(group)
        merge_marks(marks, group, cut)
        if view != NO_VIEW_KEY:
            sections.append(_build_section(view, cut, group))
    members = tuple((node, states[node].run, states[node].manager_incarnation) for node in sorted(states))
    packed_marks = pack_marks(marks, {(member, run) for member, run, _ in members})
    return InstallView(round_key, members, tuple(sections), packed_marks, common_version(states))


def common_version(states: Mapping[int, StatePacket]) -> int:
    """Return the newest protocol version that all members support.

    Such a version exists: any two nodes that hear each other share a version, and ranges that overlap pairwise have a
    common point.
    """
    return min(state.newest_version for state in states.values())


def is_in_largest_section(install: InstallView, views: Collection[ViewKey]) -> bool:
    """Return whether the members that come from one of `views` form the core of the new view, which the others join.

    `views` are a node's own view and those that it agreed to but never saw installed. The core is the largest section
    or, in a tie, the one from the older view. Only its members keep their seniority (`seniority` in a `Heartbeat`).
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
    """Raise `marks` to cover every submission that the members of `group` have ordered up to `cut`."""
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
    """Return the section for one old view: its cut, the blocks that each member can supply, and the members whose
    manager process stays the same through the change.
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
