"""Tests of the rolling update plan, and of the command's response to bad input."""

from __future__ import annotations

import json
import re

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from quorate.analysis.proof.inputs import ProofInputs
from quorate.analysis.update import text
from quorate.analysis.update.plan import make_plan
from quorate.analysis.update.predicted import predict_update
from quorate.cli.update import update
from quorate.diagnosis.doctor.departure import objection_to_leaving
from quorate.model.cib import Cib
from quorate.model.cib.status import set_attribute
from quorate.model.messages.protocol import NodeInfo, StatusReply
from quorate.model.settings import Settings
from quorate.model.settings.parts import StoreTable
from quorate.model.store.won import WonKeysReport
from quorate.model.update import NodeUpdateTurn, PackageSurvey, UpdateOptions, UpdateRun
from quorate.model.words import in_words
from tests import build
from tests.messages import has_message

NOW = 1_700_000_000
NAMES = ("n1", "n2", "n3")
SETTINGS = Settings.parse_bytes(
    b'cluster = "c"\nnode = "n1"\n'
    + b"".join(b'[[nodes]]\nname = "n%d"\nid = %d\n' % (i, i) for i in (1, 2, 3))
    + b'[[links]]\nname = "a"\nkind = "udp"\naddresses = { n1 = "127.0.0.1", n2 = "127.0.0.2", n3 = "127.0.0.3" }\n',
    "quorate.toml",
)
FACTS = tuple(
    NodeInfo(id=i, name=name, in_view=True, has_manager=True, synced=True, boot_id="b", feature_set="", votes=1)
    for i, name in enumerate(NAMES, 1)
)
STATUS = StatusReply(serial=1, node="n1", dc="n2", quorate=True, votes=3, expected_votes=3, nodes=FACTS)


def service(id: str, agent: str = "Dummy") -> str:
    return build.primitive(id, agent=f"ocf:heartbeat:{agent}")


def cluster(
    resources: str, running: dict[str, dict[str, str]], constraints: str = "", scores: tuple[str, ...] = ()
) -> Cib:
    """Build a CIB.

    `running` has each resource's last operation by node, and `scores` the nodes on which `db` may be promoted.
    """
    states = ""
    for i, name in enumerate(NAMES, 1):
        history = "".join(
            f'<lrm_resource id="{id}" class="ocf" provider="heartbeat" type="{"apache" if id == "web" else "Dummy"}">'
            f'<lrm_rsc_op id="{id}_last_0" operation="{operation}" call-id="1" rc-code="0" op-status="0" interval="0" '
            'transition-key="1:1:0:u"/></lrm_resource>'
            for id, operation in running.get(name, {}).items()
        )
        score = (
            f'<instance_attributes id="a{i}"><nvpair id="s{i}" name="master-db" value="10"/></instance_attributes>'
            * (name in scores)
        )
        states += (
            f'<node_state id="{i}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member">'
            f'<transient_attributes id="{i}">{score}</transient_attributes><lrm><lrm_resources>{history}</lrm_resources></lrm></node_state>'
        )
    nodes = "".join(f'<node id="{i}" uname="{name}"/>' for i, name in enumerate(NAMES, 1))
    header = build.VALIDATED | {"have-quorum": "1"}
    return build.cib(
        resources, constraints, options={"stonith-enabled": "false"}, nodes=nodes, status=states, header=header
    )


def ban(resource: str, *nodes: str) -> str:
    return "".join(
        f'<rsc_location id="{resource}-{node}" rsc="{resource}" node="{node}" score="-INFINITY"/>' for node in nodes
    )


def test_idle_nodes_come_first_and_try_one_service_of_each_kind() -> None:
    running = {"n1": dict.fromkeys(("one", "two", "web"), "start")}
    cib = cluster(service("one") + service("two") + service("web", "apache"), running, ban("web", "n3"))
    run = UpdateRun(
        id="r",
        requested_by="root",
        began_at=NOW,
        node_turns=tuple(NodeUpdateTurn(node=name) for name in NAMES),
        options=UpdateOptions(pause_after_nodes=1),
    )
    plan = make_plan(
        run, dict.fromkeys(NAMES, PackageSurvey(package_manager="apt", count=20)), STATUS, cib, SETTINGS, NOW
    )
    assert [(turn.node, turn.trial_services) for turn in plan.node_turns] == [
        ("n3", ("one",)),
        ("n2", ("web",)),
        ("n1", ()),
    ]
    lines = list(text.format_plan(plan, None, is_verbose=False))
    assert (
        not plan.objections
        and "   meanwhile ALL services stop if n1 or n2 fails" in lines
        and "cannot tolerate a failure" in lines[-1]
    )


