"""Check the invariants of the simulated group layer (membership and ordered messaging) from outside.

On each node, the *engine* implements the group layer, and the *manager* is its client. The checker sees the managers'
traffic and the true state of the network.

A *view* is an agreed membership. Its `nodes` have a running engine, and its `members` also have a manager. Its
`transitional` members are those that were in the same previous view as the node that reports it. When only a manager
joins or leaves, just the `minor` part of the view id changes.

A *submission* is a message that a manager has handed to its engine. Its `token` is the number that identifies it, and
is unrelated to the token timeout.

Checked at each event:
- View ids grow, and one id always has the same content.
- Every view contains the node itself.
- All members of a view see one order of messages.
- Members that move to the next view together have delivered the same messages.
- Senders are members. Messages are delivered at most once, in FIFO order, and only if they were submitted.
- Each submission has exactly one outcome: it is delivered or reported lost.
- The nodes of a view can reach each other.
- A node that was paused does not drop healthy peers when it resumes.
- Without network faults and pauses, no majority excludes a running node, whatever happens to the other engines.

Checked when the cluster is idle: every submission has its outcome, and all running nodes are in one view.
"""

from __future__ import annotations

import msgspec

from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND, ViewId
from quorate.simulation.network import Network
from quorate.simulation.world import Violation, World

ViewKey = tuple[int, int]  # a view id without its minor part

LINK_RECOVERY_TOKEN_TIMEOUTS = 200  # after a network fault, links may need this long to prove that they are stable
DISCOVERY_TOKEN_TIMEOUTS = 2  # a node that has run this long is known to all others
STALL_TOKEN_TIMEOUTS = 8  # a node is stalled if its messages wait this long and nothing is delivered to it
# A node that resumes after a pause may wait this long to be readmitted (docs/dev/engine.md).
REJOIN_TIMEOUT_NS = 32 * SECOND


class _ViewOrder(msgspec.Struct):
    """The total order of a view's entries: its messages and its minor view changes.

    Every member that was in the view from its beginning must see a prefix of it.
    """

    entries: list[str] = msgspec.field(default_factory=list)
    positions: dict[str, int] = msgspec.field(default_factory=dict)  # "view <minor>" -> index in `entries`


class _ManagerRun(msgspec.Struct):
    """The state of one manager process, from its start until it exits."""

    run_number: int
    # The submissions without an outcome, by token.
    pending: dict[int, bytes] = msgspec.field(default_factory=dict)
    view: group.View | None = None
    # The index of the next entry in the view's order. None if the manager joined midway, at a still unknown point.
    position: int | None = None
    unplaced_entries: list[str] = msgspec.field(default_factory=list)  # the entries seen while `position` is None
    delivered_payloads: set[bytes] = msgspec.field(default_factory=set)  # Never iterated, so its order does not matter.
    last_delivered: dict[int, tuple[int, int]] = msgspec.field(default_factory=dict)  # sender -> (run, token)
    has_left: bool = False
    room_bytes: int | None = None  # the free space for submissions, from the latest flow control event
    progress_at: int = 0  # time of the last delivery or view, or of the submission that began the wait


class _ViewTransition(msgspec.Struct):
    """How one member moved into a view."""

    previous_view: ViewKey  # the view that it came from
    position: int | None  # how many entries of that view it had seen
    transitional: tuple[int, ...]  # the members that came with it
    run_number: int


