"""`quorate explain` without a name gives the state of all resources, with problems first."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from click.testing import CliRunner
from lxml import etree

from quorate.cli import explain_resource
from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import primitives
from quorate.tools.explain import causes
from quorate.tools.explain.overview import format_overview
from tests.build import meta, primitive
from tests.unit.diagnosis.doctor.states import NOW, cluster, up
from tests.unit.diagnosis.doctor.verdict_helpers import MATRIX, ONE

from .explain_helpers import scenario
from .explain_way_out_helpers import failed, histories


def said(name: str) -> list[str]:
    state, more, _ = MATRIX[name]
    return format_overview(state.cib.root, NOW, state.reply(**more), False).splitlines()


@pytest.mark.parametrize(
    ("name", "lines"),
    [
        (
            "all is well",
            ["All is well: 1 service is running, 3 nodes are online", "", "web    runs on n1", "power  runs on n1"],
        ),
        (
            "the server of a group starts nowhere",
            [
                "web is down: server does not run on any node. Start failed on n1, n2 and n3: exit code 1. "
                "Fix the cause, then run `crm resource cleanup server`",
                "    quorate explain server",
                "",
                "web    has failed: start of server failed on n3: error (exit code 1)",
                "power  runs on n1",
            ],
        ),
        (
            "constraints keep it from every node",
            [
                "app is down. These constraints ban it from every available node: no-n1, no-n2 and no-n3",
                "    quorate explain app",
                "",
                "app    does not run: constraints keep app from every node that is available: no-n1, no-n2, no-n3",
                "power  runs on n1",
            ],
        ),
        (
            "a node is lost with its services",
            [
                "web has been down or unreachable for 1 min. "
                "n2 is lost, and fencing is failing. It is unknown whether web still runs there, so it is "
                "not started elsewhere. "
                "Fencing is failing (no answer). Query the device now: `stonith_admin --query "
                "power`. When the device works again, the "
                "cluster fences the node automatically. Only if the machine n2 itself is definitely off: stonith_admin --confirm n2",
                "n2 is lost. If one more node is lost, the cluster loses quorum and stops all services",
                "",
                "web    was on n2, which is lost",
                "power  runs on n1",
            ],
        ),
        (
            "nothing is configured",
            [
                "No services are configured yet. Configure a fence device first: without one, no service starts",
                "    quorate doctor",
                "",
                "No resource is configured.",
            ],
        ),
    ],
)
def test_what_matters_most_comes_first(name: str, lines: list[str]) -> None:
    output = said(name)
    assert [line for line in output if not line.startswith("`quorate explain NAME`")] == lines


def test_an_online_standby_node_is_the_cause_rather_than_an_offline_one() -> None:
    state = cluster(up("power"), standby=(2, 3), away={1: "down"}, **ONE)
    assert (
        "app    does not run: node n2 is in standby (standby)"
        in format_overview(state.cib.root, NOW, None, False).splitlines()
    )


def test_a_user_who_may_not_read_the_status_is_told_only_that() -> None:
    state = cluster(up("power"), **ONE)
    root = state.cib.root
    root.remove(next(root.iterchildren("status")))
    (line,) = format_overview(root, NOW, state.reply(), False).splitlines()
    assert line.startswith("ACLs hide the state of the nodes")


@pytest.mark.parametrize("name", MATRIX)
def test_every_stopped_resource_has_a_cause(name: str) -> None:
    state, _, _ = MATRIX[name]
    done = schedule(state.cib.root, NOW)
    for rsc in done.cluster.resources:
        for view in (causes.explain_placement(done, part) for part in primitives(rsc)):
            assert view.node is not None or causes.main_cause(view) is not None, view.resource


def test_the_overview_of_a_file_says_where_each_resource_runs_and_why_not(tmp_path: Path) -> None:
    root = scenario(
        primitive("a") + primitive("b") + primitive("c") + primitive("d", meta("d", target_role="Stopped")),
        status={1: histories(1, a=("start", 0, 0), b=("stop", 1, 0)), 2: failed(2, "a", "c")},
    )
    file = tmp_path / "cib.xml"
    file.write_bytes(etree.tostring(root))
    result = CliRunner().invoke(explain_resource.explain, ["-x", str(file)])
    assert result.output.splitlines() == [
        "c  has failed: start of c failed on n2: error (exit code 1): it says why",
        "b  is blocked on n1: stop of b failed on n1: error (exit code 1): it says why",
        "a  runs on n1; it has failed on n2",
        "d  is stopped on purpose",
        "`quorate explain NAME` explains one resource, and what would move it.",
    ]
    values = json.loads(CliRunner().invoke(explain_resource.explain, ["--json", "-x", str(file)]).output)
    assert values["points"] == [] and [resource["resource"] for resource in values["resources"]] == ["c", "b", "a", "d"]
    assert values["resources"][2] == {
        "resource": "a",
        "state": "running",
        "serves": True,
        "nodes": ["n1"],
        "cause": "",
        "failed_on": ["n2"],
        "may_still_run_on": [],
    }
    assert CliRunner().invoke(explain_resource.explain, ["-N", "n1", "-x", str(file)]).exit_code == 2
