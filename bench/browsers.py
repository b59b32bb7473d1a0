"""HTTP clients that exercise the web console. This script runs inside a node and uses only the standard library.

- `browsers.py ADDRESS pages COUNT` times COUNT requests for the first page on one connection.
- `browsers.py ADDRESS change COUNT` times COUNT changes, each from the start of `cibadmin --modify` to the event in an
  open stream.
- `browsers.py ADDRESS streams COUNT` opens COUNT event streams, prints one line, and keeps them open until standard
  input is closed.

The first line of standard input has the access tokens, separated by spaces. The streams use them in turn. Results are
printed as JSON.
"""

from __future__ import annotations

import http.client
import json
import ssl
import sys
import time
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bench.inside import call, now
else:  # run as a script, from the same directory
    from inside import call, now

PAUSE_SECONDS = 0.6  # pause between changes, so that each gets its own event


class Browser:
    def __init__(self, address: str, token: str) -> None:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # the lab's certificate is not verified
        self._connection = http.client.HTTPSConnection(address, context=context, timeout=60)
        self._headers = {"Authorization": f"Bearer {token}"}

    def get(self, path: str) -> http.client.HTTPResponse:
        self._connection.request("GET", path, headers=self._headers)
        response = self._connection.getresponse()
        if response.status != 200:
            sys.exit(f"{path}: {response.status} {response.read(500)!r}")
        return response

    def stream(self) -> http.client.HTTPResponse:
        """Open the event stream and consume its first event, which is the current state."""
        response = self.get("/api/v1/events")
        await_event(response)
        return response


def await_event(stream: http.client.HTTPResponse) -> None:
    while line := stream.readline():
        if line.startswith(b"data:"):
            return
    sys.exit("the stream has ended")


def time_pages(browser: Browser, count: int) -> list[int]:
    durations = []
    for _ in range(count):
        began = now()
        browser.get("/").read()
        durations.append(now() - began)
    return durations


def time_changes(browser: Browser, count: int) -> list[int]:
    stream, durations = browser.stream(), []
    for number in range(count):
        time.sleep(PAUSE_SECONDS)
        value = f'<nvpair id="bench-seen" name="bench-seen" value="{number}"/>'
        xml = (
            f'<crm_config><cluster_property_set id="cib-bootstrap-options">{value}</cluster_property_set></crm_config>'
        )
        began = now()
        result = call("cibadmin", "--modify", "--allow-create", "--xml-text", xml)
        if result.returncode:
            sys.exit(result.stderr)
        await_event(stream)  # an event that arrived before the command exited is buffered in the socket
        durations.append(now() - began)
    return durations


def main() -> None:
    address, mode, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
    tokens = sys.stdin.readline().split()
    if mode == "streams":
        streams = [Browser(address, tokens[number % len(tokens)]).stream() for number in range(count)]
        print(json.dumps(len(streams)), flush=True)
        sys.stdin.read()
    else:
        print(json.dumps({"pages": time_pages, "change": time_changes}[mode](Browser(address, tokens[0]), count)))


if __name__ == "__main__":
    main()
