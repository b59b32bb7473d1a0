"""Builders for clusters with a remote node, shared by test_guests.py and other test files."""

from __future__ import annotations

from lxml import etree

from tests.build import history, live_cib, primitive
from tests.unit.core.scheduler.schedule_helpers import DUMMY

REMOTE = 'class="ocf" provider="pacemaker" type="remote"'
FENCER = '<primitive id="f" class="stonith" type="null"/>'
FENCING = {"fencing-enabled": "true"}


def remote_state(name: str, inner: str = "") -> str:
    return (
        f'<node_state id="{name}" uname="{name}" remote_node="true"><lrm id="{name}"><lrm_resources>{inner}'
        "</lrm_resources></lrm></node_state>"
    )


def with_remote(inner: str = "", *, running: bool = True, attributes: str = "") -> etree._Element:
    """Build a CIB with the remote node `r`, connected through n2. Its `node_state` precedes the cluster nodes'."""
    connection = f'<primitive id="r" {REMOTE}>{attributes}</primitive>'
    entries = history("r", ("start", 0, 0)).replace(DUMMY, REMOTE) if running else ""
    root = live_cib(connection + primitive("a") + FENCER, options=FENCING, nodes=2, status={2: entries})
    status = root.find("status")
    assert status is not None
    status.insert(0, etree.fromstring(remote_state("r", inner)))
    return root
