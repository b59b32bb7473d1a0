"""Access to the running cluster for the commands that change or list its settings.

The manager provides the cluster-wide settings (`AgreedSettings`) and accepts changes to them. Each node also runs a
helper process for requests from other nodes, the *peer RPC service*. Through it, this module asks each node whether it
could use proposed settings, or tells it to rewrite its quorate.toml.
"""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence

import click
import msgspec

from quorate.base.locations import config_path
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.messages import peer_requests, protocol
from quorate.model.messages import settings as settings_protocol
from quorate.model.messages.peer_requests import CheckSettingsRequest, CheckSettingsResult, RewriteSettingsFileRequest
from quorate.model.sentences import say
from quorate.model.settings import Link, SerialLink, Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.words import in_words

from ..client import Connection, new_request_id
from ..cluster.peer_requests import ask_peers
from ..failure import CommandFailed, Exit
from ..node.node_files import LEAVE_TIMEOUT_S, read_settings, wait_for_nodes_to_leave
from .fitness import client_environment

PEER_TIMEOUT_SECONDS = 30.0  # includes the time that the nodes need to test new quorum tie-breakers
CHANGE_TIMEOUT_SECONDS = 120.0
RESTART_WAIT_SECONDS = 15.0  # how long to wait for a manager or a peer RPC service to come back
_POLL_SECONDS = 0.2
# Node states that end by themselves. "graced" means that the node is up, but its manager is briefly absent.
_REJOINING_STATES = ("joining", "graced")
_TRANSIENT_REASONS = (peer_requests.NODE_OFFLINE_PROBLEM.code, peer_requests.NODE_LEFT_PROBLEM.code)
# The peer RPC service is not running, has just exited, or cannot reach its peers.
_TRANSIENT_CODES = (Exit.DISCONNECT, Exit.PROTOCOL, Exit.UNAVAILABLE)


