"""`quorate invite`: for a few minutes, this node hands out quorate.toml and the cluster key to the invited nodes.

Each invited node gets a one-time code, which the operator types into `quorate join` there. `Invitation` tracks which
nodes may still get the files, and `Listener` serves them on the addresses of this node's links. The invitation ends
when every node has its files, on timeout, after too many wrong codes, or on ctrl-C. Its codes are then invalid.
"""

from __future__ import annotations

import asyncio
import ipaddress
import secrets
import sys
import time
from collections.abc import Callable, Collection, Sequence

import click
import msgspec

from quorate.base.handshake import Forged
from quorate.model.messages import enrolment
from quorate.model.settings import SerialLink, Settings

from ..failure import CommandFailed, Exit
from ..node_files import running_status
from .keys import Carried, carried
from .talk import SECONDS, Talk, TalkBroken

WRONG_MAX = 5
TALKS_MAX = 8  # open at the same time


class Invitation(msgspec.Struct):
    """The state of an invitation."""

    waiting: list[str]  # Nodes that may still fetch their files.
    fetching: list[str] = msgspec.field(default_factory=list)  # Nodes that have just been sent the key.
    # Nodes that did not confirm that they wrote their files.
    unsure: list[str] = msgspec.field(default_factory=list)
    wrong: int = 0  # The number of wrong codes so far.

    @property
    def is_over(self) -> bool:
        return self.wrong >= WRONG_MAX or not (self.waiting or self.fetching)

    def choose(self, node: str) -> str:
        """Allow a node to fetch the key, once only. Return "" on success, or else the reason for refusing."""
        if node not in self.waiting:
            return (
                f"{node} is not invited, or has fetched its files already; `quorate invite {node}` invites it (again)"
            )
        self.waiting.remove(node)
        self.fetching.append(node)
        return ""

    def finish(self, node: str, is_written: bool) -> None:
        self.fetching.remove(node)
        if not is_written:
            self.unsure.append(node)

    def lacking(self) -> str:
        """Return a clause for the end of a message that names the nodes without their files, or "" if there are none."""
        names = ", ".join([*self.waiting, *self.fetching, *self.unsure])
        return f", and {names} did not get its files" if names else ""


class Guest(msgspec.Struct, frozen=True, kw_only=True):
    """An invited node, with its own code and the addresses from which it may connect."""

    name: str
    code: bytes
    addresses: tuple[str, ...]

    def __repr__(self) -> str:
        return f"Guest({self.name})"


def addresses_of(settings: Settings, node: str) -> tuple[str, ...]:
    """Return the node's IP addresses on all network links."""
    return tuple(
        link.addresses[node] for link in settings.links if not isinstance(link, SerialLink) and node in link.addresses
    )


