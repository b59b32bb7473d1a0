"""Tests of the shell's levels ra, cluster, history, options, site and corosync, on a CIB file."""

from __future__ import annotations

import bz2
import os
from pathlib import Path

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.shell.levels import site
from quorate.tools.shell.session import Session

STATUS = """<status><node_state id="1" uname="node1" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1">
<lrm_resources><lrm_resource id="r1" type="Dummy" class="ocf" provider="test"><lrm_rsc_op id="r1_last_0" operation_key="r1_start_0"
 operation="start" transition-key="1:1:0:u" transition-magic="0:0;1:1:0:u" call-id="5" rc-code="0" op-status="0" interval="0"
 last-rc-change="1800000010"/><lrm_rsc_op id="r1_monitor_5000" operation_key="r1_monitor_5000" operation="monitor"
 transition-key="1:1:0:u" transition-magic="0:7;1:1:0:u" call-id="6" rc-code="7" op-status="0" interval="5000" exit-reason="it is gone"
 last-rc-change="1800000020"/></lrm_resource></lrm_resources></lrm></node_state></status>"""
CIB = f"""<cib crm_feature_set="3.20.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes><resources>
<primitive id="r1" class="ocf" provider="test" type="Good"/></resources><constraints/></configuration>{STATUS}</cib>"""
AGENT = """#!/bin/sh
case $1 in
meta-data) cat <<END
<resource-agent name="Good"><version>1.1</version><longdesc>First words.

Second.</longdesc><shortdesc>A good one</shortdesc><parameters>
<parameter name="size" required="1"><shortdesc>How large</shortdesc><content type="integer"/></parameter>
<parameter name="mode"><shortdesc>How</shortdesc><content type="string" default="slow"/></parameter></parameters>
<actions><action name="start" timeout="20s"/><action name="monitor" timeout="10s" interval="5s" depth="10"/>
<action name="validate-all" timeout="5s"/></actions></resource-agent>
END
;;
validate-all) [ "$OCF_RESKEY_size" = 1 ] && exit 0; echo "ocf-exit-reason:size must be 1" >&2; exit 6 ;;
esac
"""


class Place:
    def __init__(self, path: Path) -> None:
        self.path = path
        (path / "cib.xml").write_text(CIB)
        agent = path / "ocf/resource.d/test/Good"
        agent.parent.mkdir(parents=True)
        agent.write_text(AGENT)
        agent.chmod(0o755)
        (path / "state/pengine").mkdir(parents=True)
        (path / "quorate.toml").write_text(f'state_dir = "{path}/state"\n')

    def crm(self, *words: str, stdin: bytes = b"") -> tuple[int, str, str]:
        environ = {
            "CIB_file": str(self.path / "cib.xml"),
            "OCF_ROOT": str(self.path / "ocf"),
            "TZ": "UTC",
            "QUORATE_CONFIG": str(self.path / "quorate.toml"),
            "PATH": os.environ["PATH"],
        }
        call, out, err = capturing_invocation("crm", *words, environ=environ, stdin=stdin, cwd=str(self.path))
        return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


@pytest.fixture
def place(tmp_path: Path) -> Place:
    return Place(tmp_path)


def test_agents_are_listed_and_described(place: Place) -> None:
    assert "ocf / test" in place.crm("ra", "classes")[1]
    assert place.crm("ra", "list", "ocf", "test") == (0, "Good\n", "")
    assert place.crm("ra", "providers", "Good") == (0, "test\n", "")
    code, page, _ = place.crm("ra", "info", "ocf:test:Good")
    assert code == 0
    assert page.startswith("A good one (ocf:test:Good)\n\nFirst words.\n\nSecond.\n")
    assert "size* (integer): How large" in page
    assert "mode (string, [slow]): How" in page
    assert "monitor       timeout=10s interval=5s OCF_CHECK_LEVEL=10" in page
    assert place.crm("ra", "meta", "ocf:test:Good")[1].startswith("<resource-agent")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("list", "upstart"), "upstart is not supported here"),
        (("list", "ocg"), "did you mean ocf?"),
        (("list", "ocf", "tets"), "did you mean test?"),
        (("info", "ocf:test:Goood"), "did you mean Good?"),
        (("providers", "Goo"), "did you mean Good?"),
        (("validate", "ocf:test:Good", "sice=1"), "did you mean size?"),
        (("validate", "ocf:test:Good"), "needs size"),
        (("validate", "ocf:test:Good", "size=2"), "size must be 1"),
    ],
)
def test_an_unknown_agent_or_parameter_is_named(place: Place, words: tuple[str, ...], said: str) -> None:
    code, out, err = place.crm("ra", *words)
    assert (code, out) == (1, "")
    assert said in err