class GroupChecker:
    """An observer of all nodes that raises `Violation` at the first broken invariant."""

    def __init__(self, world: World, network: Network, token_timeout_ns: int, *, forwards: bool = True) -> None:
        self._world = world
        self._forwards = forwards
        self._network = network
        self._token_timeout_ns = token_timeout_ns
        self._manager_runs: dict[int, _ManagerRun] = {}
        self._last_view_ids: dict[int, ViewId] = {}
        self._view_contents: dict[ViewId, tuple[tuple[int, ...], tuple[int, ...]]] = {}
        self._orders: dict[ViewKey, _ViewOrder] = {}
        self._view_transitions: dict[ViewKey, dict[int, _ViewTransition]] = {}
        self._submitters: dict[bytes, int] = {}
        self._up_since: dict[int, int] = {}
        self._paused_since: dict[int, int] = {}
        self._paused_at: dict[int, int] = {}  # the start of each node's latest pause
        # node -> (time of the pause, time of the resumption, nodes of its view before)
        self._finished_pauses: dict[int, tuple[int, int, tuple[int, ...]]] = {}
        self._all_nodes: set[int] = set()
        self._last_pause_at = -(10**18)
        self.event_count = 0  # counts the events that can establish or break convergence
        self.view_count = 0
        self.delivery_count = 0
        self.submission_count = 0
        self.lost_count = 0
        self.checked_pause_count = 0

    def on_started(self, node: int) -> None:
        self.event_count += 1
        self._all_nodes.add(node)
        self._up_since[node] = self._world.now

    def on_crashed(self, node: int) -> None:
        self.event_count += 1
        self._up_since.pop(node, None)
        self._manager_runs.pop(node, None)
        self._paused_since.pop(node, None)
        self._finished_pauses.pop(node, None)

    def on_counter_forgotten(self, node: int) -> None:
        """Record that a node has crashed while its disk was stalled. Its next view id may be lower, but must be new."""
        self._last_view_ids.pop(node, None)

    def on_removed(self, node: int) -> None:
        """Record that a node was removed from the settings. It still runs, but no view has to include it."""
        self._up_since.pop(node, None)

    def on_joined(self, node: int, run_number: int) -> None:
        self.event_count += 1
        self._manager_runs[node] = _ManagerRun(run_number)

    def on_left(self, node: int) -> None:
        """Record that the manager asked to leave. Its submissions are still answered, and then no more events come."""
        self.event_count += 1
        self._manager_runs[node].has_left = True

    def on_killed(self, node: int) -> None:
        self.event_count += 1
        self._manager_runs.pop(node, None)

    def on_submitted(self, node: int, token: int, payload: bytes) -> None:
        self.event_count += 1
        run = self._manager_runs[node]
        if not run.pending:
            run.progress_at = self._world.now
        run.pending[token] = payload
        self._submitters[payload] = node
        self.submission_count += 1

    def on_paused(self, node: int) -> None:
        self._paused_since[node] = self._last_pause_at = self._paused_at[node] = self._world.now
        self._finished_pauses.pop(node, None)

    def on_resumed(self, node: int) -> None:
        paused_at = self._paused_since.pop(node, self._world.now)
        run = self._manager_runs.get(node)
        if self._world.now - paused_at > self._token_timeout_ns and run is not None and run.view is not None:
            self._finished_pauses[node] = (paused_at, self._world.now, tuple(run.view.nodes))

    def on_event(self, node: int, event: group.EngineEvent) -> None:
        """Check an event that the engine of `node` has sent to its manager."""
        self.event_count += 1
        run = self._manager_runs.get(node)
        if run is None:
            return
        if isinstance(event, group.ViewChanged | group.MessageDelivered):
            run.progress_at = self._world.now
        match event:
            case group.ViewChanged(view=view):
                self._note(node, f"VIEW {view.id} nodes={view.nodes} members={view.members} with={view.transitional}")
                self._on_view(node, run, view)
            case group.MessageDelivered():
                self._note(node, f"GOT {_message_name(event.payload)} in {event.view}")
                self._on_delivered(node, run, event)
            case group.SubmissionLost(token=token, cause=cause):
                self._note(node, f"LOST {token} {cause}")
                if run.pending.pop(token, None) is None:
                    self._fail(node, f"token {token} is reported lost ({cause}) but has no open submission")
                self.lost_count += 1
            case group.FlowControl(room_bytes=room):
                run.room_bytes = room
            case _:
                pass

    def _on_view(self, node: int, run: _ManagerRun, view: group.View) -> None:
        self.view_count += 1
        last_view_id = self._last_view_ids.get(node)
        if last_view_id is not None and view.id <= last_view_id:
            self._fail(node, f"view {view.id} does not grow over {last_view_id}")
        self._last_view_ids[node] = view.id
        content = (tuple(view.nodes), tuple(view.members))
        if self._view_contents.setdefault(view.id, content) != content:
            self._fail(node, f"view {view.id} has two contents: {self._view_contents[view.id]} and {content}")
        if node not in view.nodes or node not in view.members or node not in view.transitional:
            self._fail(node, f"view {view.id} lacks the node itself: {view}")
        if list(view.nodes) != sorted(set(view.nodes)) or not set(view.transitional) <= set(view.members) <= set(
            view.nodes
        ):
            self._fail(node, f"view {view.id} is not sorted or not nested: {view}")
        key = _view_key(view.id)
        previous_view, position = run.view, run.position
        if previous_view is not None and _view_key(previous_view.id) == key:
            if view.id.minor != previous_view.id.minor + 1:
                self._fail(node, f"from view {previous_view.id} to {view.id}")
            self._check_entry(node, run, key, f"view {view.id.minor}")
            if not set(previous_view.members) & set(view.members) >= set(view.transitional):
                self._fail(node, f"transitional of {view.id} is more than who stayed: {view}")
        else:
            self._enter_view(node, run, view, key, previous_view, position)
        run.view = view

    def _enter_view(
        self,
        node: int,
        run: _ManagerRun,
        view: group.View,
        key: ViewKey,
        previous_view: group.View | None,
        position: int | None,
    ) -> None:
        if view.id.minor == 0:
            run.position, run.unplaced_entries = 0, []
            self._orders.setdefault(key, _ViewOrder())
            self._compare_view_transitions(node, run, view, key, previous_view, position)
            if view.id.coordinator == node:
                self._check_reachability(node, view)
                self._check_no_node_excluded(node, view)
            self._check_view_after_pause(node, view)
        else:
            run.position, run.unplaced_entries = None, []
            self._check_entry(node, run, key, f"view {view.id.minor}")

    def _compare_view_transitions(
        self,
        node: int,
        run: _ManagerRun,
        view: group.View,
        key: ViewKey,
        previous_view: group.View | None,
        position: int | None,
    ) -> None:
        """Check that members that move from one view to the next together have delivered the same messages."""
        transition = _ViewTransition(
            _view_key(previous_view.id) if previous_view else (0, 0), position, tuple(view.transitional), run.run_number
        )
        transitions = self._view_transitions.setdefault(key, {})
        for other_node, other_transition in transitions.items():
            came_together = other_node in transition.transitional
            if came_together != (node in other_transition.transitional):
                self._fail(
                    node, f"in view {view.id} nodes {node} and {other_node} differ on whether they came together"
                )
            if not came_together:
                continue
            if other_transition.previous_view != transition.previous_view:
                self._fail(
                    node,
                    f"{node} and {other_node} come to {view.id} together "
                    f"from {transition.previous_view} and {other_transition.previous_view}",
                )
            if None not in (position, other_transition.position) and position != other_transition.position:
                self._fail(
                    node,
                    f"{node} and {other_node} went from {transition.previous_view} to {view.id} after "
                    f"{position} and {other_transition.position} entries",
                )
            if set(transition.transitional) != set(other_transition.transitional):
                self._fail(
                    node,
                    f"transitional of {view.id}: {transition.transitional} at {node}, {other_transition.transitional} at {other_node}",
                )
        transitions[node] = transition

    def _on_delivered(self, node: int, run: _ManagerRun, event: group.MessageDelivered) -> None:
        self.delivery_count += 1
        view = run.view
        if view is None or event.view != view.id:
            self._fail(node, f"delivered in view {event.view}, but the view is {view.id if view else None}")
            return
        if event.sender not in view.members:
            self._fail(node, f"sender {event.sender} is no member of {view.id}")
        if self._submitters.get(event.payload) != event.sender:
            self._fail(node, f"{event.sender} never submitted {_message_name(event.payload)}")
        if event.payload in run.delivered_payloads:
            self._fail(node, f"{_message_name(event.payload)} is delivered twice")
        run.delivered_payloads.add(event.payload)
        run_and_token = _message_number(event.payload)
        if run_and_token <= run.last_delivered.get(event.sender, (0, 0)):
            self._fail(
                node, f"{_message_name(event.payload)} of {event.sender} comes after {run.last_delivered[event.sender]}"
            )
        run.last_delivered[event.sender] = run_and_token
        if event.sender == node and run_and_token[0] == run.run_number:
            if event.token is None or run.pending.pop(event.token, None) != event.payload:
                self._fail(
                    node, f"own message {_message_name(event.payload)} with token {event.token} has no open submission"
                )
        elif event.token is not None:
            self._fail(node, f"message of another carries token {event.token}")
        self._check_entry(node, run, _view_key(view.id), _message_name(event.payload))

    def _check_entry(self, node: int, run: _ManagerRun, key: ViewKey, entry: str) -> None:
        """Check the next entry that this member sees against the view's order, or append it to that order."""
        order = self._orders.setdefault(key, _ViewOrder())
        if run.position is None:
            run.unplaced_entries.append(entry)
            start = order.positions.get(run.unplaced_entries[0])
            if start is None:
                return
            run.position = start
            entries, run.unplaced_entries = run.unplaced_entries, []
        else:
            entries = [entry]
        for next_entry in entries:
            if run.position < len(order.entries):
                if order.entries[run.position] != next_entry:
                    self._fail(
                        node,
                        f"entry {run.position} of view {key} is {next_entry!r} here and "
                        f"{order.entries[run.position]!r} elsewhere",
                    )
            else:
                order.entries.append(next_entry)
                if next_entry.startswith("view "):
                    order.positions[next_entry] = run.position
            run.position += 1

    def _check_reachability(self, node: int, view: group.View) -> None:
        """Check that all nodes of a view could recently reach each other in both directions, with one hop at most."""
        cutoff = self._world.now - 2 * self._token_timeout_ns
        for sender in view.nodes:
            for receiver in view.nodes:
                since = self._network.unreachable_since(sender, receiver) if sender != receiver else None
                if since is not None and since < cutoff and not self._had_neighbour(sender, receiver, cutoff):
                    self._fail(
                        node,
                        f"view {view.id} has {sender} and {receiver}, but {sender} has not reached {receiver} since {since / SECOND:.3f}",
                    )

    def _had_neighbour(self, sender: int, receiver: int, cutoff: int) -> bool:
        """Return whether a third node could forward between the two after `cutoff`."""
        return self._forwards and any(
            all(
                (since := self._network.unreachable_since(*path)) is None or since >= cutoff
                for path in ((sender, node), (node, receiver))
            )
            for node in self._all_nodes
            if node not in (sender, receiver)
        )

    def _check_no_node_excluded(self, node: int, view: group.View) -> None:
        """Check that a majority view includes every node that has been running steadily.

        The check is skipped after a recent network fault or pause.
        """
        quiet_since = self._world.now - LINK_RECOVERY_TOKEN_TIMEOUTS * self._token_timeout_ns
        if self._network.last_fault_at > quiet_since or self._last_pause_at > quiet_since:
            return
        if 2 * len(view.nodes) <= len(self._all_nodes):
            return
        for other_node, since in sorted(self._up_since.items()):
            if (
                other_node not in view.nodes
                and since < self._world.now - DISCOVERY_TOKEN_TIMEOUTS * self._token_timeout_ns
            ):
                self._fail(
                    node, f"view {view.id} lacks {other_node}, which has run without trouble since {since / SECOND:.3f}"
                )

    def _check_view_after_pause(self, node: int, view: group.View) -> None:
        """Check that a node's first view after a pause includes every peer that was running and reachable all the time."""
        pause_record = self._finished_pauses.pop(node, None)
        if pause_record is None:
            return
        paused_at, resumed_at, previous_nodes = pause_record
        for peer in previous_nodes:
            if peer in view.nodes or peer == node:
                continue
            up_since = self._up_since.get(peer)
            if up_since is None or up_since > paused_at or peer in self._paused_since or peer in self._finished_pauses:
                continue
            unreachable_since = [self._network.unreachable_since(*pair) for pair in ((node, peer), (peer, node))]
            if not self._was_network_healthy(paused_at) or unreachable_since != [None, None]:
                continue
            self._fail(
                node,
                f"paused {(resumed_at - paused_at) / MILLISECOND:.0f} ms, "
                f"its next view {view.id} lacks {peer}, who runs",
            )
        self.checked_pause_count += 1

    def _was_network_healthy(self, since: int) -> bool:
        return self._network.last_fault_at < since - 2 * self._token_timeout_ns

    def check_progress(self) -> None:
        """Check that no node is stalled. Call this periodically.

        An unreachable node does not remain a member for long, so it cannot block delivery for long.
        """
        cutoff = self._world.now - STALL_TOKEN_TIMEOUTS * self._token_timeout_ns
        if self._paused_since or self._last_pause_at > cutoff:
            return
        for node, run in sorted(self._manager_runs.items()):
            was_paused = self._paused_at.get(node, -REJOIN_TIMEOUT_NS) > cutoff - REJOIN_TIMEOUT_NS
            if run.pending and run.view is not None and run.progress_at < cutoff and not was_paused:
                since = run.progress_at / SECOND
                self._fail(
                    node,
                    f"{len(run.pending)} messages wait, and nothing has been delivered in {run.view.id} since {since:.3f}",
                )

    def is_converged(self, up_nodes: tuple[int, ...], joined_nodes: tuple[int, ...]) -> bool:
        for node in joined_nodes:
            run = self._manager_runs.get(node)
            if run is None or run.view is None or run.pending:
                return False
            if tuple(run.view.nodes) != up_nodes or tuple(run.view.members) != joined_nodes:
                return False
        return len({self._manager_runs[node].view.id for node in joined_nodes}) <= 1  # type: ignore[union-attr]

    def format_divergence(self) -> str:
        return "; ".join(
            f"{node}: {run.view.id if run.view else None} nodes={run.view.nodes if run.view else ()} "
            f"members={run.view.members if run.view else ()} open={len(run.pending)}"
            for node, run in sorted(self._manager_runs.items())
        )

    def check_idle(self) -> None:
        """Check the idle cluster: no submission is pending, and every member has seen all entries of its view."""
        for node, run in sorted(self._manager_runs.items()):
            if run.pending:
                self._fail(node, f"{len(run.pending)} submissions have no fate, first token {min(run.pending)}")
            if run.position is not None and run.view is not None:
                entry_count = len(self._orders[_view_key(run.view.id)].entries)
                if run.position != entry_count:
                    self._fail(node, f"saw {run.position} of {entry_count} entries of view {run.view.id}")

        self._compare_late_joiners()

    def _compare_late_joiners(self) -> None:
        """Check the views that began without any manager.

        Each manager that joined such a view later must see the same entries as the earliest one, from the point where
        it joined.
        """
        late_joiners: dict[ViewKey, list[tuple[int, int, list[str]]]] = {}
        for node, run in sorted(self._manager_runs.items()):
            if run.unplaced_entries and run.view is not None:
                late_joiners.setdefault(_view_key(run.view.id), []).append(
                    (int(run.unplaced_entries[0].split()[1]), node, run.unplaced_entries)
                )
        for key, joiners in sorted(late_joiners.items()):
            (_, first_node, reference), *other_joiners = sorted(joiners)
            for _, node, entries in other_joiners:
                if entries[0] not in reference or reference[reference.index(entries[0]) :] != entries:
                    self._fail(node, f"does not see the same of view {key} as {first_node}")

    def _note(self, node: int, text: str) -> None:
        self._world.note(f"m{node}", text)

    def _fail(self, node: int, text: str) -> None:
        raise Violation(f"at {self._world.now / SECOND:.3f} s, node {node}: {text}")


def _view_key(view_id: ViewId) -> ViewKey:
    return (view_id.counter, view_id.coordinator)


def _message_name(payload: bytes) -> str:
    """Return the name at the start of a payload: "node.run.token"."""
    return payload.split(b" ", 1)[0].decode()


def _message_number(payload: bytes) -> tuple[int, int]:
    """Return the manager's run and the token from the name of a payload."""
    _, run, token = payload.split(b" ", 1)[0].split(b".")
    return int(run), int(token)
