"""A query about one resource gets the same answer from the narrowed CIB as from the whole."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.tools.pacemaker_commands import resource_request
from tests.build import primitive

from .nearby_helpers import places


def state(number: int, running: dict[str, str]) -> str:
    entries = "".join(
        f'<lrm_resource id="{name}" type="{agent}" class="ocf" provider="pacemaker"><lrm_rsc_op id="{name}_last_0" '
        f'operation_key="{name}_start_0" operation="start" transition-key="1:1:0:u" transition-magic="0:0;1:1:0:u" '
        f'call-id="5" rc-code="0" op-status="0" interval="0"/></lrm_resource>'
        for name, agent in running.items()
    )
    return (
        f'<node_state id="{number}" uname="node{number}" in_ccm="true" crmd="online" join="member" expected="member">'
        f'<lrm id="{number}"><lrm_resources>{entries}</lrm_resources></lrm></node_state>'
    )


CIB = (
    '<cib validate-with="pacemaker-3.9" have-quorum="1" dc-uuid="1"><configuration><crm_config/>'
    '<nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes><resources>'
    + primitive("single")
    + f'<group id="group">{primitive("first")}{primitive("second")}</group>'
    + f'<clone id="clone">{primitive("member")}</clone>'
    + primitive("far", agent="ocf:pacemaker:remote")
    + primitive("borrows", '<meta_attributes id-ref="shared"/>')
    + primitive("lends", '<meta_attributes id="shared"><nvpair id="s" name="priority" value="7"/></meta_attributes>')
    + "</resources><constraints/></configuration><status>"
    + state(1, {"single": "Dummy", "first": "Dummy", "member": "Dummy", "far": "remote"})
    + state(2, {"member": "Dummy", "second": "Dummy"})
    + '<node_state id="far" uname="far" remote_node="true"><lrm id="far"><lrm_resources/></lrm></node_state>'
    + "</status></cib>"
)


@pytest.mark.parametrize(
    "name", ["single", "group", "first", "second", "clone", "member", "member:0", "far", "borrows"]
)
def test_a_narrowed_cib_gives_the_same_locations(name: str) -> None:
    locations = places(CIB.encode(), name, narrowed=True)
    assert locations == places(CIB.encode(), name, narrowed=False)
    assert bool(locations) == (name != "borrows")


def test_the_others_are_left_out() -> None:
    root = etree.fromstring(CIB)
    assert resource_request.narrow_cib(root, "single")
    assert [str(top.get("id")) for top in root.iterfind("configuration/resources/*")] == ["single", "far"]
    assert {str(entry.get("id")) for entry in root.iter("lrm_resource")} == {"single", "far"}


@pytest.mark.parametrize("name", ["nosuch", "borrows"])
def test_the_cib_is_not_narrowed_if_other_resources_may_matter(name: str) -> None:
    root = etree.fromstring(CIB)
    assert not resource_request.narrow_cib(root, name)
    assert etree.tostring(root) == etree.tostring(etree.fromstring(CIB))
