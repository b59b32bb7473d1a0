"""`quorate replay`: replays the recorded inputs of each node's manager, and shows what the node knew at a given moment.

For example, `quorate replay --at 03:12:07 -c 'crm_mon -1'` shows what crm_mon would have printed on each node.

The manager is a deterministic state machine: the same input events always produce the same *effects* (messages, agent
calls, log lines). A recording is split into *segments*, one per file. Each starts with a saved state of the manager,
from which a `SegmentPlayer` replays the events.
"""

from __future__ import annotations

import io
import os
import shlex
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Literal

import click
import msgspec

from quorate._version import FULL_VERSION
from quorate.analysis.replay import sources, terminal
from quorate.analysis.replay.player import CheckpointError, ReplayedEvent, SegmentPlayer
from quorate.analysis.replay.sources import FoundRecordings, RecordingSegment, find_recordings
from quorate.analysis.replay.terminal import format_time_of_day, print_lines
from quorate.base.locations import config_file
from quorate.core import effects as fx
from quorate.core.events import ClusterSituation
from quorate.core.quorum.denials import format_denial_reason
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.state.recording import DIRECTORY
from quorate.model.words.reports import format_report
from quorate.tools import pacemaker_commands
from quorate.tools.client import REPLY_TIMEOUT_SECONDS, AnswerT, raw_settings
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import Invocation
from quorate.tools.monitor import overview

from .json_output import format_json

LOG_WINDOW_NS = 10 * SECOND  # the node's log messages are shown this far back
LOG_LINES_MAX = 20
READ_ONLY_COMMANDS = (
    "crm_mon",
    "crm_node",
    "crm_resource",
    "cibadmin",
    "crm_attribute",
    "crm_failcount",
    "crm_verify",
    "corosync-quorumtool",
    "corosync-cfgtool",
)
_DENIED_PERMISSIONS = {  # What a node may not do, by the name of the permission that it lacks.
    "all": "may do nothing",
    "keep": "may not keep its services",
    "fence": "may not fence",
    "write": "may not change the configuration",
    "take-over": "may not take over services",
}


