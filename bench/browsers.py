"""Browsers that look at a console, run inside a node. Standard library only; results as JSON on standard output.

`browsers.py ADDRESS pages COUNT`     asks for the first page COUNT times on one connection: their durations
`browsers.py ADDRESS change COUNT`    from the begin of a `cibadmin --modify` to the event in an open stream: COUNT durations
`browsers.py ADDRESS streams COUNT`   keeps COUNT streams open until standard input ends, after a line that says so

Standard input begins with a line of tokens, separated by spaces; the streams use them in turn.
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
else:  # it runs as a program, beside that one
    from inside import call, now

PAUSE_SECONDS = 0.6  # between two changes, so that each has an event of its own


class Browser:
    def __init__(self, address: str, token: str) -> None:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # the laboratory's
        self._connection = http.client.HTTPSConnection(address, context=context, timeout=60)
        self._headers = {"Authorization": f"Bearer {token}"}

    def get(self, path: str) -> http.client.HTTPResponse:
        self._connection.request("GET", path, headers=self._headers)
        answer = self._connection.getresponse()
        if answer.status != 200:
            sys.exit(f"{path}: {answer.status} {answer.read(500)!r}")
        return answer

    def stream(self) -> http.client.HTTPResponse:
        """After its first event, which tells how things are."""
        answer = self.get("/api/v1/events")
        await_event(answer)
        return answer


def await_event(stream: http.client.HTTPResponse) -> None:
    while line := stream.readline():
        if line.startswith(b"data:"):
            return
    sys.exit("the stream has ended")


def pages(browser: Browser, count: int) -> list[int]:
    found = []
    for _ in range(count):
        began = now()
        browser.get("/").read()
        found.append(now() - began)
    return found


def change(browser: Browser, count: int) -> list[int]:
    stream, found = browser.stream(), []
    for number in range(count):
        time.sleep(PAUSE_SECONDS)
        value = f'<nvpair id="bench-seen" name="bench-seen" value="{number}"/>'
        xml = (
            f'<crm_config><cluster_property_set id="cib-bootstrap-options">{value}</cluster_property_set></crm_config>'
        )
        began = now()
        done = call("cibadmin", "--modify", "--allow-create", "--xml-text", xml)
        if done.returncode:
            sys.exit(done.stderr)
        await_event(stream)  # it waits in the socket if it came before the command ended
        found.append(now() - began)
    return found


def main() -> None:
    address, what, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
    tokens = sys.stdin.readline().split()
    if what == "streams":
        streams = [Browser(address, tokens[number % len(tokens)]).stream() for number in range(count)]
        print(json.dumps(len(streams)), flush=True)
        sys.stdin.read()
    else:
        print(json.dumps({"pages": pages, "change": change}[what](Browser(address, tokens[0]), count)))


if __name__ == "__main__":
    main()