class Listener:
    """The TCP server of one invitation. It calls `report` with one line for every event."""

    def __init__(
        self, invitation: Invitation, guests: Sequence[Guest], text: str, key: Carried, say: Callable[[str], None]
    ) -> None:
        self._invitation = invitation
        self._guests = {guest.code: guest for guest in guests}
        self._text = text
        self._key = key
        self._say = say
        # the peer address of each connection's task, oldest first
        self._talks: dict[asyncio.Task[None], str] = {}
        self._over = asyncio.Event()

    async def serve(self, addresses: Sequence[str], port: int, seconds: float, ready: Callable[[str], None]) -> None:
        """Serve the invited nodes until the invitation is over or `seconds` have passed.

        Once it listens, call `on_ready` with one of its addresses. Raises CommandFailed if it cannot listen on any.
        """
        servers: list[asyncio.Server] = []
        troubles = []
        try:
            for address in addresses:
                try:
                    servers.append(await asyncio.start_server(self._accept, address, port))
                except OSError as error:
                    troubles.append(f"{address} port {port}: {error.strerror or error}")
            if not servers:
                raise CommandFailed(
                    Exit.UNAVAILABLE,
                    f"cannot listen on {'; '.join(troubles)}; see `quorate check`, or choose another --port",
                )
            for trouble in troubles:
                self._say(f"warning: not listening on {trouble}")
            ready(servers[0].sockets[0].getsockname()[0])
            try:
                async with asyncio.timeout(seconds):
                    await self._over.wait()
            except TimeoutError:
                pass  # the invitation records which nodes did not connect
        finally:
            for server in servers:
                server.close()
            talks = list(self._talks)
            for talk in talks:
                talk.cancel()
            await asyncio.gather(*talks, return_exceptions=True)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer = str(writer.get_extra_info("peername")[0])
        if self._invitation.is_over or not self._has_room():
            writer.close()
            return
        talk = asyncio.get_running_loop().create_task(self._talk(reader, writer, peer))
        self._talks[talk] = peer
        talk.add_done_callback(self._talks.pop)

    def _has_room(self) -> bool:
        """Return whether one more connection can be accepted.

        At the limit, cancel the oldest connection that is not from an invited node's address, so that idle clients
        cannot lock anybody out.
        """
        if len(self._talks) < TALKS_MAX:
            return True
        expected = [address for guest in self._guests.values() for address in guest.addresses]
        return any(talk.cancel() for talk, peer in self._talks.items() if not is_among(peer, expected))

    async def _talk(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, peer: str) -> None:
        try:
            async with asyncio.timeout(SECONDS):
                await self._give(Talk(reader, writer), peer)
        except (TalkBroken, TimeoutError) as error:
            self._say(f"{peer}: the conversation ended early: {error or 'it fell silent'}")
        finally:
            writer.close()
            if self._invitation.is_over:
                self._over.set()

    async def _give(self, talk: Talk, peer: str) -> None:
        """Authenticate a joining node by its code and address, then send it the configuration and the key."""
        try:
            code = await talk.invite(*self._guests)
            await talk.receive(enrolment.Proof)  # so that a replayed handshake gets nothing
        except Forged:
            self._invitation.wrong += 1
            self._say(f"{peer}: wrong code ({self._invitation.wrong} of {WRONG_MAX}, then the invitation ends)")
            return
        guest = self._guests[code]
        if not is_among(peer, guest.addresses):
            places = " or ".join(guest.addresses)
            self._say(f"{peer}: has the code of {guest.name}, but is not {places}; nothing was given to it")
            why = f"the code is good for {guest.name} at {places} only; give this machine that address, and `quorate join` from there"
            await talk.send(enrolment.Refusal(why=why, addresses=guest.addresses))
            return
        offered = enrolment.Configuration(
            text=self._text, invited=(guest.name,), keys=self._key.marks, wall_ms=int(time.time() * 1000)
        )
        await talk.send(offered)
        try:
            choice = await talk.receive(enrolment.Choice)
        except Forged:
            raise TalkBroken("somebody changed a message on the way") from None
        if isinstance(choice, enrolment.Refusal):
            self._say(f"{peer}: has not taken the files: {choice.why}")
            return
        why = "" if choice.node == guest.name else f"this code is good for {guest.name}, not for {choice.node}"
        if why := why or self._invitation.choose(choice.node):
            self._say(f"{peer}: {why}")
            await talk.send(enrolment.Refusal(why=why))
            return
        problem = "it did not say that they are written"
        try:
            await talk.send(enrolment.Key(text=self._key.text))
            said = await talk.receive(enrolment.Written)
            problem = said.why if isinstance(said, enrolment.Refusal) else ""
        except Forged:
            pass  # treated as if there had been no reply
        finally:  # also if the peer went silent or the invitation timed out
            self._invitation.finish(choice.node, is_written=not problem)
            if problem:
                again = f"look there, and `quorate invite {choice.node}` again"
                self._say(f"{choice.node} ({peer}) was sent its files, but {problem}; {again}")
            else:
                self._say(f"{choice.node} ({peer}) has its files")


