"""Assembles the classic BPF program with which the kernel filters the ARP and NDP frames of a packet socket.

Source: "Linux Socket Filtering" in the kernel's documentation.
"""

from __future__ import annotations

import array
import socket
import struct
from collections.abc import Iterable, Iterator

from quorate.core.addresses.interface import NeighbourFilter
from quorate.model.addresses import network, packets

_SO_ATTACH_FILTER = 26
_FILTERED_IPS_MAX = 100  # A longer filter may exceed net.core.optmem_max, so it then passes all ARP or NDP.
_LOAD_WORD, _LOAD_BYTE, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x30, 0x15, 0x06  # linux/bpf_common.h
_Instruction = tuple[int, int, int, int]  # the code, the jumps if true and if false, and the operand
_ACCEPT: _Instruction = (_RETURN, 0, 0, network.FRAME_MAX)
_DROP: _Instruction = (_RETURN, 0, 0, 0)


def ethertype_of(ip: str) -> int:
    """Return the EtherType of the frames that resolve this address."""
    return packets.ETHERTYPE_IPV6 if ":" in ip else network.ETHERTYPE_ARP


def attach_filter(
    packet_socket: socket.socket, ethertype: int, listened: frozenset[tuple[str, str]], neighbours: NeighbourFilter
) -> None:
    """Have the socket drop frames that are about neither a listened address nor a neighbour. Raises OSError."""
    program = _filter_program(ethertype, listened, neighbours)
    code = array.array("B", b"".join(struct.pack("=HBBI", *instruction) for instruction in program))
    description = struct.pack("HP", len(program), code.buffer_info()[0])  # struct sock_fprog
    packet_socket.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, description)


def _filter_program(
    ethertype: int, listened: frozenset[tuple[str, str]], neighbours: NeighbourFilter
) -> list[_Instruction]:
    """Return the program. For IPv6 it compares only the last four bytes, and the listener compares the rest."""
    words, neighbour_words = _last_words(ethertype, listened), _last_words(ethertype, neighbours.answers_from)
    if ethertype == network.ETHERTYPE_ARP:
        answers = list(_accept_if(packets.ARP_SENDER_AT, neighbour_words))
        # The clients' requests for the address are usually dropped. Only a probe has the sender 0.0.0.0.
        is_probe = [] if neighbours.requests_for else [(_JUMP_IF_EQUAL, 1, 0, 0), _DROP]
        return [
            (_LOAD_BYTE, 0, 0, packets.ARP_OPERATION_AT),
            (_JUMP_IF_EQUAL, 0, len(answers), packets.ARP_REPLY),
            *answers,
            *_accept_if(packets.ARP_SENDER_AT, words),
            *is_probe,
            *_accept_if(packets.ARP_TARGET_AT, words),
            _DROP,
        ]
    return [
        (_LOAD_BYTE, 0, 0, packets.NEXT_HEADER_AT),
        (_JUMP_IF_EQUAL, 0, 3, packets.PROTOCOL_ICMPV6),
        (_LOAD_BYTE, 0, 0, packets.ICMPV6_AT),
        (_JUMP_IF_EQUAL, 2, 0, packets.SOLICITATION),
        (_JUMP_IF_EQUAL, 1, 0, packets.ADVERTISEMENT),
        _DROP,
        *_accept_if(packets.NDP_TARGET_AT + 12, words + neighbour_words),
        *_accept_if(packets.IPV6_SOURCE_AT + 12, words),
        _DROP,
    ]


def _last_words(ethertype: int, pairs: Iterable[tuple[str, str]]) -> list[int]:
    family = socket.AF_INET if ethertype == network.ETHERTYPE_ARP else socket.AF_INET6
    ips = {ip for _, ip in pairs if ethertype_of(ip) == ethertype}
    return sorted(int.from_bytes(socket.inet_pton(family, ip)[-4:], "big") for ip in ips)


def _accept_if(offset: int, words: list[int]) -> Iterator[_Instruction]:
    """Yield instructions that accept the frame if it has one of the words at the offset."""
    if len(words) > _FILTERED_IPS_MAX:
        yield _ACCEPT
        return
    yield _LOAD_WORD, 0, 0, offset
    for word in words:
        yield from ((_JUMP_IF_EQUAL, 0, 1, word), _ACCEPT)
