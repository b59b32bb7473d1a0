"""Send a manager the commands of a long uptime, over one connection. This runs inside a node.

`mixed_commands.py FIRST COUNT NODE` runs COUNT rounds, numbered from FIRST. Each round uses new names, moves its
resource to NODE, and leaves the configuration as it found it.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator

from quorate.model.messages import protocol
from quorate.tools.client import Connection, new_request_id, run_dir

COMMANDS_PER_ROUND = 100
_RESOURCE_COMMANDS, _COMMANDS_PER_ATTRIBUTE = 12, 4
WAIT_MS = 120_000


def build_round(
    number: int, node: str, next_serial: Callable[[], int], agent: str, size: int = COMMANDS_PER_ROUND
) -> Iterator[protocol.Request]:
    """Yield `size` requests: the life of a resource with the XML attributes `agent`, node attributes, and queries."""
    name = f"r{number}"

    def change(kind: str, section: str, xml: str) -> protocol.Request:
        return protocol.CibChange(
            serial=next_serial(), request=new_request_id(), kind=kind, section=section, xml=xml.encode()
        )

    def wait() -> protocol.Request:
        return protocol.WaitIdle(serial=next_serial(), timeout_ms=WAIT_MS)

    monitor = f'<op id="{name}-monitor" name="monitor" interval="60s"/>'
    yield change(
        "create", "resources", f'<primitive id="{name}" {agent}><operations>{monitor}</operations></primitive>'
    )
    yield wait()
    yield change(
        "create", "constraints", f'<rsc_location id="{name}-move" rsc="{name}" node="{node}" score="INFINITY"/>'
    )
    yield wait()
    yield protocol.ClearHistory(serial=next_serial(), request=new_request_id(), resource=name, failures_only=False)
    yield wait()
    for index in range((size - _RESOURCE_COMMANDS) // _COMMANDS_PER_ATTRIBUTE):
        for value in ("1", None):
            yield protocol.AttributeSet(
                serial=next_serial(), request=new_request_id(), name=f"{name}-{index}", value=value
            )
        yield protocol.StatusQuery(serial=next_serial())
        yield protocol.CibQuery(serial=next_serial(), section="resources")
    yield change("delete", "resources", monitor)
    yield wait()
    yield change("delete", "constraints", f'<rsc_location id="{name}-move"/>')
    yield change("delete", "resources", f'<primitive id="{name}"/>')
    yield wait()
    yield protocol.StatusQuery(serial=next_serial())


def main() -> None:
    first, count, node = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3]
    with Connection(run_dir(os.environ), client="bench") as connection:
        for number in range(first, first + count):
            for request in build_round(
                number, node, connection.next_serial, 'class="ocf" provider="bench" type="Flag"'
            ):
                if isinstance(request, protocol.StatusQuery):
                    connection.ask(request, protocol.StatusReply)
                elif (reply := connection.ask(request, protocol.Reply, timeout=WAIT_MS / 1000)).rc:
                    sys.exit(f"{request} was refused: {reply}")


if __name__ == "__main__":
    main()
