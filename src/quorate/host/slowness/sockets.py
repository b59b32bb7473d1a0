"""Facts about the sockets that a slow process waits for: the peer, and the state of the connection.

The sampler that explains slow resource operations uses this module. It duplicates the socket's descriptor with
`pidfd_getfd`, and only queries its state. This avoids reading the table of all connections of the machine, except for a
connection that is still being established or whose peer is another process on this machine.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import socket
import struct
import sys
import termios
from itertools import islice
from typing import Any, NamedTuple

from quorate.base import pidfds
from quorate.host.linux import netlink

from . import tasks
from .tasks import POLL_CALLS

PIDFD_GETFD = 438  # the number of the system call
POLLED_DESCRIPTORS_MAX = 64  # Most descriptors of one poll call that are examined.
TABLE_BYTES_MAX = 8 * 1024 * 1024
DESCRIPTORS_MAX = 5000
_ESTABLISHED, _SYN_SENT, _LISTEN = 1, 2, 10  # TCP states, as the kernel numbers them
_UNIX_DIAG_PEER, _INET_DIAG_INFO = 2, 2
_PROTOCOL_NAMES = {socket.SOCK_STREAM: "tcp", socket.SOCK_DGRAM: "udp", socket.SOCK_RAW: "raw"}
_UINT32_RANGE = 1 << 32


def awaited_descriptors(pid: int, sample: tasks.ThreadSample) -> list[int]:
    """Return the descriptors that a thread's system call is waiting for."""
    call, arguments = sample.call, sample.arguments
    if call in ("poll", "ppoll"):
        pollfd_words = tasks.read_numbers(pid, arguments[0], min(arguments[1], POLLED_DESCRIPTORS_MAX) * 2, 4)
        return [
            number
            for number, events in zip(pollfd_words[::2], pollfd_words[1::2], strict=False)
            if number >= 0 and events % 65536
        ]
    if call in ("select", "pselect6"):
        fd_sets = [
            tasks.read_memory(pid, address, (min(arguments[0], 1024) + 63) // 64 * 8) for address in arguments[1:3]
        ]
        return [
            number
            for number in range(min(arguments[0], 1024))
            if any(len(fd_set) > number // 8 and fd_set[number // 8] >> number % 8 & 1 for fd_set in fd_sets)
        ][:POLLED_DESCRIPTORS_MAX]
    if call in POLL_CALLS:
        lines = tasks.read_text(f"/proc/{pid}/fdinfo/{arguments[0] % _UINT32_RANGE}").splitlines()
        return [int(line.split()[1]) for line in lines if line.startswith("tfd:")][:POLLED_DESCRIPTORS_MAX]
    return [arguments[0] % _UINT32_RANGE]


def socket_facts(pid: int, fd: int, sample: tasks.ThreadSample) -> dict[str, Any] | None:
    """Return the facts about the socket behind a descriptor, or None if it is not a socket. A socket that cannot be
    queried has the kind "other".
    """
    inode = tasks.read_link(f"/proc/{pid}/fd/{fd}")
    if not inode.startswith("socket:["):
        return None
    sock = _duplicate_socket(pid, fd)
    if sock is None:
        return {"kind": "other"}
    with sock:
        if sock.family == socket.AF_UNIX:
            return _unix_facts(sock, int(inode[8:-1]), pid, sample)
        if sock.family not in (socket.AF_INET, socket.AF_INET6):
            return {"kind": "other"}
        return _inet_facts(sock, int(inode[8:-1]), pid)


def _duplicate_socket(pid: int, fd: int) -> socket.socket | None:
    try:
        pidfd = pidfds.open_process(pid)
    except OSError:
        return None
    try:
        descriptor = ctypes.CDLL(None, use_errno=True).syscall(PIDFD_GETFD, pidfd, fd, 0)
    finally:
        os.close(pidfd)
    try:
        return socket.socket(fileno=descriptor) if descriptor >= 0 else None
    except OSError:
        os.close(descriptor)
        return None


def _inet_facts(sock: socket.socket, inode: int, pid: int) -> dict[str, Any]:
    kind = (
        "icmp"
        if sock.proto in (socket.IPPROTO_ICMP, socket.IPPROTO_ICMPV6)
        else _PROTOCOL_NAMES.get(sock.type, "other")
    )
    facts: dict[str, Any] = {"kind": kind}
    try:
        facts["peer"] = _format_address(*sock.getpeername()[:2])
    except OSError:
        pass  # The socket is not connected, or not yet.
    if kind != "tcp":
        return facts
    state, retries = struct.unpack("BxB", sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 3))
    facts["state"] = {_ESTABLISHED: "open", _SYN_SENT: "connecting", _LISTEN: "listening"}.get(state, "closing")
    facts["repeats"] = retries  # the number of retransmissions
    if state == _ESTABLISHED:
        facts["unsent"] = struct.unpack("i", fcntl.ioctl(sock, termios.TIOCOUTQ, b"\0" * 4))[0]
    if state == _SYN_SENT:
        facts["peer"] = next((row[1] for row in _tcp_table(pid) if row[3] == inode), "")
    elif state == _ESTABLISHED and _is_peer_local(sock):
        # "servers" holds the inodes of the local sockets at the other end.
        facts["servers"] = _server_inodes(pid, _format_address(*sock.getsockname()[:2]), facts["peer"])
    return facts


def _format_address(host: str, port: int) -> str:
    host = host.removeprefix("::ffff:")
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _is_peer_local(sock: socket.socket) -> bool:
    """Return whether the peer may be on this machine: its address is the socket's own or a loopback address."""
    local, peer = sock.getsockname()[0], sock.getpeername()[0]
    return bool(local == peer or peer.removeprefix("::ffff:").startswith("127."))


def _tcp_table(pid: int) -> list[tuple[str, str, int, int]]:
    """Return the TCP connections in the network namespace of a process, as (local address, peer address, state, inode)."""
    rows = []
    for table in ("tcp", "tcp6"):
        for line in tasks.read_text(f"/proc/{pid}/net/{table}", TABLE_BYTES_MAX).splitlines()[1:]:
            fields = line.split()
            if len(fields) > 9:
                rows.append((_parse_address(fields[1]), _parse_address(fields[2]), int(fields[3], 16), int(fields[9])))
    return rows


def _parse_address(text: str) -> str:
    host, _, port = text.partition(":")
    raw = b"".join(struct.pack("=I", int(host[start : start + 8], 16)) for start in range(0, len(host), 8))
    return _format_address(socket.inet_ntop(socket.AF_INET if len(raw) == 4 else socket.AF_INET6, raw), int(port, 16))


def _server_inodes(pid: int, local_address: str, peer: str) -> list[int]:
    """Return the inodes of the local sockets at the other end of a connection.

    If the connection has not been accepted yet, return the inodes of the sockets that listen on its port.
    """
    rows = _tcp_table(pid)
    peer_inodes = [inode for local, remote, state, inode in rows if local == peer and remote == local_address]
    if any(peer_inodes):
        return peer_inodes
    port = peer.rpartition(":")[2]
    return (
        [inode for local, _, state, inode in rows if state == _LISTEN and local.rpartition(":")[2] == port]
        if peer_inodes
        else []
    )


def _unix_facts(sock: socket.socket, inode: int, pid: int, sample: tasks.ThreadSample) -> dict[str, Any]:
    facts: dict[str, Any] = {"kind": "unix"}
    try:
        peer = sock.getpeername()
        facts["peer"] = (peer.decode(errors="replace") if isinstance(peer, bytes) else peer).replace("\0", "@")
        facts["state"] = "open"
    except OSError:
        is_listening = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN)
        facts["state"] = "listening" if is_listening else "connecting"
        if sample.call in ("connect", "sendto"):
            facts["peer"] = _target_path(pid, sample)
        return facts
    facts["servers"] = [peer_inode] if (peer_inode := _peer_inode(inode)) else []
    if sock.type == socket.SOCK_STREAM:
        # the PID of the process that listened
        facts["listener"] = struct.unpack("3i", sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
    return facts


def _target_path(pid: int, sample: tasks.ThreadSample) -> str:
    """Return the socket path that a thread passed to `connect` or `sendto`."""
    address, size = (
        (sample.arguments[1], sample.arguments[2])
        if sample.call == "connect"
        else (sample.arguments[4], sample.arguments[5])
    )
    return (
        tasks.read_memory(pid, address, min(size, 110))[2:].rstrip(b"\0").replace(b"\0", b"@").decode(errors="replace")
    )


def _peer_inode(inode: int) -> int:
    """Return the inode of a Unix socket's peer, or 0 if the connection has not been accepted. Source: `man 7
    sock_diag`.
    """
    request = struct.pack("=BBHIIIII", socket.AF_UNIX, 0, 0, 0xFFFFFFFF, inode, 4, 0xFFFFFFFF, 0xFFFFFFFF)
    try:
        (reply,) = netlink.query_sockets(request, is_dump=False, timeout_s=tasks.CALL_TIMEOUT_S)
    except OSError:
        return 0
    return int.from_bytes(netlink.split_attributes(reply[16:]).get(_UNIX_DIAG_PEER, b""), sys.byteorder)


def owning_pids(inodes: list[int], pids: list[int], kind: str = "socket") -> list[int]:
    """Return those of the processes that have one of these sockets (or pipes) open."""
    targets = {f"{kind}:[{inode}]" for inode in inodes if inode}
    owners = []
    for pid in pids if targets else []:
        try:
            descriptors = os.listdir(f"/proc/{pid}/fd")[:DESCRIPTORS_MAX]
        except OSError:
            continue
        if any(tasks.read_link(f"/proc/{pid}/fd/{number}") in targets for number in descriptors):
            owners.append(pid)
    return owners


class _Connection(NamedTuple):
    """A TCP connection."""

    local: bytes  # The local address and port, packed as by the kernel.
    peer: bytes  # The peer's address and port, in the same form.
    inode: int
    # Time since data was last sent; -1 unless the connection has both sent and received data.
    last_sent_age_ms: int

    @property
    def port(self) -> bytes:
        return self.local[-2:]


def last_reply_age_ms(pids: list[int], operation_pids: list[int]) -> int:
    """Return how long ago the processes in `pids` last replied to a TCP client, or -1 if there is no such client.

    The processes in `operation_pids` belong to the slow operation, and do not count as clients. They may have received
    a greeting from the service, but that does not show whether the service answers its other clients.
    """
    service_inodes, operation_inodes = _socket_inodes(pids), _socket_inodes(operation_pids)
    ports = {connection.port for connection in _connections(1 << _LISTEN) if connection.inode in service_inodes}
    established = _connections(1 << _ESTABLISHED)
    operation_connections = {
        (connection.peer, connection.local) for connection in established if connection.inode in operation_inodes
    }
    clients = [
        connection
        for connection in established
        if connection.port in ports
        and connection.inode in service_inodes
        and (connection.local, connection.peer) not in operation_connections
    ]
    return min((client.last_sent_age_ms for client in clients if client.last_sent_age_ms >= 0), default=-1)


def _socket_inodes(pids: list[int]) -> set[int]:
    """Return the inodes of the sockets that these processes have open."""
    targets = set()
    for pid in pids:
        try:
            targets |= {
                tasks.read_link(f"/proc/{pid}/fd/{number}")
                for number in os.listdir(f"/proc/{pid}/fd")[:DESCRIPTORS_MAX]
            }
        except OSError:
            continue
    return {int(target[8:-1]) for target in targets if target.startswith("socket:[")}


_CONNECTIONS_MAX = 12_000
_INFO_BYTES = 136  # The size of `struct tcp_info` up to and including the count of received bytes.
_IPV4_IN_IPV6 = bytes(10) + b"\xff\xff"


def _connections(states: int) -> list[_Connection]:
    """Return the TCP connections whose state is in the bit mask `states`. Source: `struct inet_diag_msg`, `struct
    tcp_info`.
    """
    connections: list[_Connection] = []
    for family in (socket.AF_INET, socket.AF_INET6):
        request = struct.pack("=BBBBI48x", family, socket.IPPROTO_TCP, 1 << (_INET_DIAG_INFO - 1), 0, states)
        replies = netlink.query_sockets(request, is_dump=True, timeout_s=tasks.CALL_TIMEOUT_S)
        try:
            connections += map(_parse_reply, islice(replies, _CONNECTIONS_MAX))
        except OSError:
            continue
    return connections


def _parse_reply(reply: bytes) -> _Connection:
    size_of_address = 4 if reply[0] == socket.AF_INET else 16
    local, peer = [
        reply[start : start + size_of_address].removeprefix(_IPV4_IN_IPV6) + reply[port : port + 2]
        for start, port in ((8, 4), (24, 6))
    ]
    inode = struct.unpack_from("=I", reply, 68)[0]
    last_sent_age_ms = -1
    if len(info := netlink.split_attributes(reply[72:]).get(_INET_DIAG_INFO, b"")) >= _INFO_BYTES:
        acknowledged, received = struct.unpack_from("=QQ", info, 120)
        # A new connection has sent nothing, whatever its timestamps say.
        if acknowledged > 1 and received:
            last_sent_age_ms = struct.unpack_from("=I", info, 44)[0]
    return _Connection(local, peer, inode, last_sent_age_ms)