def is_among(peer: str, addresses: Collection[str]) -> bool:
    """Return whether a peer's address is one of `addresses`.

    An address can be written in several ways, and the peer's may name its interface (`%eth0`).
    """
    plain = ipaddress.ip_address(peer.partition("%")[0])
    return any(plain == ipaddress.ip_address(each.partition("%")[0]) for each in addresses)


def hold(settings: Settings, text: str, named: Sequence[str], minutes: int, port: int = enrolment.PORT) -> int:
    """Invite nodes, and wait until they have fetched their files.

    `text` is the quorate.toml that the new nodes get, and `settings` is its parsed form. Raises CommandFailed.
    """
    key = carried(settings)
    addresses = [link.addresses[settings.node] for link in settings.links if not isinstance(link, SerialLink)]
    if not addresses:
        raise CommandFailed(Exit.CONFIG, "no link of this node is a network: copy quorate.toml and the key by hand")
    told = running_status(settings)
    up = {node.name for node in told.nodes if node.in_view} if told else set()
    invitation = Invitation(invited(settings, named, up))
    codes = {name: enrolment.new_code(secrets.choice) for name in invitation.waiting}
    if apart := [name for name in codes if not addresses_of(settings, name)]:
        raise CommandFailed(
            Exit.CONFIG, f"no link of {' and '.join(apart)} is a network: copy quorate.toml and the key by hand"
        )
    guests = [
        Guest(name=name, code=enrolment.read_code(code), addresses=addresses_of(settings, name))
        for name, code in codes.items()
    ]

    def ready(address: str) -> None:
        there = address if port == enrolment.PORT else f"--port {port} {address}"
        for name, code in codes.items():
            click.echo(f"Type this within {minutes} min on {name}, as root:\n")
            if sys.stdout.isatty():
                click.echo(f"    quorate join {there}\n\nand this code when it asks:\n\n    {code}\n")
            else:  # scripts parse this line
                click.echo(f"    quorate join {there} {code}\n")
        click.echo(
            "Each code gives the cluster's key to its node, once and at the node's own address. Ctrl-C ends the invitation."
        )

    listener = Listener(invitation, guests, text, key, click.echo)
    try:
        asyncio.run(listener.serve(addresses, port, minutes * 60, ready))
    except KeyboardInterrupt:
        raise CommandFailed(Exit.ERROR, f"the invitation is withdrawn{invitation.lacking()}") from None
    if invitation.wrong >= WRONG_MAX:
        raise CommandFailed(
            Exit.INSUFFICIENT_PRIV,
            f"{WRONG_MAX} wrong codes, so the invitation is over{invitation.lacking()}; if nobody here mistyped it, somebody else tries",
        )
    if lacking := invitation.lacking():
        ended = (Exit.TIMEOUT, "the time is over") if invitation.waiting else (Exit.ERROR, "the invitation is over")
        raise CommandFailed(ended[0], f"{ended[1]}{lacking}; `quorate invite` makes a new one")
    click.echo("All that were invited have fetched their files.")
    return Exit.OK


def invited(settings: Settings, named: Sequence[str], up: Collection[str]) -> list[str]:
    """Return the nodes to invite: `names`, or else all other nodes that are not online.

    Raises CommandFailed for an unknown name, or if there is no node to invite.
    """
    others = [node.name for node in settings.nodes if node.name != settings.node]
    for name in named:
        if name == settings.node:
            raise CommandFailed(Exit.USAGE, f"{name} is this node, and has its files")
        if name not in others:
            raise CommandFailed(
                Exit.NOSUCH,
                f"{name} is no node in {settings.source}; write it there first (there are {', '.join(others)})",
            )
    chosen = list(dict.fromkeys(named)) or [name for name in others if name not in up]
    if not chosen:
        raise CommandFailed(Exit.USAGE, "every other node is up and has its files; name a node to invite it again")
    return chosen
