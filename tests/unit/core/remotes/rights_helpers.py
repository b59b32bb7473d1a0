"""Helpers for requests from a remote node, shared by test_rights.py and other test files."""

from __future__ import annotations

from typing import Any

import pytest

from quorate.core import events as ev
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.messages import protocol, remote
from tests.entries import make_result
from tests.unit.core.manager.requests_helpers import change
from tests.unit.core.manager.rig import ManagerRig

RESOURCES = b"""<resources>
<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>
<primitive id="vm" class="ocf" provider="heartbeat" type="VirtualDomain"><meta_attributes id="vm-m"><nvpair id="vm-r" name="remote-node" \
value="inside"/></meta_attributes></primitive>
<primitive id="power" class="stonith" type="fence_ipmilan"><instance_attributes id="p"><nvpair id="pw" name="password" value="s3cret"/>\
</instance_attributes></primitive>
<clone id="dbs"><primitive id="db" class="ocf" provider="heartbeat" type="pgsql"/></clone>
<primitive id="db-backup" class="ocf" provider="heartbeat" type="anything"/>
<primitive id="web" class="ocf" provider="heartbeat" type="nginx"/>
</resources>"""


def pair(id: str, name: str, value: str = "1") -> str:
    return f'<nvpair id="{id}-{name}" name="{name}" value="{value}"/>'


def on_node(node: str, name: str, more: str = "") -> bytes:
    """Build the XML of a permanent node attribute."""
    given = f'<instance_attributes id="nodes-{node}">{pair(f"nodes-{node}", name)}</instance_attributes>'
    return f'<nodes><node id="{node}" {more}>{given}</node></nodes>'.encode()


def result(resource: str, operation: str, executor: str, key: str = "k") -> entries.ActionResult:
    return make_result(
        key=key, node="far", executor=executor, resource=resource, agent="pgsql", operation=operation, call_id=9
    )


@pytest.fixture
def node() -> ManagerRig:
    rig = ManagerRig()
    rig.form()
    assert rig.ask(change(1, RESOURCES, section="resources")).rc == 0
    assert status.record_result(rig.manager.state.cib, result("db:0", "start", "n1", "1:1:0:u"))
    return rig


def ask(node: ManagerRig, request: protocol.Request, at: str = "far", user: str = "root") -> Any:
    """Send a request as root on the remote node, which may claim to be any user."""
    node.answers = []
    node.give(ev.Asked(client=remote.FIRST_CLIENT, uid=0, user=user, request=request, remote=at))
    return node.answers[-1]


def attribute(name: str, on: str, **more: Any) -> protocol.AttributeSet:
    return protocol.AttributeSet(serial=1, request=f"{name}-{on}", name=name, value="1", node=on, **more)
