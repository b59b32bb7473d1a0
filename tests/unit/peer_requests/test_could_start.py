"""A node reports what it could start, using the cluster's configuration and its own agents.

The check does not change the machine.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec
import pytest

from quorate.analysis.drill import check as checking
from quorate.analysis.drill.services import find_services
from quorate.host.secrets import SecretStore
from quorate.model.messages import peer_requests
from quorate.model.messages.peer_requests import PeerAnswers
from quorate.model.messages.protocol import NodeInfo, StatusReply
from quorate.model.readiness import CouldStart, Look, ParameterProposal, Readiness, decode_readiness
from quorate.peer_requests import readiness
from quorate.peer_requests.work import PeerRequestExecutor
from quorate.tools.commands import node_comparison
from quorate.tools.failure import CommandFailed
from tests.unit.diagnosis.doctor.clusters import NOW, POWER, pair_cib, started
from tests.unit.peer_requests.work_helpers import FILE

pytestmark = pytest.mark.namespaces

DUMMY = """<group id="shop"><primitive id="goods" class="ocf" provider="heartbeat" type="Dummy"><instance_attributes id="a">
<nvpair id="a-s" name="state" value="/run/goods.state"/></instance_attributes></primitive>
<primitive id="gone" class="ocf" provider="heartbeat" type="NoSuchAgent"/></group>"""


def told() -> StatusReply:
    nodes = tuple(
        NodeInfo(
            id=n,
            name=f"n{n}",
            in_view=True,
            has_manager=True,
            synced=True,
            boot_id="",
            feature_set="",
            votes=1,
            supports_drills=n < 3,
        )
        for n in (1, 2, 3)
    )
    return StatusReply(
        serial=1, cib=pair_cib(POWER, DUMMY, status=started("power")).serialize(), nodes=nodes, quorate=True
    )


class Manager:
    def __init__(self, *_: object, **__: object) -> None:
        pass

    def __enter__(self) -> Manager:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def next_serial(self) -> int:
        return 1

    def ask(self, *_: object) -> StatusReply:
        return told()


@pytest.fixture
def worker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> PeerRequestExecutor:
    monkeypatch.setattr(readiness, "Connection", Manager)
    config = tmp_path / "quorate.toml"
    config.write_text(FILE.format(home=tmp_path))
    return PeerRequestExecutor(config, SecretStore(tmp_path / "secrets"))


def test_a_node_reports_its_facts(worker: PeerRequestExecutor) -> None:
    answer = worker.execute_request(CouldStart(services=("goods", "gone"), salt=b"salt", knows_digests=True))
    assert answer.problem == ""
    services = decode_readiness(answer.data).services
    assert services["goods"].is_active and services["goods"].not_inspected == ()  # the status shows it active on n2
    says = {(fact.kind, fact.name): fact.value for fact in services["goods"].facts}
    assert says["agent", "ocf:Dummy"] == "present" and says["agent-says", "Dummy"] == "0"
    assert {fact.name: fact.value for fact in services["gone"].facts if fact.kind == "agent"} == {"ocf:NoSuchAgent": ""}


def test_a_sender_that_ignores_digests_is_told_in_plain_text(worker: PeerRequestExecutor) -> None:
    answer = worker.execute_request(CouldStart(services=("goods",), salt=b"salt", with_agents=False))
    (text,) = decode_readiness(answer.data).services["goods"].not_inspected
    assert isinstance(text, str) and "were not compared" in text


def test_the_names_of_a_node_differ_by_nature_although_a_fence_device_has_them(
    worker: PeerRequestExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Both requests must mask the same names."""
    checks: list[Look] = []

    def looked(look: Look, *_: str) -> Readiness:
        checks.append(look)
        return Readiness(node="n1")

    monkeypatch.setattr(readiness, "_run_check", looked)
    device = (
        '<primitive id="power-1" class="stonith" type="fence_ipmilan"><instance_attributes id="p">'
        + "".join(
            f'<nvpair id="p-{name}" name="{name}" value="{value}"/>'
            for name, value in (("pcmk_host_list", "n2"), ("ip", "127.0.0.2"))
        )
        + "</instance_attributes></primitive>"
    )
    reply = msgspec.structs.replace(told(), cib=pair_cib(device, DUMMY, status=started("power")).serialize())
    monkeypatch.setattr(Manager, "ask", lambda *_: reply)
    for request in (
        CouldStart(services=("goods",), salt=b"s"),
        CouldStart(services=(), salt=b"s", also={"goods": (("path", "/etc/x"),)}),
    ):
        assert worker.execute_request(request).problem == ""
    first, second = (look.marks for look in checks)
    assert first == second and "n2" in first and "127.0.0.2" not in first