class SettingsCheckReports(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes' reports on whether they could use proposed settings."""

    by_node: Mapping[str, CheckSettingsResult]  # The report of each node that replied.
    problems: Mapping[str, str]  # For each other node, the reason why it did not reply.
    query_start_ms: float  # Wall-clock time at which the query was sent.
    query_end_ms: float  # Wall-clock time at which the query finished.


class SettingsClient:
    """A client for the cluster whose settings are being changed.

    Every method raises CommandFailed. The constructor also raises SettingsError.
    """

    def __init__(self, config: str | None) -> None:
        self.path = config_path(config)
        self.settings: Settings = read_settings(self.path)
        with self._connection() as connection:
            query = settings_protocol.SettingsQuery(serial=connection.next_serial())
            self.settings_reply = connection.ask(query, settings_protocol.SettingsReply)

    def _connection(self) -> Connection:
        return Connection(self.settings.run_dir, client="quorate")

    @property
    def shared_settings(self) -> AgreedSettings:
        agreed = self.settings_reply.agreed
        if agreed is None:
            reason = (
                self.settings_reply.message
                or "the nodes have not agreed on their settings yet; `quorate status` shows which nodes are missing"
            )
            raise CommandFailed(Exit.TEMPFAIL, reason)
        return agreed

    @property
    def online_nodes(self) -> tuple[str, ...]:
        return tuple(node.node for node in self.settings_reply.nodes if node.is_member)

    def status(self) -> protocol.StatusReply:
        with self._connection() as connection:
            return connection.ask(protocol.StatusQuery(serial=connection.next_serial()), protocol.StatusReply)

    def check_settings_on_nodes(self, agreed: AgreedSettings) -> SettingsCheckReports:
        """Ask every online node whether it could use these settings."""
        start_ms = time.time() * 1000
        outcome = ask_nodes_with_retries(
            client_environment(self.settings), CheckSettingsRequest(agreed=agreed), self.online_nodes
        )
        problems = {name: answer.problem for name, answer in outcome.answers.items() if answer.problem}
        reports = {
            name: decode_msgpack(answer.data, CheckSettingsResult)
            for name, answer in outcome.answers.items()
            if name not in problems
        }
        return SettingsCheckReports(
            by_node=reports, problems=problems, query_start_ms=start_ms, query_end_ms=time.time() * 1000
        )

    def check_replaceable(self, name: str, force: bool) -> None:
        """Check that another machine may replace the node `name`. The manager reports any objection."""
        self._request_change(self.shared_settings, force, replaces=name)

    def change(self, agreed: AgreedSettings, force: bool) -> settings_protocol.SettingsReply:
        """Change the settings, and return when every member uses them."""
        return self._request_change(agreed, force)

    def _request_change(
        self, agreed: AgreedSettings, force: bool, replaces: str = ""
    ) -> settings_protocol.SettingsReply:
        self.await_managers()
        _announce_fencing_wait(self.status())
        with self._connection() as connection:
            change = settings_protocol.SettingsChange(
                serial=connection.next_serial(),
                request=new_request_id(),
                new_settings=agreed,
                force=force,
                replaced_node=replaces,
            )
            reply = connection.ask(change, settings_protocol.SettingsReply, timeout=CHANGE_TIMEOUT_SECONDS)
        if reply.rc:
            raise CommandFailed(reply.rc, reply.message)
        return reply

    def write_settings_files(self) -> None:
        """Rewrite quorate.toml on every online node from the agreed settings."""
        outcome = ask_nodes_with_retries(
            client_environment(self.settings),
            RewriteSettingsFileRequest(agreed=self.shared_settings),
            self.online_nodes,
        )
        problems = [f"{name}: {answer.problem}" for name, answer in outcome.answers.items() if answer.problem]
        if problems:
            raise CommandFailed(Exit.ERROR, "\n".join(problems))

    def mark_removed(self, name: str, *, is_removed: bool) -> bool:
        """Forbid or allow the next start of another node, and return whether it has confirmed that.

        A node of an earlier release does not answer.
        """
        request = peer_requests.MarkRemovedRequest(is_removed=is_removed)
        try:
            outcome = ask_nodes_with_retries(client_environment(self.settings), request, (name,))
        except CommandFailed:
            return False
        return name in outcome.answers and not outcome.answers[name].problem

    def stop_node(self, name: str) -> None:
        """Move all resources off another node, shut it down, and return when it has left the cluster."""
        with self._connection() as connection:
            request_key = new_request_id()
            request = protocol.ShutdownRequest(serial=connection.next_serial(), request=request_key, node=name)
            reply = connection.change(request, request_key, timeout=LEAVE_TIMEOUT_S)
        if reply.rc:
            raise CommandFailed(reply.rc, reply.message)
        if wait_for_nodes_to_leave((name,), lambda: [node.name for node in self.status().nodes if node.in_view]):
            raise CommandFailed(
                Exit.TIMEOUT,
                f"{name} has not left within {LEAVE_TIMEOUT_S:g} s; `crm status` shows what it is waiting for",
            )

    def await_managers(self) -> None:
        """Wait for managers that are about to rejoin.

        The manager of a busy node may be absent for a moment, and the settings cannot be changed until it is back.
        """
        deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + RESTART_WAIT_SECONDS
        while (
            any(node.presence in _REJOINING_STATES for node in self.status().nodes)
            and time.clock_gettime(time.CLOCK_BOOTTIME) < deadline
        ):
            time.sleep(_POLL_SECONDS)


def _announce_fencing_wait(status: protocol.StatusReply) -> None:
    """Say why the manager will hold a change: the survivor of a pair cannot write until its peer is fenced."""
    if not status.quorate or "write" in status.rights:
        return
    for name in (node.name for node in status.nodes if node.presence == "lost"):
        problem = f"{name} was lost and is not fenced yet, so this may have to wait"
        click.echo(
            in_words(say("losses.cut-off-refusal", problem=problem, ports=status.dead_ports))
            if status.dead_ports
            else f"{problem}. If it is definitely powered off, confirm that: stonith_admin --confirm {name}",
            err=True,
        )


def ask_nodes_with_retries(
    environ: Mapping[str, str],
    request: peer_requests.PeerTask,
    nodes: tuple[str, ...],
    timeout_seconds: float = PEER_TIMEOUT_SECONDS,
) -> peer_requests.PeerAnswers:
    """Send a request to `nodes`, which must all be online, and return their replies.

    The peer RPC services restart after each change of the settings, so the request is retried for a while if one is
    briefly unavailable.
    """
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + RESTART_WAIT_SECONDS
    while True:
        is_past_deadline = time.clock_gettime(time.CLOCK_BOOTTIME) > deadline
        try:
            outcome = ask_peers(environ, request, nodes, timeout_seconds=timeout_seconds)
            if is_past_deadline or not any(
                answer.message_code in _TRANSIENT_REASONS for answer in outcome.answers.values()
            ):
                return outcome
        except CommandFailed as failure:
            if is_past_deadline or failure.code not in _TRANSIENT_CODES:
                raise
        time.sleep(_POLL_SECONDS)


# Helpers for the listing commands. They print a table or JSON, from the running cluster or else from this node's file.


Row = Mapping[str, object]


def load_settings_and_status(config: str | None) -> tuple[AgreedSettings, protocol.StatusReply | None]:
    """Return the agreed settings and the cluster status.

    If they are unavailable, print a notice and return the settings in this node's file, with None as the status. Raises
    SettingsError, CommandFailed.
    """
    try:
        cluster = SettingsClient(config)
        return cluster.shared_settings, cluster.status()
    except CommandFailed as failure:
        if failure.code not in (Exit.DISCONNECT, Exit.TEMPFAIL):
            raise
        click.echo(f"{failure.message}; showing this node's settings file:", err=True)
        return AgreedSettings.from_settings(read_settings(config_path(config))), None


def link_endpoint(link: Link, node: str) -> str:
    """Return the address or serial device of a node on a link, or "-" if it has none."""
    return (link.devices if isinstance(link, SerialLink) else link.addresses).get(node, "-")


def show_table(rows: Sequence[Row], as_json: bool) -> int:
    if as_json:
        click.echo(json.dumps(rows, indent=2))
    elif rows:
        columns = [[name, *(str(row[name]) for row in rows)] for name in rows[0]]
        widths = [max(map(len, column)) for column in columns]
        for line in zip(*columns, strict=True):
            click.echo("  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip())
    return Exit.OK
