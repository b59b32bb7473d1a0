"""Sends one IPv6 router advertisement (RFC 4861, 4.2) on eth0: `advertise_router.py ADDRESS`."""

import socket
import struct
import sys

ROUTER_ADVERTISEMENT, HOP_LIMIT, LIFETIME_S = 134, 64, 1800

if __name__ == "__main__":
    interface = socket.if_nametoindex("eth0")
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sender:
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        sender.bind((sys.argv[1], 0, 0, interface))
        packet = struct.pack("!B3xBxH8x", ROUTER_ADVERTISEMENT, HOP_LIMIT, LIFETIME_S)
        sender.sendto(packet, ("ff02::1", 0, 0, interface))
