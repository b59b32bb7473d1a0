"""`vcenter.py SOCKET ADDRESS GUEST...` serves the part of vCenter's REST API that fence_vmware_rest uses."""

import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

from tests.machines.serial_switch import ask

POWER_STATES = {"on": "POWERED_ON", "off": "POWERED_OFF", "suspended": "SUSPENDED"}
ACTIONS = {"start": "on", "stop": "off"}


def main(power_socket: str, address: str, *guests: str) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            names = parse_qs(urlsplit(self.path).query).get("filter.names", guests)
            states = {name: POWER_STATES.get(ask(power_socket, f"status {name}")) for name in names}
            self.reply([{"vm": name, "name": name, "power_state": state} for name, state in states.items() if state])

        def do_POST(self) -> None:
            *_, guest, subject, verb = self.path.split("/")
            self.reply(ask(power_socket, f"{ACTIONS[verb]} {guest}") if subject == "power" else "session")

        def do_DELETE(self) -> None:
            self.reply(None)

        def reply(self, value: object) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"value": value}).encode())

    ThreadingHTTPServer((address, 80), Handler).serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
