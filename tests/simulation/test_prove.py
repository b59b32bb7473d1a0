"""Test that `quorate prove` finds configuration mistakes, each with a simulated remedy, and passes correct clusters."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from quorate.analysis.incidents.facts import Fact, FactKind
from quorate.analysis.proof.election import ELECTION_MS
from quorate.analysis.proof.inputs import ProofInputs
from quorate.analysis.proof.proof import NO_FAULT_KEY, Proof, prove
from quorate.analysis.proof.remedies import find_remedies
from quorate.analysis.proof.runs import CaseRun
from quorate.analysis.proof.text import changed_verdicts, format_proof
from quorate.analysis.proof.times import longest_durations
from quorate.analysis.proof.verdicts import FaultOutcome, build_verdict, worst_store_effects
from quorate.cli.prove import format_json
from quorate.model.ids import SECOND
from quorate.model.sentences import say
from quorate.model.settings import UdpLink

from .hash_seeds import outputs
from .proved import cib, clone, device, devices, failed, given, pairs, service, settings, took

WEB = service("web")
LOCK = '[[arbiters]]\nname = "office"\nkind = "lock"\n[arbiters.options]\nurl = "https://10.0.0.9:7410"\ntoken_file = "/t"\n'
GATE = '[[arbiters]]\nname = "gate"\nkind = "reference"\n[arbiters.options]\naddresses = "10.0.0.254"\n'
STANDBY = pairs("db2", "instance_attributes", standby="on")
LEVELS = '<fencing-topology><fencing-level id="l" target="db1" index="1" devices="{}"/></fencing-topology>'
PING = (
    '<primitive id="ping" class="ocf" provider="pacemaker" type="ping"><operations><op id="p" name="monitor" interval="10s"/></operations>'
    f"{pairs('ping', 'instance_attributes', host_list='10.0.0.254')}</primitive>"
)
REACHABLE = (
    '<rsc_location id="gateway" rsc="web"><rule id="r" score="-INFINITY">'
    '<expression id="e" attribute="pingd" operation="lt" value="1"/></rule></rsc_location>'
)


def location(resource: str, node: str, score: str = "-INFINITY") -> str:
    return f'<rsc_location id="{resource}-{node}" rsc="{resource}" node="{node}" score="{score}"/>'


ONE_SWITCH = msgspec.structs.replace(
    settings(3),
    links=tuple(
        UdpLink(
            name=f"net{net}",
            port=5405 + net,
            number=net,
            addresses={f"db{i}": f"10.0.0.{i + 10 * net}" for i in (1, 2, 3)},
        )
        for net in (0, 1)
    ),
)


def played(inputs: ProofInputs, *texts: str) -> Proof:
    return prove(inputs.settings, inputs.cib, is_selected=lambda fault: fault.text in texts)


MISTAKES = {
    "two nodes that shoot each other, and no delay": (
        given(cib(devices(), WEB, priority_fencing_delay="0")),
        "every heartbeat link fails",
        FaultOutcome.ALL_DOWN,
        ("crm configure property priority-fencing-delay=10s",),
    ),
    "a fence device that its own target alone may run": (
        given(cib(devices(), WEB, constraints=location("fence-db1", "db2"))),
        "db1 loses power",
        FaultOutcome.STAYS_DOWN,
        ("crm configure delete fence-db1-db2",),
    ),
    "a stop that needs longer than it may": (
        given(cib(devices(), service("web", stop="20s"), status=took("db1", "web", stop=40_000))),
        "db1 is put into standby",
        FaultOutcome.OUTAGE,
        ("crm configure set web.stop.timeout 60s",),
    ),
    "arbiters behind the switch of the only link": (
        given(cib(devices(), WEB), settings(two_node=False, links=1, more=LOCK + GATE)),
        "net0 (with office gate) fails",
        FaultOutcome.ALL_DOWN,
        ("put office (10.0.0.9) and gate (10.0.0.254) behind another switch, in a network without heartbeats",),
    ),
    "a host list without a node": (
        given(cib(device("power", "fence_apc", pcmk_host_list="db1"), WEB)),
        "db2 loses power",
        FaultOutcome.STAYS_DOWN,
        ("crm resource param power set pcmk_host_list 'db1 db2'",),
    ),
    "a controller of one machine that is used for all": (
        given(cib(device("fence-db1", ip="10.9.0.1"), device("fence-db2", ip="10.9.0.2"), WEB)),
        "db2 loses power",
        FaultOutcome.ALL_DOWN,
        ("crm resource param fence-db1 set pcmk_host_list db1", "crm resource param fence-db2 set pcmk_host_list db2"),
    ),
    "a location that forbids the only other node": (
        given(cib(devices(), WEB, constraints=location("web", "db2"))),
        "db1 loses power",
        FaultOutcome.STAYS_DOWN,
        ("crm configure delete web-db2  # ask first why it was set",),
    ),
    "one failure is too many, and one node is left": (
        given(cib(devices(), service("web", migration_threshold="1"))),
        "db2 loses power, then web dies",
        FaultOutcome.STAYS_DOWN,
        ("crm resource meta web set failure-timeout 60s",),
    ),
    "services that must be apart, and one node": (
        given(
            cib(
                devices(),
                WEB,
                service("app"),
                constraints='<rsc_colocation id="no" rsc="app" with-rsc="web" score="-INFINITY"/>',
            )
        ),
        "db1 loses power",
        FaultOutcome.STAYS_DOWN,
        ("crm configure delete no", "crm configure colocation no -1000: app web"),
    ),
    "an asymmetric cluster in which one node is allowed": (
        given(cib(devices(), WEB, constraints=location("web", "db1", "100"), symmetric_cluster="false")),
        "db1 loses power",
        FaultOutcome.STAYS_DOWN,
        ("crm configure location web-on-db2 web 0: db2",),
    ),
    "no monitor": (
        given(cib(devices(), service("web", monitor=""))),
        "web dies",
        FaultOutcome.STAYS_DOWN,
        ("crm configure monitor web 10s:30s",),
    ),
    "a service that does not wait for fencing": (
        given(cib(devices(), service("web", requires="nothing"))),
        "db1 hangs",
        FaultOutcome.UNSAFE,
        ("crm resource meta web delete requires",),
    ),
    "a ticket that nobody has granted": (
        given(cib(devices(), WEB, constraints='<rsc_ticket id="t" rsc="web" ticket="site"/>')),
        NO_FAULT_KEY,
        FaultOutcome.STAYS_DOWN,
        ("crm site ticket grant site  # only if no other site has it",),
    ),
    "a policy by which both sides go on": (
        given(cib(devices(3), WEB, count=3, no_quorum_policy="ignore"), settings(3)),
        "db1 and db3 cannot reach each other",
        FaultOutcome.OUTAGE,  # The nodes fence each other in turn, so one of them is always on.
        ("crm configure property no-quorum-policy=stop",),
    ),
    "a clone that waits for all instances of another one": (
        given(
            cib(
                devices(),
                clone("disks", service("disk")),
                clone("apps", service("app")),
                constraints='<rsc_order id="o" first="disks" then="apps"/>',
            )
        ),
        "disk dies",
        FaultOutcome.OUTAGE,
        ("crm resource meta apps set interleave true",),
    ),
    "too little room on the node that is left": (
        given(
            cib(
                devices(),
                *(service(name, more=pairs(name, "utilization", memory="3")) for name in ("web", "app")),
                nodes={name: pairs(name, "utilization", memory="4") for name in ("db1", "db2")},
                placement_strategy="balanced",
            )
        ),
        "db1 loses power",
        FaultOutcome.STAYS_DOWN,
        ("crm node utilization db2 set memory 6",),
    ),
    "a device that may not take as long as it needs": (
        given(cib(devices(), WEB, stonith_timeout="2s")),
        "db1 loses power",
        FaultOutcome.STAYS_DOWN,
        ("crm configure property stonith-timeout=60s",),
    ),
    "a fencing level with a device that is not there": (
        given(cib(device("power", "fence_apc", pcmk_host_list="db1 db2"), WEB, levels=LEVELS.format("other"))),
        "db1 hangs",
        FaultOutcome.AT_RISK,
        ("crm configure delete fencing_topology",),
    ),
    "a failure on the other node that nobody has cleaned up": (
        given(cib(devices(), WEB, status=failed("db2", "web"))),
        "db1 loses power",
        FaultOutcome.STAYS_DOWN,
        ("crm resource cleanup web  # first find out why it failed",),
    ),
    "no monitor of the promoted instance": (
        given(cib(devices(), clone("dbs", service("db"), promotable="true"))),
        "db dies",
        FaultOutcome.STAYS_DOWN,
        ("crm configure monitor db:Promoted 11s:30s",),
    ),
    "a failure that waits for a person": (
        given(cib(devices(), WEB.replace('name="monitor"', 'name="monitor" on-fail="block"'))),
        "web dies",
        FaultOutcome.STAYS_DOWN,
        ("crm configure set web.monitor.10s.on-fail restart",),
    ),
    "a failed service takes its node along": (
        given(cib(devices(), WEB.replace('name="monitor"', 'name="monitor" on-fail="fence"'))),
        "web dies",
        FaultOutcome.OUTAGE,
        ("crm configure set web.monitor.10s.on-fail restart",),
    ),
    "all services depend on one gateway": (
        given(cib(devices(), WEB, clone("pings", PING), constraints=REACHABLE)),
        "10.0.0.254 does not answer",
        FaultOutcome.STAYS_DOWN,
        ("crm configure delete gateway  # ask first why it was set",),
    ),
    "three nodes and one link": (
        given(cib(devices(3), WEB, count=3), settings(3, links=1)),
        "net0 fails",
        FaultOutcome.ALL_DOWN,
        ("quorate link add net1 db1=ADDRESS db2=ADDRESS db3=ADDRESS",),
    ),
    "two links over one switch": (
        given(cib(devices(3), WEB, count=3), ONE_SWITCH),
        "net0 and net1 fail",
        FaultOutcome.ALL_DOWN,
        ("put the link net1 on another switch, in a network of its own",),
    ),
    "each device is kept from the only other node": (
        given(cib(devices(), WEB, constraints=location("fence-db2", "db1"))),
        "db2 hangs",
        FaultOutcome.AT_RISK,
        ("crm configure delete fence-db2-db1",),
    ),
    "two nodes of which neither has quorum alone": (
        given(cib(devices(), WEB), settings(two_node=False)),
        "db1 loses power",
        FaultOutcome.ALL_DOWN,
        ("quorate set two_node=true",),
    ),
    "services that move home": (
        given(cib(devices(), service("web", resource_stickiness="0"), constraints=location("web", "db1", "50"))),
        "db1 hangs",
        FaultOutcome.OUTAGE,
        ("crm resource meta web set resource-stickiness 1000",),
    ),
    "a node that was left in standby": (
        given(cib(devices(), WEB, nodes={"db2": STANDBY})),
        "db1 loses power",
        FaultOutcome.STAYS_DOWN,
        ("crm node online db2",),
    ),
}


@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_is_found_with_its_remedy(name: str) -> None:
    inputs, text, expected_outcome, lines = MISTAKES[name]
    proof = played(inputs, text)
    verdict = proof.find_verdict(text)
    assert verdict is not None and not verdict.problem
    assert verdict.outcome is expected_outcome
    remedies = find_remedies(inputs, proof)
    assert remedies[verdict.id].lines == lines


TOGETHER = '<rsc_colocation id="together" rsc="web" with-rsc="data" score="INFINITY"/>'
SAFEGUARDS = {
    "two power supplies, and the device of one is spelled wrong": given(
        cib(
            *(device(name, "fence_apc", pcmk_host_list="db1 db2") for name in ("left", "right")),
            WEB,
            levels=LEVELS.format("left,rihgt"),
        )
    ),
    "a service that needs another one, which is kept from a node": given(
        cib(
            devices(3),
            service("data"),
            WEB,
            count=3,
            constraints=TOGETHER + location("data", "db3") + location("web", "db2") + location("data", "db1", "100"),
        ),
        settings(3),
    ),
}


@pytest.mark.parametrize("name", SAFEGUARDS)
def test_no_remedy_removes_a_safeguard(name: str) -> None:
    proof = played(SAFEGUARDS[name], "db1 loses power")
    (verdict,) = proof.verdicts
    assert verdict.outcome is FaultOutcome.STAYS_DOWN
    lines = [line for remedy in find_remedies(SAFEGUARDS[name], proof).values() for line in remedy.lines]
    assert not [line for line in lines if "fencing_topology" in line or "together" in line]


@pytest.mark.parametrize("name", ["web", "web$(id)", "web;id", "web`id`", "web|id"])
def test_no_remedy_contains_shell_syntax_from_an_untrusted_id(name: str) -> None:
    """Administrators copy these lines, and an unvalidated configuration can have any text as an ID."""
    configuration = cib(devices(), service(name, monitor=""))
    configuration.root.set("validate-with", "none")
    proof = played(given(configuration), f"{name} dies")
    lines = [line for remedy in find_remedies(given(configuration), proof).values() for line in remedy.lines]
    assert lines == (["crm configure monitor web 10s:30s"] if name == "web" else [])


def test_no_program_named_by_an_untrusted_configuration_runs(tmp_path: Path) -> None:
    """This also holds while the crm shell tries the remedies."""
    ran = tmp_path / "ran"
    (tmp_path / "probe").write_text(f"#!/bin/sh\necho $0 >>{ran}\n")
    (tmp_path / "probe").chmod(0o755)
    probe = f"{'../' * 8}{tmp_path}/probe".replace("//", "/")
    inputs = given(cib(device("fence", probe), service("web", agent=probe, monitor="")))
    assert find_remedies(inputs, played(inputs, "web dies"))
    assert not ran.exists()


def test_a_start_that_takes_minutes_is_waited_for() -> None:
    slow = service("db", more="").replace(
        "</operations>", '<op id="db-b" name="start" interval="0" timeout="900s"/></operations>'
    )
    proof = played(given(cib(devices(), slow, status=took("db1", "db", start=400_000))), "db1 loses power")
    assert [(verdict.text, verdict.outcome) for verdict in proof.verdicts] == [("db1 loses power", FaultOutcome.OUTAGE)]
    assert proof.verdicts[0].outage_seconds > 400


def test_only_a_running_service_makes_its_stop_hang() -> None:
    held = given(cib(devices(), service("web", stop="20s"), status=took("db1", "web", stop=40_000)))
    proof = played(held, "web dies", "web dies, its start fails", "db1 is put into standby")
    fenced = {verdict.text: {*verdict.worst_run.fenced_by} for verdict in proof.verdicts}
    assert fenced == {"web dies": set(), "web dies, its start fails": set(), "db1 is put into standby": {"db1"}}


def test_a_fault_that_cannot_be_simulated_does_not_count_as_survived() -> None:
    hangs = {
        "id": "c1",
        "localized_message": say("proving.hangs", node="db1"),
        "key": "db1 hangs",
        "kind": "node",
        "service": "",
    }
    unknown = build_verdict([CaseRun(seed=1, problem="a mistake")], (), fault_count=1, **hangs)
    known = build_verdict([CaseRun(seed=1, down_services=("web",))], ("web",), fault_count=1, **hangs)
    proofs = [Proof(verdicts=[verdict], services=("web",)) for verdict in (known, unknown)]
    inputs = given(cib(devices(), WEB))
    assert "0 faults survived" in "\n".join(format_proof(inputs, proofs[1], {}))
    assert '"verdict": "not-played"' in format_json(inputs, proofs[1], {}, 3)
    assert changed_verdicts(*proofs) == changed_verdicts(*proofs[::-1]) == ([], [])


def test_without_any_fencing_the_cluster_does_not_start_and_devices_help() -> None:
    inputs = given(cib(WEB))
    proof = played(inputs)
    verdict = proof.find_verdict(NO_FAULT_KEY)
    assert verdict is not None and verdict.affected_services == ("web",)
    first, _ = (line for line in find_remedies(inputs, proof)[verdict.id].lines if not line.startswith("#"))
    assert first.startswith("crm configure primitive fence-db1 stonith:")


def test_disabled_fencing_lets_a_service_run_twice() -> None:
    inputs = given(cib(devices(3), WEB, count=3, stonith_enabled="false"), settings(3))
    proof = played(inputs, "db1 hangs")
    assert [verdict.outcome for verdict in proof.verdicts] == [FaultOutcome.UNSAFE]
    assert find_remedies(inputs, proof)["c4"].lines == ("crm configure property stonith-enabled=true",)


def test_a_clone_with_one_instance_can_run_twice_too() -> None:
    single = clone("single", WEB, clone_max="1")
    proof = played(given(cib(devices(3), single, count=3, stonith_enabled="false"), settings(3)), "db1 hangs")
    assert [verdict.outcome for verdict in proof.verdicts] == [FaultOutcome.UNSAFE]


def test_a_sound_cluster_survives_or_takes_over() -> None:
    texts = (
        "db1 loses power",
        "db1 hangs",
        "every heartbeat link fails",
        "db2 receives nothing from db1",
        "web dies, its stop fails",
    )
    texts = (*texts, "db1 is cut off from every network", "db2 is cut off from every network")
    proof = played(given(cib(devices(), WEB)), *texts)
    assert {verdict.text: verdict.outcome for verdict in proof.verdicts} == {
        "db1 loses power": FaultOutcome.OUTAGE,
        "db1 hangs": FaultOutcome.OUTAGE,
        "every heartbeat link fails": FaultOutcome.SURVIVES,
        "db2 receives nothing from db1": FaultOutcome.SURVIVES,
        "web dies, its stop fails": FaultOutcome.OUTAGE,
        "db1 is cut off from every network": FaultOutcome.OUTAGE,
        "db2 is cut off from every network": FaultOutcome.SURVIVES,
    }


SAME = """
from quorate.analysis.proof.proof import prove
from tests.simulation.proved import cib, devices, service
from tests.simulation.proved import settings
proof = prove(settings(), cib(devices(), service("web")), jobs=1, is_selected=lambda fault: fault.text in ("db1 hangs", "web dies"))
print([(each.text, each.worst_run.digest, each.outage_seconds) for each in proof.verdicts])
"""


def test_the_same_seed_gives_the_same_run_under_any_hash_seed() -> None:
    assert len(outputs(SAME)) == 1


def test_two_faults_in_order() -> None:
    inputs = given(cib(devices(), WEB))
    text = "fence-db1 fails, then db1 loses power"
    proof = prove(inputs.settings, inputs.cib, is_selected=lambda fault: fault.text == text, in_pairs=True)
    assert [(verdict.outcome, verdict.affected_services) for verdict in proof.verdicts] == [
        (FaultOutcome.STAYS_DOWN, ("web",))
    ]


def test_times_of_a_recording() -> None:
    def fact(kind: FactKind, at: int = 0, **more: object) -> Fact:
        return Fact(at=at * SECOND, kind=kind, **more)  # type: ignore[arg-type]

    facts = [
        fact(FactKind.ACTION_COMPLETED, resource="db:1", operation="start", duration_ns=3 * SECOND),
        fact(FactKind.ACTION_COMPLETED, resource="db:0", operation="start", duration_ns=2 * SECOND),
        fact(FactKind.ACTION_FAILED, resource="web", operation="stop", duration_ns=20 * SECOND, is_timed_out=True),
        fact(FactKind.ACTION_FAILED, resource="web", operation="start", duration_ns=SECOND),
        fact(FactKind.FENCING_REQUESTED, at=10, key="f", fencing_delay_ns=2 * SECOND),
        fact(FactKind.FENCED, at=15, key="f", actor="power", duration_ns=3 * SECOND),
    ]
    assert longest_durations(iter(facts)) == {("db", "start"): 3_000, ("web", "stop"): 21_000, ("power", "off"): 3_000}


def test_a_deliberately_stopped_service_is_no_fault() -> None:
    proof = played(given(cib(devices(), WEB, service("app", target_role="Stopped"))), "db1 loses power")
    assert [verdict.text for verdict in proof.verdicts] == ["db1 loses power"]
    assert proof.disabled_services == ("app",)


@pytest.mark.parametrize("resources", [(), (WEB,)])
def test_a_store_based_primary_moves_when_its_node_is_off(resources: tuple[str, ...]) -> None:
    """This also holds if the cluster itself runs no service."""
    inputs = given(cib(devices(), *resources), settings(more='[store]\nnodes = ["db1", "db2"]\n'))
    effects = worst_store_effects(("db1", "db2"), played(inputs, "db1 loses power", "db2 loses power").verdicts)
    assert [effect.lost_node for effect in effects] == ["db1", "db2"]
    assert all(effect.outage_ms is not None and ELECTION_MS < effect.outage_ms < 30_000 for effect in effects)


@pytest.mark.parametrize(
    ("agent", "values"), [("fence_brocade", {}), ("fence_azure_arm", {"network_fencing": "on"})], ids=["san", "network"]
)
def test_a_store_based_primary_waits_while_its_node_is_only_cut_off(agent: str, values: dict[str, str]) -> None:
    inputs = given(cib(devices(agent=agent, **values), WEB), settings(more='[store]\nnodes = ["db1", "db2"]\n'))
    effects = worst_store_effects(("db1", "db2"), played(inputs, "db1 loses power").verdicts)
    assert [(effect.lost_node, effect.outage_ms) for effect in effects] == [("db1", None)]
