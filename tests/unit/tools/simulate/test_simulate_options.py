"""Tests of crm_simulate's options: injected events, output files, and text and XML output.

The wording follows crm_simulate 2.1.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from lxml import etree

from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute

STATE = 'in_ccm="true" crmd="online" join="member" expected="member"'
CIB = f"""<cib have-quorum="1" dc-uuid="1" validate-with="pacemaker-3.9" execution-date="1700000000"><configuration><crm_config>
<cluster_property_set id="o"><nvpair id="f" name="stonith-enabled" value="false"/>
<nvpair id="p" name="placement-strategy" value="utilization"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"><utilization id="u1"><nvpair id="u1m" name="memory" value="10"/></utilization>
<instance_attributes id="i1"><nvpair id="i1r" name="rack" value="a"/></instance_attributes></node>
<node id="2" uname="n2"/></nodes><resources>
<primitive id="a" class="ocf" provider="pacemaker" type="Dummy"><utilization id="ua"><nvpair id="uam" name="memory" value="4"/>
</utilization><operations><op id="am" name="monitor" interval="10s"/></operations></primitive>
<clone id="c"><meta_attributes id="cm"><nvpair id="cp" name="promotable" value="true"/></meta_attributes>
<primitive id="m" class="ocf" provider="pacemaker" type="Stateful"/></clone></resources>
<constraints><rsc_location id="l" rsc="a" node="n1" score="10"/><rsc_ticket id="t" rsc="a" ticket="T" loss-policy="stop"/>
</constraints></configuration>
<status><tickets><ticket_state id="T" granted="true"/></tickets>
<node_state id="1" uname="n1" {STATE}><transient_attributes id="1"><instance_attributes id="s1">
<nvpair id="s1m" name="master-m" value="10"/></instance_attributes></transient_attributes></node_state>
<node_state id="2" uname="n2" {STATE}/></status></cib>"""


def run(tmp_path: Path, *args: str, code: int = 0) -> str:
    file = tmp_path / "cib.xml"
    if not file.exists():
        file.write_text(CIB)
    call, out, err = capturing_invocation("crm_simulate", "-x", str(file), *args, cwd=str(tmp_path))
    assert execute(call) == code, err.getvalue()
    return out.getvalue() if not code else err.getvalue()


def part(text: str, title: str) -> list[str]:
    rows = text.split(f"{title}:\n")[1].split("\n\n")[0].splitlines()
    return [row.strip() for row in rows if row.startswith("  *")]


def test_events_are_listed_after_the_status_and_in_order(tmp_path: Path) -> None:
    text = run(tmp_path, "-R", "-i", "a_monitor_10000@n2=7", "-d", "n1", "-q", "1", "-w", "true", "-b", "T")
    assert text.index("Online: [ n1 n2 ]") < text.index("Performing Requested Modifications:")
    assert part(text, "Performing Requested Modifications") == [
        "* Setting quorum: 1",
        "* Setting watchdog: true",
        "* Taking node n1 offline",
        "* Making ticket T standby",
        "* Injecting a_monitor_10000@n2=7 into the configuration",
        "* Injecting attribute fail-count-a#monitor_10000=1 into /node_state '2'",
        "* Injecting attribute last-failure-a#monitor_10000=1700000000 into /node_state '2'",
    ]


def test_the_simulated_time_is_shown_again_after_changes(tmp_path: Path) -> None:
    notice = "Using the original execution date of"
    assert [run(tmp_path, "-R", *args).count(notice) for args in ((), ("-d", "n1"))] == [1, 2]


@pytest.mark.parametrize(
    ("args", "line"),
    [
        (("-r", "T"), ""),
        (("-g", "T"), "* Start a ( n1 )"),
        (("-b", "T"), ""),
        (("-e", "T"), "* Start a ( n1 )"),
        (("-f", "n1"), ""),
        (("-d", "n1"), ""),
    ],
)
def test_what_an_event_leads_to(tmp_path: Path, args: tuple[str, str], line: str) -> None:
    rows = [" ".join(row.split()) for row in part(run(tmp_path, "-R", *args), "Transition Summary")]
    started = [row for row in rows if row.startswith("* Start a ")]
    assert started == ([line] if line else [])


def test_a_new_node_joins_an_empty_cluster(tmp_path: Path) -> None:
    (tmp_path / "cib.xml").write_text(
        '<cib validate-with="none"><configuration><crm_config/><nodes/><resources/><constraints/>'
        "</configuration><status/></cib>"
    )
    text = run(tmp_path, "-S", "-u", "n9")
    before, after = text.split("Performing Requested Modifications:")
    assert before.startswith("Current cluster status:\n  * Full List of Resources:\n")
    assert "Revised Cluster Status:\n  * Node List:\n    * Online: [ n9 ]\n" in after


def test_a_failed_action_stops_what_waits_for_it_and_is_counted(tmp_path: Path) -> None:
    text = run(tmp_path, "-S", "-F", "a_start_0@n1=1", "-O", "out.xml")
    number = text.split("Pretending action ")[1].split()[0]
    assert f"Pretending action {number} failed with rc=1\n  * Injecting attribute fail-count-a#start_0=INFINITY" in text
    assert "monitor=10000 on n1" not in text
    root = etree.parse(str(tmp_path / "out.xml"))
    assert [pair.get("value") for pair in root.iter("nvpair") if pair.get("name") == "fail-count-a#start_0"] == [
        "INFINITY"
    ]
    assert {op.get("id") for op in root.iter("lrm_rsc_op") if op.get("rc-code") == "1"} == {
        "a_last_failure_0",
        "a_last_0",
    }


@pytest.mark.parametrize(
    "result, is_counted",
    [
        ("a_start_0@n1=7", False),
        ("a_monitor_0@n1=0", False),
        ("a_monitor_0@n1=8", True),
        ("a_monitor_10000@n1=7", True),
    ],
)
def test_an_injected_result_is_counted_as_in_pacemaker(tmp_path: Path, result: str, is_counted: bool) -> None:
    assert ("fail-count-a" in run(tmp_path, "-S", "-i", result)) == is_counted


def test_a_cancelled_monitor_has_a_result(tmp_path: Path) -> None:
    (tmp_path / "cib.xml").write_text(
        CIB.replace(
            f'<node_state id="2" uname="n2" {STATE}/>',
            f"""
