"""The running cluster as a command of a change reaches it: the manager for what was agreed, the courier for what each node says."""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence

import click
import msgspec

from quorate.base.locations import config_path
from quorate.model.messages import courier, protocol
from quorate.model.messages import settings as settings_protocol
from quorate.model.messages.courier import Fit, Fitness, Follow
from quorate.model.settings import Link, SerialLink, Settings
from quorate.model.settings.agreed import Agreed
from quorate.model.untrusted import decode_msgpack

from ..client import Connection, request_id
from ..failure import CommandFailed, Exit
from ..node_files import LEAVING_SECONDS, read_settings, who_stays
from ..peer_requests import ask_peers
from .fitness import environment_of

ASKING_SECONDS = 30.0  # the nodes try new arbiters, too
CHANGING_SECONDS = 120.0
RETURN_SECONDS = 15.0
_POLL_SECONDS = 0.2
_RETURNING = ("joining", "graced")
_PASSING = (courier.NOT_UP.code, courier.WENT_AWAY.code)
_PASSING_CODES = (
    Exit.DISCONNECT,
    Exit.PROTOCOL,
    Exit.UNAVAILABLE,
)  # no courier, one that ended meanwhile, one without the others


class Answers(msgspec.Struct, frozen=True, kw_only=True):
    """What the nodes have answered about new settings. `found`: by node; `problems`: why a node did not answer. They were asked from
    `began` to `ended` (wall milliseconds)."""

    found: Mapping[str, Fitness]
    problems: Mapping[str, str]
    began: float
    ended: float


class ChangedCluster:
    """Every method raises CommandFailed; to make one, SettingsError as well."""

    def __init__(self, config: str | None) -> None:
        self.path = config_path(config)
        self.settings: Settings = read_settings(self.path)
        with self._connection() as connection:
            asked = settings_protocol.SettingsQuery(serial=connection.next_serial())
            self.reply = connection.ask(asked, settings_protocol.SettingsReply)

    def _connection(self) -> Connection:
        return Connection(self.settings.run_dir, client="quorate")

    @property
    def agreed(self) -> Agreed:
        found = self.reply.agreed
        if found is None:
            why = (
                self.reply.message
                or "the nodes have not agreed on their settings yet; `quorate status` shows who is missing"
            )
            raise CommandFailed(Exit.TEMPFAIL, why)
        return found

    @property
    def here(self) -> tuple[str, ...]:
        return tuple(node.node for node in self.reply.nodes if node.is_here)

    def status(self) -> protocol.StatusReply:
        with self._connection() as connection:
            return connection.ask(protocol.StatusQuery(serial=connection.next_serial()), protocol.StatusReply)

    def answers(self, agreed: Agreed) -> Answers:
        """What each node that is up says of these settings."""
        began = time.time() * 1000
        outcome = ask_all(environment_of(self.settings), Fit(agreed=agreed), self.here)
        problems = {name: answer.problem for name, answer in outcome.answers.items() if answer.problem}
        found = {
            name: decode_msgpack(answer.data, Fitness)
            for name, answer in outcome.answers.items()
            if name not in problems
        }
        return Answers(found=found, problems=problems, began=began, ended=time.time() * 1000)

    def check_gone(self, name: str, force: bool) -> None:
        """Check that another machine may take the place of this node's: the manager says what is against it."""
        self._ask_for(self.agreed, force, replaces=name)

    def change(self, agreed: Agreed, force: bool) -> settings_protocol.SettingsReply:
        """Change the settings, and return when every member uses them."""
        return self._ask_for(agreed, force)

    def _ask_for(self, agreed: Agreed, force: bool, replaces: str = "") -> settings_protocol.SettingsReply:
        self.await_managers()
        with self._connection() as connection:
            change = settings_protocol.SettingsChange(
                serial=connection.next_serial(), request=request_id(), next=agreed, force=force, replaces=replaces
            )
            reply = connection.ask(change, settings_protocol.SettingsReply, timeout=CHANGING_SECONDS)
        if reply.rc:
            raise CommandFailed(reply.rc, reply.message)
        return reply

    def write_files(self) -> None:
        """quorate.toml of every node that is up, from what was agreed."""
        outcome = ask_all(environment_of(self.settings), Follow(agreed=self.agreed), self.here)
        problems = [f"{name}: {answer.problem}" for name, answer in outcome.answers.items() if answer.problem]
        if problems:
            raise CommandFailed(Exit.ERROR, "\n".join(problems))

    def stop(self, name: str) -> None:
        """Empties another node, and returns when it has left."""
        with self._connection() as connection:
            key = request_id()
            asked = protocol.Shutdown(serial=connection.next_serial(), request=key, node=name)
            reply = connection.change(asked, key, timeout=LEAVING_SECONDS)
        if reply.rc:
            raise CommandFailed(reply.rc, reply.message)
        if who_stays((name,), lambda: [each.name for each in self.status().nodes if each.in_view]):
            raise CommandFailed(
                Exit.TIMEOUT, f"{name} has not left within {LEAVING_SECONDS:g} s; `crm_mon -1` shows what holds it"
            )

    def await_managers(self) -> None:
        """Wait for the managers that are about to return. A busy node's manager may be absent for a moment. Until it is back, the settings
        cannot be changed."""
        until = time.clock_gettime(time.CLOCK_BOOTTIME) + RETURN_SECONDS
        while (
            any(each.presence in _RETURNING for each in self.status().nodes)
            and time.clock_gettime(time.CLOCK_BOOTTIME) < until
        ):
            time.sleep(_POLL_SECONDS)


def ask_all(environ: Mapping[str, str], work: Fit | Follow, nodes: tuple[str, ...]) -> courier.PeerAnswers:
    """What these nodes say, all of which are up. Their couriers are started anew after each change: who has just no courier is
    asked again, for a while."""
    until = time.clock_gettime(time.CLOCK_BOOTTIME) + RETURN_SECONDS
    while True:
        is_late = time.clock_gettime(time.CLOCK_BOOTTIME) > until
        try:
            outcome = ask_peers(environ, work, nodes, seconds=ASKING_SECONDS)
            if is_late or not any(answer.reason in _PASSING for answer in outcome.answers.values()):
                return outcome
        except CommandFailed as failure:
            if is_late or failure.code not in _PASSING_CODES:
                raise
        time.sleep(_POLL_SECONDS)


# What the commands list: rows under their names, or JSON; of the running cluster, else of this node's file.


Row = Mapping[str, object]


def known_settings(config: str | None) -> tuple[Agreed, protocol.StatusReply | None]:
    """What was agreed, else what the file says, then with a word about it. Raises SettingsError, CommandFailed."""
    try:
        cluster = ChangedCluster(config)
        return cluster.agreed, cluster.status()
    except CommandFailed as failure:
        if failure.code not in (Exit.DISCONNECT, Exit.TEMPFAIL):
            raise
        click.echo(f"{failure.message}; this is what its file says:", err=True)
        return Agreed.of(read_settings(config_path(config))), None


def end_of(link: Link, node: str) -> str:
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