class ReplayConnection:
    """A connection through which any command can query a replayed manager. It is read-only, and time stands still."""

    client = "quorate"
    user = "root"

    def __init__(self, player: SegmentPlayer) -> None:
        self._player = player
        self._serial = 0

    def new_key(self) -> str:
        return f"replay-{self.next_serial()}"

    def next_serial(self) -> int:
        self._serial += 1
        return self._serial

    def ask(
        self, request: protocol.Request, answer: type[AnswerT], *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> AnswerT:
        reply = self._player.ask(request)
        if not isinstance(reply, answer):
            raise CommandFailed(Exit.UNIMPLEMENT_FEATURE, "a recording can be looked at, not changed")
        return reply

    def change(
        self, request: protocol.Request, request_key: str, *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> protocol.Reply:
        raise CommandFailed(Exit.UNIMPLEMENT_FEATURE, "a recording can be looked at, not changed")

    def close(self) -> None:
        return


def run_command(player: SegmentPlayer, argv: Sequence[str]) -> tuple[int, str]:
    """Run a command such as crm_mon as if it had been typed on the node at the replayed moment. Return its exit code
    and output.
    """
    if argv[0] not in READ_ONLY_COMMANDS or any(map(_is_long_running_option, argv)):
        raise CommandFailed(
            Exit.USAGE, f"{' '.join(argv)!r} is not read-only; these commands are: {', '.join(READ_ONLY_COMMANDS)}"
        )
    output = io.StringIO()
    wall_seconds = player.wall_ns / SECOND
    invocation = Invocation(
        name=argv[0],
        args=["--verbose", *argv[1:]] if argv[0] == "crm_mon" else list(argv[1:]),  # as on a terminal
        out=output,
        err=output,
        user="root",
        wall_clock=lambda: wall_seconds,
        manager_transport=ReplayConnection(player),
        may_run_agents=False,
    )
    return pacemaker_commands.execute(invocation), output.getvalue()


def _is_long_running_option(argument: str) -> bool:
    """Return whether the argument is an option, possibly abbreviated, that runs agents on this machine or waits."""
    name = argument[2:].partition("=")[0] if argument.startswith("--") else ""
    return bool(name) and any(option.startswith(name) for option in pacemaker_commands.LONG_RUNNING_OPTIONS)


def _format_node_state(player: SegmentPlayer, recent_events: Sequence[ReplayedEvent]) -> Iterator[str]:
    """Yield lines that describe what the manager knew at this moment. `recent_events` are the most recent events."""
    connection = ReplayConnection(player)
    reply = connection.ask(protocol.StatusQuery(serial=connection.next_serial(), cib=False), protocol.StatusReply)
    yield from overview.format_status(reply).splitlines()
    yield from ("", *_format_denied_permissions(player.manager.situation))
    yield from _format_pending_fencings(reply.fences)
    yield from (
        "",
        *run_command(player, ("crm_mon", "-1", "-r", "--include=none,resources"))[1].strip("\n").splitlines(),
    )
    log_lines = list(_format_recent_log(player, recent_events))
    if log_lines:
        yield from ("", "What it logged in the last seconds:", *log_lines[-LOG_LINES_MAX:])


def _format_denied_permissions(situation: ClusterSituation) -> Iterator[str]:
    # the permissions that the node lacks, each with its reason code
    for permission, reason in situation.rights.denial_reasons:
        yield f"It {_DENIED_PERMISSIONS.get(permission, permission)}: {format_denial_reason(reason)}"


def _format_pending_fencings(fences: Sequence[protocol.FenceRecord]) -> Iterator[str]:
    for fence in fences:
        if fence.state == "pending":
            yield f"Fencing: {fence.action} of {fence.target} by {fence.executor or 'nobody yet'} is under way; cause: {fence.cause}"


def _format_recent_log(player: SegmentPlayer, recent_events: Sequence[ReplayedEvent]) -> Iterator[str]:
    for event in recent_events:
        for effect in event.effects:
            if (
                isinstance(effect, fx.Report)
                and effect.severity != "debug"
                and event.wall_ns > player.wall_ns - LOG_WINDOW_NS
            ):
                yield f"  {format_time_of_day(event.wall_ns)} {effect.severity}: {format_report(effect.code, effect.fields)}"


STATE_DIR_DEFAULT = "/var/lib/quorate"
RECORDING_GAP_WARNING_NS = 30 * SECOND  # a recording that ends this long before the requested moment gets a warning
_RECENT_EVENTS_MAX = 2_000


def local_recording_dir(environ: Mapping[str, str]) -> Path:
    """Return the directory with this node's recordings."""
    try:
        settings = raw_settings(config_file(environ))
    except (OSError, ValueError):  # the command must also work on a broken node
        settings = {}
    return Path(str(settings.get("state_dir") or STATE_DIR_DEFAULT)) / DIRECTORY


class NodeReplay(msgspec.Struct, frozen=True, kw_only=True):
    """What the replay shows for one node. The fields are the keys of the JSON output."""

    node: str
    state: Literal["replayed", "unreadable", "not-recorded"]
    time: str = ""  # The replayed moment by the node's own clock.
    is_exact: bool | None = None  # Whether every event had the effects that it had then; None if nothing was replayed.
    notes: tuple[str, ...] = ()  # The heading and the warnings, as they are printed.
    output: tuple[str, ...] = ()  # The node's state, or the output of --command.
    exit_code: int | None = None  # The exit code of --command.


class Replay(msgspec.Struct, frozen=True, kw_only=True):
    """The replay of one moment. Each node is replayed when `nodes` reaches it, because that can be slow."""

    time: str
    reference_node: str  # The node whose clock `time` refers to.
    left_out: tuple[str, ...]  # Why files are not used.
    nodes: Iterator[NodeReplay]


def start_replay(path: Path, time_text: str | None, only_node: str | None, command: str | None) -> Replay:
    """Find the recordings and the moment to show. Raises CommandFailed."""
    recordings = find_recordings(path)
    if only_node is not None and only_node not in recordings.segments_by_node:
        raise CommandFailed(
            Exit.NOSUCH,
            f"there is no recording of {only_node}; there are: {', '.join(sorted(recordings.segments_by_node))}",
        )
    reference_node, at_ns = _resolve_time(recordings, time_text, only_node)
    start_ns = min(segments[0].header.wall_ns for segments in recordings.segments_by_node.values())
    if at_ns < start_ns:
        raise CommandFailed(
            Exit.NOSUCH,
            f"the recording begins at {terminal.format_date_time(start_ns)}, after {terminal.format_date_time(at_ns)}"
            + "".join(f"; left out: {problem}" for problem in recordings.problems),
        )
    nodes = (
        NodeReplay(node=node, state="not-recorded", notes=(f"== {node}: nothing is recorded of that time",))
        if segment is None
        else _replay_node(segment, moment_ns, command, recordings.segments_by_node[node])
        for node, segment, moment_ns in _segments_at(recordings, reference_node, at_ns, only_node)
    )
    return Replay(
        time=terminal.format_date_time(at_ns),
        reference_node=reference_node,
        left_out=tuple(recordings.problems),
        nodes=nodes,
    )


def format_replay(path: Path, time_text: str | None, only_node: str | None, command: str | None) -> Iterator[str]:
    """Yield the lines of the command's output. Raises CommandFailed."""
    moment = start_replay(path, time_text, only_node, command)
    yield from (f"Left out: {problem}" for problem in moment.left_out)
    yield f"{moment.time} by the clock of {moment.reference_node}"
    nodes = []
    for node in moment.nodes:
        nodes.append(node)
        yield from ("", *node.notes, *node.output)
    _require_answer(nodes)


def format_replay_json(path: Path, time_text: str | None, only_node: str | None, command: str | None) -> Iterator[str]:
    """Yield the lines of the JSON output. Raises CommandFailed, after the document if there is one."""
    moment = start_replay(path, time_text, only_node, command)
    nodes = list(moment.nodes)
    document = {**msgspec.structs.asdict(moment), "nodes": msgspec.to_builtins(nodes)}
    yield from format_json(document).splitlines()
    _require_answer(nodes)


def _require_answer(nodes: Sequence[NodeReplay]) -> None:
    """Raise CommandFailed if no node could be replayed, or if --command failed on all that could."""
    replayed_nodes = [node for node in nodes if node.state == "replayed"]
    if not replayed_nodes:
        code = Exit.DATAERR if any(node.state == "unreadable" for node in nodes) else Exit.NOSUCH
        raise CommandFailed(code, "no recording of that time can be replayed")
    if all(node.exit_code for node in replayed_nodes):
        raise CommandFailed(replayed_nodes[0].exit_code or Exit.ERROR, "the command failed on every node")


def _resolve_time(recordings: FoundRecordings, time_text: str | None, only_node: str | None) -> tuple[str, int]:
    """Return the reference node and the moment to show, by that node's clock.

    Clocks may differ, so the reference is the first node whose recording covers that time.
    """
    end_times_ns = {
        node: sources.end_time_ns(segments[-1]) for node, segments in sorted(recordings.segments_by_node.items())
    }
    latest_node = only_node or max(end_times_ns, key=lambda node: end_times_ns[node])
    if time_text is None:
        return latest_node, end_times_ns[latest_node]
    at_ns = terminal.parse_time_ns(time_text, end_times_ns[latest_node])
    covering_nodes = (
        node
        for node in end_times_ns
        if only_node in (None, node)
        and recordings.segments_by_node[node][0].header.wall_ns <= at_ns <= end_times_ns[node] + SECOND
    )
    return next(covering_nodes, latest_node), at_ns


def _segments_at(
    recordings: FoundRecordings, reference_node: str, at_ns: int, only_node: str | None
) -> Iterator[tuple[str, RecordingSegment | None, int]]:
    """Yield each node with its segment that covers a moment, and with that moment by the node's own clock."""
    reference_segment = sources.segment_at(recordings.segments_by_node[reference_node], at_ns)
    reference_delivery_times = sources.delivery_times(reference_segment) if reference_segment is not None else {}
    for node, segments in sorted(recordings.segments_by_node.items()):
        if only_node is not None and node != only_node:
            continue
        moment_ns = (
            at_ns
            if node == reference_node
            else at_ns + sources.clock_offset_ns(reference_delivery_times, segments, at_ns)
        )
        yield node, sources.segment_at(segments, moment_ns), moment_ns


def _replay_node(
    segment: RecordingSegment, until_ns: int, command: str | None, segments: Sequence[RecordingSegment]
) -> NodeReplay:
    """Replay one node up to a moment, and return its state or the output of the command."""
    header, notes = segment.header, []
    if header.release != FULL_VERSION:
        notes.append(
            f"== {header.node}: recorded by release {header.release}, replayed by {FULL_VERSION}: what it would do may differ"
        )
    try:
        player = SegmentPlayer(segment)
    except CheckpointError as error:
        notes.append(f"== {header.node}: {segment.name} cannot be replayed: {error}")
        return NodeReplay(node=header.node, state="unreadable", notes=tuple(notes))
    recent_events: deque[ReplayedEvent] = deque(player.replay_events(until_ns), maxlen=_RECENT_EVENTS_MAX)
    time_of_day = terminal.format_time_of_day(player.wall_ns)
    notes.append(f"== {header.node} at {time_of_day}: {format_exactness(player)}")
    if player.problem:
        notes.append(f"! {player.problem}")
    elif gap := _format_gap(segment, segments, player.wall_ns, until_ns):
        notes.append(gap)
    if player.is_between_views:
        notes.append(
            "! the membership is changing: the node has not agreed on a state with the others yet, so quorum and DC are not final"
        )
    if command is None:
        exit_code, output = None, tuple(_format_node_state(player, list(recent_events)))
    else:
        exit_code, text = run_command(player, _split_command(command))
        output = tuple(text.rstrip("\n").split("\n"))
    return NodeReplay(
        node=header.node,
        state="replayed" if player.event_count > 0 or not player.problem else "unreadable",
        time=time_of_day,
        is_exact=not player.differing_event_count,
        notes=tuple(notes),
        output=output,
        exit_code=exit_code,
    )


def _format_gap(
    segment: RecordingSegment, segments: Sequence[RecordingSegment], replayed_ns: int, until_ns: int
) -> str:
    """Return a warning if the node recorded nothing at the requested moment, so that an earlier state is shown."""
    since = format_time_of_day(replayed_ns)
    following = next((later for later in segments if later.header.wall_ns > until_ns), None)
    if following is not None and sources.begins_with_start(following) and sources.end_time_ns(segment) < until_ns:
        return (
            f"! nothing of it is recorded from {since} until it started again at "
            f"{format_time_of_day(following.header.wall_ns)}: this is its last state, and only other nodes saw the rest"
        )
    if until_ns - replayed_ns > RECORDING_GAP_WARNING_NS:
        has_ended = following is None and sources.end_time_ns(segment) < until_ns
        cause = "had lost its power" if has_ended else "was idle, or hung"
        return f"! nothing of it is recorded after {since}: perhaps it {cause}"
    return ""


def _split_command(command: str) -> list[str]:
    try:
        argv = shlex.split(command)
    except ValueError as error:
        raise CommandFailed(Exit.USAGE, f"--command {command}: {error}") from None
    if not argv:
        raise CommandFailed(Exit.USAGE, "--command needs a command, such as 'crm_mon -1'")
    return argv


def format_exactness(player: SegmentPlayer) -> str:
    """Return a line that says whether the replay had the same effects as the recorded run."""
    if player.differing_event_count:
        return f"NOT EXACT: {player.differing_event_count} of {player.event_count} events have other effects than they had then"
    return f"exact, each of {player.event_count} events has the effects that it had then"


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("recording", required=False)
@click.option(
    "--at", help="The moment: 03:12:07, or '2026-11-21 03:12:07' (default: the end of the recording).", metavar="TIME"
)
@click.option("-N", "--node", help="Show only this node.")
@click.option("-c", "--command", help="Show what this command would have said on each node, such as 'crm_mon -1'.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def replay(recording: str | None, at: str | None, node: str | None, command: str | None, as_json: bool) -> None:
    """Show what each node knew at a moment, what it could do, and why.

    RECORDING is a report (an archive or a directory), or a directory with recordings. The default is the recording of this node."""
    path = Path(recording) if recording is not None else local_recording_dir(os.environ)
    print_lines((format_replay_json if as_json else format_replay)(path, at, node, command))
