"""Who waits for another program: on another machine, or on this one.

That a peer is dead is never said: it is silent, or does not answer. Where a process waits for several peers, nothing is said.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.agents.waits import Process, Socket
from quorate.model.sentences import Said

from .cause import Cause, who

_SENDS = ("write", "writev", "sendto", "sendmsg", "sendfile")
_NAMES = (":53", ":853")


def alone(process: Process) -> Cause | None:
    """What has no process of this machine at its other end."""
    sockets = conversations(process)
    return None if any(each.ends for each in sockets) else cause(process, ())


def cause(process: Process, servers: Sequence[Process]) -> Cause | None:
    """The peer that a process waits for, as a cause, or None. `servers` are the processes of this machine at the other end."""
    sockets = conversations(process)
    if any(each.state == "listening" for each in process.sockets):
        return None  # it waits for its clients
    asked = [each for each in sockets if each.kind in ("udp", "tcp") and each.peer.endswith(_NAMES)]
    if asked and len(asked) == len(sockets):
        peers = _peers(asked)
        return Cause.of("name-server", process, peers, peer=peers)
    calling = [each for each in sockets if each.state == "connecting" and each.peer]
    if calling:
        peers = _peers(calling)
        return Cause.of("no-connection", process, peers, peer=peers) if len(calling) == len(sockets) else None
    if len({(each.kind, each.peer) for each in sockets}) != 1:
        return None
    return _of_open(process, sockets[0], servers)


def _of_open(process: Process, socket: Socket, servers: Sequence[Process]) -> Cause | None:
    if socket.state == "closing":
        return None
    if socket.kind in ("icmp", "raw"):
        return Cause.of("echo", process, socket.peer)
    if servers or socket.peer:
        peer: Said = who(servers[0].name, servers[0].pid) if len(servers) == 1 else socket.peer
        if not peer:
            return None
        if socket.kind == "tcp" and socket.unsent and socket.repeats:
            return Cause.of("not-confirmed", process, socket.peer, peer=peer)
        code = "takes-nothing" if process.call in _SENDS else "no-answer"
        return Cause.of(code, process, socket.peer, peer=peer)
    return None


def conversations(process: Process) -> list[Socket]:
    """The sockets by which a process talks to others, without those that a program has with itself."""
    others = [each for each in process.sockets if each.kind != "other" and each.state != "listening" and each.ends != (process.pid,)]
    return [each for each in others if each.kind != "unix" or each.peer or each.ends]


def _peers(sockets: Sequence[Socket]) -> str:
    return ", ".join(dict.fromkeys(each.peer for each in sockets))
