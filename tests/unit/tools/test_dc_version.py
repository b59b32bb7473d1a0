"""The status does not give the DC the release of the node that answers."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.model.cib import Cib
from quorate.tools.monitor.status import build_status
from quorate.tools.monitor.summary import _dc_version
from tests.unit.console.readings_helpers import AT, node, reply


@pytest.mark.parametrize(("dc", "version"), [("n1", "quorate-0.3.0"), ("n2", "quorate-older")])
def test_a_dc_with_another_release_is_marked(dc: str, version: str) -> None:
    status = reply(node(1), node(2), dc=dc, version="0.3.0+g1")
    status = replace(status, nodes=(status.nodes[0], replace(status.nodes[1], relative_release="older")))
    assert _dc_version(build_status(Cib.parse(status.cib or b"").root, AT, reply=status)) == version