def test_parameters_are_validated_by_the_agent(place: Place) -> None:
    assert place.crm("ra", "validate", "ocf:test:Good", "size=1")[0] == 0


def test_the_time_line_is_in_order_and_marks_failures(place: Place) -> None:
    code, out, _ = place.crm("history", "timeline", "r1")
    assert code == 0
    assert out.splitlines() == [
        "2027-01-15 08:00:10  node1        start of r1: ok",
        "2027-01-15 08:00:20  node1        monitor of r1 every 5000 ms: not running (it is gone)  UNEXPECTED",
    ]
    assert "did you mean r1?" in place.crm("history", "timeline", "r11")[2]


def test_transitions_that_were_kept_are_listed_shown_and_compared(place: Place) -> None:
    assert "the DC has them" in place.crm("history", "transitions")[1]
    for number, text in enumerate((CIB, CIB.replace('id="2" uname="node2"', 'id="2" uname="other"'))):
        path = place.path / f"state/pengine/pe-input-{number}.bz2"
        path.write_bytes(bz2.compress(text.encode()))
        os.utime(path, (1_800_000_000 + number, 1_800_000_000 + number))
    assert [line.split()[0] for line in place.crm("history", "transitions")[1].splitlines()] == ["0", "1"]
    assert [line.split()[0] for line in place.crm("history", "transitions", "1")[1].splitlines()] == ["1"]
    assert place.crm("history", "transitions", "0")[:2] == (0, "")
    assert "other" in place.crm("history", "diff", "0", "1")[1]
    assert "r1" in place.crm("history", "transition", "0")[1]
    assert "has no transition 7" in place.crm("history", "transition", "7")[2]


def test_options_last_as_long_as_the_shell(place: Place) -> None:
    code, out, err = place.crm(stdin=b"options set wait yes\noptions show wait\n")
    assert code == 0, err
    assert "wait     yes" in out
    assert "did you mean wait?" in place.crm("options", "set", "wiat", "yes")[2]
    assert place.crm("options", "set", "wait", "maybe")[0] == 1


def test_the_cluster_level_needs_one_that_runs_and_says_who_does_what_it_does_not(place: Place) -> None:
    for words in (("status",), ("health",), ("stop",)):
        code, _, err = place.crm("cluster", *words)
        assert code == 1 and "running cluster" in err
    assert "quorate init" in place.crm("cluster", "init")[2]
    assert "run `crm cluster start`" in place.crm("cluster", "start", "node2")[2]
    code, _, err = place.crm("cluster", "start", "--all")
    assert code == 1 and "nothing was started" in err and "`crm cluster start` on each node" in err


def test_site_grants_and_shows_tickets(place: Place) -> None:
    assert place.crm("site", "ticket", "grant", "t1")[0] == 0
    assert "t1" in place.crm("site", "ticket", "show", "t1")[1]
    assert "did you mean grant?" in place.crm("site", "ticket", "gramt", "t1")[2]


def test_an_empty_answer_grants_no_ticket(place: Place) -> None:
    call = capturing_invocation("crm", environ={"CIB_file": str(place.path / "cib.xml")})[0]
    session = Session(call, execute=pacemaker_commands.execute)
    session.ask = lambda _: ""
    assert site._ticket(session, ["grant", "t1"]) and "ticket" not in (place.path / "cib.xml").read_text()


def test_a_quiet_status_has_no_times(place: Place) -> None:
    assert "Last updated" in place.crm("status")[1]
    code, out, _ = place.crm("status", "quiet")
    assert code == 0 and "node1" in out and "Last updated" not in out
