"""Tests of Pacemaker 3's crm_resource: element attributes, clone instances, colocation loops, health and digests."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

CIB = """<cib crm_feature_set="3.20.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o-h" name="node-health-strategy" value="migrate-on-red"/></cluster_property_set>
</crm_config><nodes><node id="1" uname="n1"/><node id="2" uname="n2"><instance_attributes id="ia">
<nvpair id="ia-h" name="#health-disk" value="red"/></instance_attributes></node></nodes><resources>
<primitive id="a" class="ocf" provider="pacemaker" type="Dummy"/><primitive id="b" class="ocf" provider="pacemaker" type="Dummy"/>
<primitive id="sturdy" class="ocf" provider="pacemaker" type="Dummy"><meta_attributes id="sm">
<nvpair id="sm-u" name="allow-unhealthy-nodes" value="true"/></meta_attributes></primitive>
<clone id="many"><primitive id="c" class="ocf" provider="pacemaker" type="Dummy"/></clone></resources><constraints>
<rsc_colocation id="ab" rsc="a" with-rsc="b" score="5"/><rsc_colocation id="ba" rsc="b" with-rsc="a" score="5"/>
</constraints></configuration><status>
<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/>
<node_state id="2" uname="n2" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    path = tmp_path / "cib.xml"
    path.write_text(CIB)
    return path


def run(path: Path, *args: str) -> tuple[int, str, str]:
    call, out, err = capturing_invocation(
        "crm_resource", *args, environ={"CIB_file": str(path), "TZ": "UTC"}, cwd=str(path.parent)
    )
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


def test_attributes_of_the_element_itself(path: Path) -> None:
    element = ("-r", "a", "--element")
    assert run(path, *element, "-p", "description", "-v", "the <first>")[:2] == (
        0,
        "Set attribute: name=description value=the <first>\n",
    )
    assert run(path, *element, "-g", "description")[1] == "the <first>\n"
    assert run(path, *element, "-d", "description")[:2] == (0, "Deleted attribute: description\n")
    assert run(path, *element, "-d", "description")[:2] == (0, "")
    assert "not found" in run(path, *element, "-g", "description")[2]
    assert run(path, *element, "-p", "nonsense", "-v", "1")[0] == 78  # the schema has no such attribute
    assert run(path, *element, "-p", "id", "-v", "z")[0] == 64
    assert [child.get("id") for child in etree.parse(path).iterfind(".//resources/*")] == ["a", "b", "sturdy", "many"]


def test_the_document_says_what_was_set_and_where(path: Path) -> None:
    root = etree.fromstring(run(path, "-r", "a", "--meta", "-p", "target-role", "-v", "Stopped", "--output-as=xml")[1])
    pair = root.find("resource-settings/primitive[@id='a']/meta_attributes[@id='a-meta_attributes']/nvpair")
    assert pair is not None and (pair.get("name"), pair.get("value")) == ("target-role", "Stopped")


@pytest.mark.parametrize("action", [("--move", "--node", "n1"), ("--ban", "--node", "n1"), ("--restart",)])
def test_a_single_instance_cannot_be_moved_or_restarted(path: Path, action: tuple[str, ...]) -> None:
    before = path.read_text()
    code, _, err = run(path, "-r", "c:0", *action)
    assert code == 2 and "give the whole clone, many" in err
    assert path.read_text() == before


def test_a_loop_of_colocations_is_shown_where_it_closes(path: Path) -> None:
    assert run(path, "--stack", "-r", "a")[1].splitlines() == [
        "Resources colocated with a:",
        "  * b (score=5, id=ba)",
        "    * Resources colocated with b:",
        "      * a (id=ab - loop)",
        "Resources a is colocated with:",
        "  * b (score=5, id=ab)",
        "    * Resources b is colocated with:",
        "      * a (id=ba - loop)",
    ]
    assert "loop" not in run(path, "--constraints", "-r", "a")[1]


def test_why_names_the_health_of_a_node(path: Path) -> None:
    expected = "node-health-strategy=migrate-on-red keeps 'a' off n2"
    assert expected in run(path, "--why", "-r", "a", "-N", "n2")[1]
    assert "health" not in run(path, "--why", "-r", "a", "-N", "n1")[1]
    assert "health" not in run(path, "--why", "-r", "a")[1]
    assert "health" not in run(path, "--why", "-r", "sturdy", "-N", "n2")[1]


def test_the_timeout_counts_in_the_digest_of_a_recurring_operation(path: Path) -> None:
    def digest(*given: str) -> str:
        return run(path, "--digests", "-r", "a", "-N", "n1", *given)[1].splitlines()[0]

    assert digest("CRM_meta_timeout=20000") == digest()
    assert digest("CRM_meta_timeout=20000", "CRM_meta_interval=10000") != digest()


def test_an_agent_on_the_command_line_is_for_running_it(path: Path) -> None:
    agent = ("--class", "ocf", "--provider", "pacemaker", "--agent", "Dummy")
    assert run(path, "-r", "a", *agent)[0] == 64
    assert run(path, *agent, "--list")[0] == 64