<node_state id="2" uname="n2" {STATE}><lrm id="2"><lrm_resources><lrm_resource id="a" class="ocf" provider="pacemaker" type="Dummy">
<lrm_rsc_op id="a_last_0" operation_key="a_start_0" operation="start" interval="0" call-id="1" rc-code="0" op-status="0"
 transition-key="1:1:0:u" transition-magic="0:0;1:1:0:u"/>
<lrm_rsc_op id="a_monitor_9000" operation_key="a_monitor_9000" operation="monitor" interval="9000" call-id="2" rc-code="0"
 op-status="0" transition-key="2:1:0:u" transition-magic="0:0;2:1:0:u"/></lrm_resource></lrm_resources></lrm></node_state>""",
        ).replace('node="n1" score="10"', 'node="n2" score="10"')
    )
    assert "cancel=9000 on n2" in run(tmp_path, "-S", "-O", "out.xml")
    operation = etree.parse(tmp_path / "out.xml").find('.//lrm_rsc_op[@id="a_cancel_9000"]')
    assert operation is not None
    assert operation.get("rc-code") == "0"


def test_input_output_graph_and_dot_files_are_written(tmp_path: Path) -> None:
    run(tmp_path, "-S", "-Q", "-I", "in.xml", "-O", "out.xml", "-G", "graph.xml", "-D", "some.dot", "-d", "n2")
    assert etree.parse(str(tmp_path / "graph.xml")).getroot().tag == "transition_graph"
    assert '"a_start_0 n1" [ style=bold color="green" fontcolor="black"]' in (tmp_path / "some.dot").read_text()
    saved = etree.parse(str(tmp_path / "in.xml"))
    assert [state.get("crmd") for state in saved.iter("node_state")] == ["online", "offline"]
    assert any(op.get("operation") == "start" for op in etree.parse(str(tmp_path / "out.xml")).iter("lrm_rsc_op"))
    run(tmp_path, "-R", "-a", "-Q", "-D", "all.dot")
    assert "style=dashed" in (tmp_path / "all.dot").read_text()
    run(tmp_path, "-X", "-Q")
    assert part(run(tmp_path, "-R"), "Transition Summary") == []


def test_scores_are_shown_with_utilization_only_on_request(tmp_path: Path) -> None:
    text = run(tmp_path, "-sU")
    rows = part(text, "Assignment Scores and Utilization Information")
    assert rows[:2] == ["* Original: n1 capacity: memory=10", "* Original: n2 capacity:"]
    assert rows.index("* pcmk__primitive_assign: a allocation score on n1: 10") < rows.index(
        "* pcmk__assign_resource: a utilization on n1: memory=4"
    )
    assert rows[-2:] == ["* Remaining: n1 capacity: memory=6", "* Remaining: n2 capacity:"]
    assert "capacity" not in run(tmp_path, "-s")
    quiet = run(tmp_path, "-sQ").splitlines()
    assert quiet and all("score" in row for row in quiet)


def test_attributes_and_fail_counts(tmp_path: Path) -> None:
    text = run(tmp_path, "-A", "-c", "-i", "a_monitor_10000@n1=7")
    assert "  * Node Attributes:\n    * Node: n1:\n      * master-m" in text and "* Migration Summary:" in text


def test_xml_says_the_same(tmp_path: Path) -> None:
    root = etree.fromstring(run(tmp_path, "-S", "-sU", "--output-as=xml", "-d", "n2", "-g", "T").encode())
    assert [child.tag for child in root] == [
        "cluster_status",
        "modifications",
        "allocations_utilizations",
        "actions",
        "transition",
        "revised_cluster_status",
        "status",
    ]
    assert [dict(event.attrib) for event in root.find("modifications")] == [
        {"action": "Offline", "node": "n2"},
        {"action": "Granting", "ticket": "T"},
    ]
    assert {"action": "start", "resource": "a", "node": "n1"} in [
        dict(action.attrib) for action in root.find("actions")
    ]
    promoted = next(action for action in root.find("actions") if action.get("resource") == "m:0")
    assert dict(promoted.attrib) == {
        "action": "promote",
        "resource": "m:0",
        "role": "Stopped",
        "next-role": "Promoted",
        "source": "n1",
    }
    assert {"resource": "a", "op": "start", "node": "n1"} in [dict(event.attrib) for event in root.find("transition")]
    assert root.find("status").get("code") == "0"


def test_the_actions_are_shown_as_json(tmp_path: Path) -> None:
    values = json.loads(run(tmp_path, "-R", "--json"))
    assert any(action["key"] == "a_start_0" and action["node"] == "n1" for action in values["actions"])


def test_profile_times_the_files_of_a_directory(tmp_path: Path) -> None:
    run(tmp_path, "-Q")
    call, out, err = capturing_invocation("crm_simulate", "--profile", str(tmp_path), "-N", "2")
    assert (
        execute(call) == 0
        and out.getvalue().startswith("Timings:\n  * Testing ")
        and "cib.xml ... 0." in out.getvalue()
    )


@pytest.mark.parametrize(
    ("args", "code", "told"),
    [
        (("-R", "-t", "yesterday"), 64, "--set-datetime"),
        (("-R", "-i", "bogus"), 64, "RESOURCE_TASK_INTERVALMS@NODE=RC"),
        (("-R", "-i", "x_monitor_0@n1=7"), 105, "there is no resource 'x'"),
        (("-R", "-i", "a_monitor_0@x=7"), 105, "there is no node 'x'"),
        (("-R", "-d", "x"), 105, "there is no node 'x'"),
        (("-S", "-F", "bogus"), 64, "RESOURCE_TASK_INTERVALMS@NODE=RC"),
        (("--profile", "/", "-N", "x"), 64, "--repeat"),
    ],
)
def test_invalid_requests_are_reported(tmp_path: Path, args: tuple[str, ...], code: int, told: str) -> None:
    assert told in run(tmp_path, *args, code=code)


@pytest.mark.parametrize(
    ("task", "is_fatal", "count"),
    [("start", "true", "INFINITY"), ("start", "false", "1"), ("stop", "false", "INFINITY"), ("promote", "true", "1")],
)
def test_an_injected_failure_counts_as_in_a_cluster(tmp_path: Path, task: str, is_fatal: str, count: str) -> None:
    option = f'<nvpair id="fatal" name="start-failure-is-fatal" value="{is_fatal}"/>'
    (tmp_path / "cib.xml").write_text(CIB.replace("</cluster_property_set>", f"{option}</cluster_property_set>"))
    assert f"fail-count-m#{task}_0={count} " in run(tmp_path, "-S", "-i", f"m_{task}_0@n1=1")


def test_a_clone_without_instances_is_not_counted(tmp_path: Path) -> None:
    pairs = 'name="clone-max" value="0"/><nvpair id="ct" name="target-role" value="Stopped"'
    (tmp_path / "cib.xml").write_text(CIB.replace('name="promotable" value="true"', pairs))
    assert "DISABLED" not in run(tmp_path, "-R")