def test_the_command_compares_the_nodes_that_can_answer(
    worker: PeerRequestExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    def ask_peers(environ: object, work: peer_requests.PeerTask, nodes: tuple[str, ...], **_: Any) -> PeerAnswers:
        return PeerAnswers(node="n1", answers={name: worker.execute_request(work) for name in nodes})

    monkeypatch.setattr(node_comparison, "ask_peers", ask_peers)
    status = told()
    checked = checking.check_readiness({}, status, pair_cib(POWER, DUMMY, status=started("power")))
    assert [service.id for service in checked.services] == ["shop"]
    problems = [(lack.node, lack.services, lack.localized_message.code) for lack in checked.problems]
    assert problems == [(name, ("gone",), "drill.no-agent") for name in ("n1", "n2")]
    assert checked.unchecked == ("n3: its release is too old to answer; upgrade it",)


def test_services_are_named_by_their_parts() -> None:
    configuration = pair_cib(POWER, DUMMY, status=started("power"))
    (service,) = find_services(configuration, NOW, ("goods",))
    assert (service.id, service.primitive_ids, service.active_nodes) == ("shop", ("goods", "gone"), ("n2",))
    with pytest.raises(CommandFailed, match="There is no service x; there are: shop"):
        find_services(configuration, NOW, ("x",))


@pytest.mark.soak
def test_the_real_agent_judges_new_parameters(worker: PeerRequestExecutor) -> None:
    proposals = tuple(
        ParameterProposal(resource="goods", node="n2", changes={"state": path}) for path in ("/run/b", "/no/such/b")
    )
    answer = worker.execute_request(CouldStart(services=(), salt=b"", proposals=proposals))
    good, bad = decode_readiness(answer.data).verdicts
    assert bad.rejection and not good.rejection and not good.not_checked


def test_an_agent_gives_its_metadata_once_for_each_request(
    worker: PeerRequestExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The check before a standby has two seconds for all services of a node."""
    asked: list[str] = []
    checks: list[Look] = []

    def read_metadata(_environ: object, agent: str) -> str:
        asked.append(agent)
        parameter = f'<parameter name="state"><content type="string" default="{agent} {len(asked)}"/></parameter>'
        return f'<resource-agent name="x"><parameters>{parameter}</parameters><actions/></resource-agent>'

    def looked(look: Look, *_: str) -> Readiness:
        checks.append(look)
        return Readiness(node="n1")

    agents = {"a": "Dummy", "b": "Delay", "c": "Dummy"}
    resources = "".join(
        f'<primitive id="{id}" class="ocf" provider="heartbeat" type="{agent}"/>' for id, agent in agents.items()
    )
    reply = msgspec.structs.replace(told(), cib=pair_cib(POWER, resources, status=started("power")).serialize())
    monkeypatch.setattr(Manager, "ask", lambda *_: reply)
    monkeypatch.setattr(readiness, "metadata", read_metadata)
    monkeypatch.setattr(readiness, "_run_check", looked)
    for _ in range(2):
        assert worker.execute_request(CouldStart(services=tuple(agents), salt=b"s")).problem == ""
    assert [[candidate.defaults["state"] for candidate in look.candidates] for look in checks] == [
        ["ocf:heartbeat:Dummy 1", "ocf:heartbeat:Delay 2", "ocf:heartbeat:Dummy 1"],
        ["ocf:heartbeat:Dummy 3", "ocf:heartbeat:Delay 4", "ocf:heartbeat:Dummy 3"],
    ]
