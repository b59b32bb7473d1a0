"""Query the daemons of test_address_daemons.py from a machine of a lab: `daemon_client.py ADDRESS NODE`.

It prints the name of each daemon that does not answer on ADDRESS, or whose answer is not from NODE.
"""

from __future__ import annotations

import socket
import sys

_NTP_TIMESTAMP = b"transmit"  # A server returns these eight bytes (RFC 5905). Its answer does not name the machine.
_NTP_REQUEST = b"\x23" + bytes(39) + _NTP_TIMESTAMP
# This asks for the TXT record hostname.bind of the class CHAOS.
_DNS_REQUEST = bytes.fromhex("0001 0000 0001 0000 0000 0000") + b"\x08hostname\x04bind\0" + bytes.fromhex("0010 0003")
_HTTP_REQUEST = b"GET / HTTP/1.0\r\n\r\n"


def main() -> None:
    address, node = sys.argv[1], sys.argv[2].encode()
    for name, kind, port, request, expected in (
        ("ntpd", socket.SOCK_DGRAM, 123, _NTP_REQUEST, _NTP_TIMESTAMP),
        ("BIND", socket.SOCK_DGRAM, 53, _DNS_REQUEST, node),
        ("HAProxy", socket.SOCK_STREAM, 8080, _HTTP_REQUEST, node),
        ("dependent HAProxy", socket.SOCK_STREAM, 8081, _HTTP_REQUEST, node),
    ):
        with socket.socket(socket.AF_INET, kind) as client:
            client.settimeout(3)
            try:
                client.connect((address, port))
                client.send(request)
                if expected not in (answer := client.recv(4096)):
                    print(f"{name}: {answer!r}")
            except OSError as error:
                print(f"{name}: {error}")


if __name__ == "__main__":
    main()