def test_a_service_without_a_second_node() -> None:
    cib = cluster(service("one"), {"n1": {"one": "start"}}, ban("one", "n2", "n3"))
    assert has_message(
        in_words(objection_to_leaving(cib, STATUS, SETTINGS, "n1", NOW, ())),
        "update.only-place",
        services="one",
        node="n1",
    )
    assert not objection_to_leaving(cib, STATUS, SETTINGS, "n1", NOW, ("one",)) and not objection_to_leaving(
        cib, STATUS, SETTINGS, "n2", NOW, ()
    )


@pytest.mark.parametrize(("scores", "is_refused"), [(("n1",), True), (("n1", "n2"), False)])
def test_a_database_whose_replica_is_not_ready(scores: tuple[str, ...], is_refused: bool) -> None:
    meta = '<meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>'
    clone = f'<clone id="ms">{meta}{service("db")}</clone>'
    cib = cluster(clone, {"n1": {"db": "promote"}, "n2": {"db": "start"}, "n3": {"db": "start"}}, scores=scores)
    assert (
        has_message(
            in_words(objection_to_leaving(cib, STATUS, SETTINGS, "n1", NOW, ())), "update.no-successor", services="ms"
        )
    ) == is_refused


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (["--between", "2-5"], "such as 02:00-05:00"),
        (["--between", "02:00-02:05"], "too short"),
        (["--check", "check-web"], "absolute path"),
        (["--program", "/bin/x 'open"], "no closing quotation"),
        (["--reboot", "always", "resume"], "a run keeps those that it has"),
    ],
)
def test_bad_options_exit_with_2_and_say_why(words: list[str], sentence: str) -> None:
    result = CliRunner().invoke(update, words)
    assert result.exit_code == 2 and sentence in result.output


def test_the_simulator_runs_the_plan_from_the_current_placement() -> None:
    home = '<rsc_location id="home" rsc="one" node="n2" score="100"/>'
    cib = cluster(service("one"), {"n2": {"one": "start"}}, home)
    run = UpdateRun(
        id="r", requested_by="root", began_at=NOW, node_turns=tuple(NodeUpdateTurn(node=name) for name in NAMES)
    )
    plan = make_plan(
        run, dict.fromkeys(NAMES, PackageSurvey(package_manager="apt", count=1)), STATUS, cib, SETTINGS, NOW
    )
    prediction = predict_update(ProofInputs(settings=SETTINGS, cib=cib), plan, NOW)
    assert not prediction.problem
    assert [(move.node, move.origin_nodes, move.target_nodes) for move in prediction.moves] == [
        ("n1", ("n2",), ("n1",)),
        ("", ("n1",), ("n2",)),
    ]
    last = [line for line in text.format_plan(plan, prediction, is_verbose=False) if line.startswith("At the end")]
    assert re.fullmatch(
        r"At the end one moves from n1 to n2, away for about [\d.]+ s \(its time-outs allow 40 s\)", last[0]
    )
    notes = [line for line in text.format_plan(plan, prediction, is_verbose=False) if line.startswith("Note: ")]
    assert prediction.unknowns and notes == [f"Note: {in_words(unknown)}" for unknown in prediction.unknowns]


def test_the_plan_takes_the_primary_last_and_names_the_switchover() -> None:
    test = '<expression id="e" attribute="service-main-leader" operation="not_defined"/>'
    rule = f'<rsc_location id="l" rsc="one"><rule id="r" score="-INFINITY">{test}</rule></rsc_location>'
    cib = cluster(
        service("one") + service("two") + service("three"),
        {"n1": {"one": "start"}, "n3": {"two": "start", "three": "start"}},
        rule,
    )
    set_attribute(cib, "n1", "service-main-leader", "1")
    status = replace(STATUS, leader_keys_by_node=(("n1", WonKeysReport(won_keys=1)),))
    settings = replace(SETTINGS, store=StoreTable(nodes=("n1", "n2")))
    run = UpdateRun(
        id="r", requested_by="root", began_at=NOW, node_turns=tuple(NodeUpdateTurn(node=name) for name in NAMES)
    )
    plan = make_plan(
        run, dict.fromkeys(NAMES, PackageSurvey(package_manager="apt", count=1)), status, cib, settings, NOW
    )
    assert [turn.node for turn in plan.node_turns] == ["n2", "n3", "n1"] and not plan.objections
    lines = list(text.format_plan(plan, None, is_verbose=False))
    assert "patronictl switchover" in lines[lines.index("3. n1") + 1]
    values = json.loads(json.dumps(text.plan_to_json_values(plan, None, ())))
    assert [node["has_primary"] for node in values["nodes"]] == [False, False, True] and values["moves"] is None
