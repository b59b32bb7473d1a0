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
import termios
from typing import Any, NamedTuple

from . import tasks
from .tasks import POLL_CALLS

PIDFD_GETFD = 438  # the number of the system call
POLLED_DESCRIPTORS_MAX = 64  # Most descriptors of one poll call that are examined.
TABLE_BYTES_MAX = 8 * 1024 * 1024
DESCRIPTORS_MAX = 5000
_ESTABLISHED, _SYN_SENT, _LISTEN = 1, 2, 10  # TCP states, as the kernel numbers them
_SOCK_DIAG = 4  # NETLINK_SOCK_DIAG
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
        pidfd = os.pidfd_open(pid)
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
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _SOCK_DIAG) as netlink:
            netlink.settimeout(tasks.CALL_TIMEOUT_S)
            netlink.send(struct.pack("=IHHII", 16 + len(request), 20, 1, 1, 0) + request)
            reply = netlink.recv(4096)
    except OSError:
        return 0
    if struct.unpack_from("=H", reply, 4)[0] != 20:
        return 0
    offset = 16 + 16  # Skip both headers.
    while offset + 4 <= len(reply):
        size, attribute_type = struct.unpack_from("=HH", reply, offset)
        if attribute_type == 2 and size >= 8:
            return int(struct.unpack_from("=I", reply, offset + 4)[0])
        offset += max(4, size + 3 & ~3)
    return 0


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


_DUMP_BYTES_MAX = 4 * 1024 * 1024
_INFO_BYTES = 136  # The size of `struct tcp_info` up to and including the count of received bytes.
_IPV4_IN_IPV6 = bytes(10) + b"\xff\xff"


def _connections(states: int) -> list[_Connection]:
    """Return the TCP connections whose state is in the bit mask `states`. Source: `struct inet_diag_msg`, `struct
    tcp_info`.
    """
    connections: list[_Connection] = []
    for family in (socket.AF_INET, socket.AF_INET6):
        request = struct.pack("=BBBBI", family, socket.IPPROTO_TCP, 1 << 1, 0, states) + bytes(
            48
        )  # The request asks for INET_DIAG_INFO.
        try:
            with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _SOCK_DIAG) as netlink:
                netlink.settimeout(tasks.CALL_TIMEOUT_S)
                netlink.send(struct.pack("=IHHII", 16 + len(request), 20, 0x301, 1, 0) + request)
                size = 0
                while size < _DUMP_BYTES_MAX and (reply := netlink.recv(65536)):
                    size += len(reply)
                    if not _parse_reply(connections, reply):
                        break
        except OSError:
            continue
    return connections


def _parse_reply(connections: list[_Connection], reply: bytes) -> bool:
    """Append the connections in a netlink reply to `connections`. Return whether more replies follow."""
    offset = 0
    while offset + 16 <= len(reply):
        size, kind = struct.unpack_from("=IH", reply, offset)
        if kind != 20:  # The end of the dump, or an error.
            return False
        size_of_address = 4 if reply[offset + 16] == socket.AF_INET else 16
        local, peer = [
            reply[start : start + size_of_address].removeprefix(_IPV4_IN_IPV6) + reply[port : port + 2]
            for start, port in ((offset + 24, offset + 20), (offset + 40, offset + 22))
        ]
        inode = struct.unpack_from("=I", reply, offset + 16 + 68)[0]
        last_sent_age_ms = -1
        attribute_at = offset + 16 + 72
        while attribute_at + 4 <= offset + size:
            length, attribute_type = struct.unpack_from("=HH", reply, attribute_at)
            if attribute_type == 2 and length >= 4 + _INFO_BYTES:
                acknowledged, received = struct.unpack_from("=QQ", reply, attribute_at + 4 + 120)
                # A new connection has sent nothing, whatever its timestamps say.
                if acknowledged > 1 and received:
                    last_sent_age_ms = struct.unpack_from("=I", reply, attribute_at + 4 + 44)[0]
            attribute_at += max(4, length + 3 & ~3)
        connections.append(_Connection(local, peer, inode, last_sent_age_ms))
        offset += size + 3 & ~3
    return True
