"""A manager for console tests: the real core of node n1 behind a socket, with an ideal engine and ideal disks."""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from quorate.base.frames import frame
from quorate.console.manager import LiveCluster
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.cib import operation_digest, status
from quorate.model.messages import console_logins, protocol
from tests.entries import make_result
from tests.unit.core.manager.arbitration_inputs_helpers import WithArbiters
from tests.unit.core.manager.fates_helpers import Several

BEGAN = 1_700_000_000
NOBODY = 65_520  # the console is unprivileged and names the user that it acts for
OPTIONS = b"""<crm_config><cluster_property_set id="o"><nvpair id="e" name="enable-acl" value="true"/>
<nvpair id="s" name="stonith-enabled" value="false"/><nvpair id="u" name="run-without-defence" value="true"/>
</cluster_property_set></crm_config>"""
RESOURCES = b"""<resources><primitive id="web" class="ocf" provider="pacemaker" type="Dummy"><instance_attributes id="web-i">
<nvpair id="web-p" name="passwd" value="s3cret"/></instance_attributes></primitive>
<primitive id="db" class="ocf" provider="pacemaker" type="Dummy"/></resources>"""
ACLS = b"""<acls><acl_role id="all"><acl_permission id="a1" kind="read" xpath="/cib"/></acl_role>
<acl_role id="mover"><acl_permission id="m1" kind="write" xpath="//constraints"/>
<acl_permission id="m2" kind="read" xpath="/cib"/></acl_role>
<acl_role id="one"><acl_permission id="o1" kind="read" reference="web"/></acl_role>
<acl_target id="guest"><role id="all"/></acl_target><acl_target id="mover"><role id="mover"/></acl_target>
<acl_target id="webmaster"><role id="one"/></acl_target></acls>"""


class Standing:
    """Serves n1's manager to clients. `asked` records every request. After driving `nodes` directly, call `flush`."""

    def __init__(self, nodes: Several) -> None:
        self.nodes = nodes
        self.asked: list[protocol.Request] = []
        self._writers: dict[int, asyncio.StreamWriter] = {}
        self._told = 0

    async def client(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        number = len(self._writers) + 1
        self._writers[number] = writer
        try:
            while True:
                length = int.from_bytes(await reader.readexactly(4), "big")
                request = console_logins.decode(await reader.readexactly(length))
                if isinstance(request, console_logins.NodeQuery):
                    refusal = protocol.Reply(serial=request.serial, rc=1, message="This test has no peer RPC service")
                    writer.write(frame(protocol.encode(refusal)))
                    continue
                self.asked.append(request)
                asked = ev.Asked(
                    client=number, uid=NOBODY, user=request.user or str(NOBODY), groups=request.groups, request=request
                )
                self.nodes.give("n1", asked)
                self.nodes.run()
                self.flush()
        except (asyncio.IncompleteReadError, ConnectionError):
            writer.close()

    def flush(self) -> None:
        """Send clients the replies that the manager has produced since the last call."""
        effects = self.nodes.effects["n1"]
        for effect in effects[self._told :]:
            if isinstance(effect, fx.AnswerClient) and effect.client in self._writers:
                self._writers[effect.client].write(frame(protocol.encode(effect.answer)))
        self._told = len(effects)

    def hang_up(self) -> None:
        for writer in self._writers.values():
            writer.close()

    def change(self, xml: bytes, section: str) -> None:
        request = protocol.CibChange(
            serial=1,
            request=f"{section}-{self._told}-{zlib.crc32(xml)}",
            kind="modify",
            section=section,
            xml=xml,
            allow_create=True,
            forced=True,
        )
        reply = self.nodes.ask("n1", request, client=99)
        assert reply.rc == 0, reply.message

    def ran(
        self,
        resource: str,
        node: str,
        operation: str = "start",
        rc: int = 0,
        at: int = BEGAN,
        reason: str = "",
        interval_ms: int = 0,
    ) -> None:
        """Record the result of an operation in every node's CIB."""
        result = make_result(
            node=node,
            resource=resource,
            provider="pacemaker",
            operation=operation,
            interval_ms=interval_ms,
            rc=rc,
            call_id=at % 1000 + 1,
            reason=reason,
            started_at=at,
            changed_at=at,
            execution_ms=700,
            digest=operation_digest({"passwd": "s3cret"} if resource == "web" else {}),
        )
        for each in self.nodes.managers.values():
            assert status.record_result(each.state.cib, result)
            each.state.cib.root.set("num_updates", str(int(each.state.cib.root.get("num_updates", "0")) + 1))
        self.nodes.give("n1", ev.TimerFired(name="request-deadline"))


def cluster(count: int = 2, *arbiters: Any) -> Standing:
    """Return a cluster of `count` nodes with two resources that run on n1."""
    nodes = WithArbiters(*arbiters, count=count, incidents=b"")
    nodes.views(tuple(range(1, count + 1)))
    standing = Standing(nodes)
    for section, xml in (("crm_config", OPTIONS), ("resources", RESOURCES), ("acls", ACLS)):
        standing.change(xml, section)
    for resource in ("web", "db"):
        standing.ran(resource, "n1")
    return standing


@asynccontextmanager
async def live(standing: Standing, directory: Path, **more: Any) -> AsyncIterator[LiveCluster]:
    path = directory / "manager.sock"
    server = await asyncio.start_unix_server(standing.client, str(path))
    live_cluster = LiveCluster(path, **more)
    try:
        yield live_cluster
    finally:
        await live_cluster.close()
        server.close()
        standing.hang_up()
