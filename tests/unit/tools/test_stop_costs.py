"""Stopping nodes needs no confirmation when it is harmless. Otherwise the command warns, asks, or requires --force."""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator
from io import StringIO
from pathlib import Path

import msgspec
import pytest

from quorate.cli.stop import stop
from quorate.diagnosis.prediction import LiveState, NodesStop, Prediction
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.state.drills import ReadinessProblem
from quorate.model.store.won import WonKeysReport
from quorate.tools import pacemaker_commands
from quorate.tools.commands.node_comparison import ReadinessCheckResult
from quorate.tools.invocation import capturing_invocation
from tests.messages import has_message
from tests.unit.diagnosis.doctor.clusters import SETTINGS
from tests.unit.host.arbiters.answering import Service

from .fake_manager import FakeManager

MOVE_NOTE = "note: web moves from node1 to node2 (outage not timed)"


class Manager(FakeManager):
    """A fake manager whose nodes leave on request, are seen as gone, and come back."""

    arbiters: tuple[protocol.ArbiterState, ...] = ()
    won: tuple[tuple[str, WonKeysReport], ...] = ()
    final_presence = "left"
    lost_node = ""

    def _answer(self, request: protocol.Request) -> protocol.Answer:
        answer = super()._answer(request)
        if isinstance(request, protocol.ShutdownRequest):
            self.gone = {*getattr(self, "gone", ()), request.node}
        elif isinstance(answer, protocol.StatusReply) and getattr(self, "gone", None):
            nodes = tuple(
                msgspec.structs.replace(node, in_view=False, presence=self.final_presence)
                if node.name in self.gone
                else node
                for node in answer.nodes
            )
            answer, self.gone = msgspec.structs.replace(answer, nodes=nodes), set()
        if isinstance(answer, protocol.StatusReply):
            lost = {"in_view": False, "has_manager": False, "presence": "lost"}
            nodes = tuple(
                msgspec.structs.replace(node, **lost) if node.name == self.lost_node else node for node in answer.nodes
            )
            answer = msgspec.structs.replace(answer, nodes=nodes)
            expected = answer.expected_votes + len(self.arbiters)
            answer = msgspec.structs.replace(
                answer, arbiters=self.arbiters, expected_votes=expected, leader_keys_by_node=self.won
            )
        return answer

    def has_exited(self) -> bool:
        has_exited, self.gone = "node1" in self.gone, set()
        return has_exited

    def stopped(self) -> list[str | None]:
        return [request.node for request in self.asked if isinstance(request, protocol.ShutdownRequest)]


@pytest.fixture
def manager(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Manager]:
    text = SETTINGS.replace("n1", "node1").replace("n2", "node2")
    (tmp_path / "quorate.toml").write_text(f'run_dir = "{tmp_path}"\n{text}')
    monkeypatch.setenv("QUORATE_CONFIG", str(tmp_path / "quorate.toml"))
    with Manager(str(tmp_path)) as fake:
        monkeypatch.setattr("quorate.tools.shell.levels.cluster.has_stack_exited", lambda _: fake.has_exited())
        pair = b'<nvpair id="o-s" name="stonith-enabled" value="false"/>'
        xml = b'<crm_config><cluster_property_set id="o">' + pair + b"</cluster_property_set></crm_config>"
        change = protocol.CibChange(
            serial=0, request="", kind="modify", section="crm_config", xml=xml, allow_create=True
        )
        assert fake._work(change).rc == 0  # type: ignore[union-attr]
        yield fake


def run(manager: Manager, *words: str, answer: str | None = None) -> tuple[int, str, str]:
    environ = {"QUORATE_RUN": manager.directory, "QUORATE_CONFIG": f"{manager.directory}/quorate.toml"}
    call, out, err = capturing_invocation(words[0], *words[1:], environ=environ)
    call.interactive = call.stdin_is_tty = answer is not None
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


def answer_with(monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    monkeypatch.setattr(sys, "stdin", StringIO(text + "\n"))


def test_a_script_that_stops_one_node_is_asked_nothing(manager: Manager) -> None:
    notice = "INFO: node1 is asked to hand over its resources and leave\n"
    assert run(manager, "crm", "cluster", "stop", "node1") == (0, notice, f"{MOVE_NOTE}\n")
    assert manager.stopped() == ["node1"]
    assert not manager.gone, "the command has waited for the exit"


def test_all_nodes_cost_the_services(manager: Manager, monkeypatch: pytest.MonkeyPatch) -> None:
    code, _, err = run(manager, "crm", "cluster", "stop", "--all")
    assert "to stop anyway: crm cluster stop --all --force" in err
    assert "crm cluster stop node1 node2 --force" in run(manager, "crm", "cluster", "stop", "node1", "node2")[2]
    assert code == 1 and "after this no node is left: web stops" in err and "--force" in err
    answer_with(monkeypatch, "n")
    assert run(manager, "crm", "cluster", "stop", "node1", "node2", answer="n")[0] == 1
    assert manager.stopped() == []
    answer_with(monkeypatch, "y")
    assert run(manager, "crm", "cluster", "stop", "--all", answer="y")[0] == 0
    assert run(manager, "crm", "cluster", "stop", "--all", "--force")[0] == 0
    assert run(manager, "crm", "-F", "cluster", "stop", "--all")[0] == 0
    assert manager.stopped() == ["node2", "node1"] * 3


def test_quorate_stop_says_it_too(manager: Manager, capsys: pytest.CaptureFixture[str]) -> None:
    for number in (2, 3, 4):  # no other node can run it
        ban = f'<rsc_location id="b{number}" rsc="web" node="node{number}" score="-INFINITY"/>'.encode()
        change = protocol.CibChange(serial=0, request="", kind="create", section="constraints", xml=ban)
        assert manager._work(change).rc == 0  # type: ignore[union-attr]
    stop_here = stop.callback
    assert stop_here is not None
    assert stop_here(config=None, node="node2", timeout_s=9, force=False) == 0
    assert isinstance(manager.asked[-1], protocol.StatusQuery)  # it waits for the other node, too
    assert stop_here(config=None, node="node1", timeout_s=9, force=False) == 107
    assert "after this 1 of 2 nodes is left: web stops" in capsys.readouterr().err
    assert manager.stopped() == ["node2"]
    assert stop_here(config=None, node="node1", timeout_s=9, force=True) == 0
    assert manager.stopped() == ["node2", "node1"]


def test_a_primary_by_the_store_is_a_cost_and_a_claim_is_none(
    manager: Manager, capsys: pytest.CaptureFixture[str]
) -> None:
    manager.won = (("node1", WonKeysReport(claims=1)), ("node2", WonKeysReport(won_keys=1)))
    assert stop.callback is not None
    assert stop.callback(config=None, node="node2", timeout_s=9, force=False) == 107
    assert has_message(capsys.readouterr().err, "store.primary-is-demoted")
    code, _, err = run(manager, "crm", "cluster", "stop", "node2")
    assert code == 1 and has_message(err, "store.primary-is-demoted", node="node2")
    assert run(manager, "crm", "cluster", "stop", "node1")[0] == 0 and manager.stopped() == ["node1"]


@pytest.mark.parametrize("answers", [True, False])
def test_an_arbiter_is_asked_before_a_node_goes_where_quorum_rests_on_it(
    manager: Manager, tmp_path: Path, capsys: pytest.CaptureFixture[str], answers: bool
) -> None:
    """Two nodes and a lock service: one that answers, or one whose token has gone."""
    manager.arbiters = (protocol.ArbiterState(name="office", kind="lock", granted=False, last_verdict="free"),)
    token = tmp_path / "token"
    token.write_text("secret\n" if answers else "")
    token.chmod(0o600)
    config = tmp_path / "quorate.toml"
    text = config.read_text().replace("two_node = true", "")
    warning = (
        "after this 1 of 2 nodes is left; quorum is kept with the vote of office"
        if answers
        else "1 of 2 nodes is left: no quorum"
    )
    with Service() as service:
        options = f'name = "pair"\nurl = "{service.url}"\ntoken_file = "{token}"\ninsecure = true\n'
        config.write_text(f'{text}[[arbiters]]\nname = "office"\nkind = "lock"\n[arbiters.options]\n{options}')
        assert stop.callback is not None
        assert stop.callback(config=None, node="node2", timeout_s=9, force=False) == (0 if answers else 107)
        assert warning in capsys.readouterr().err
        code, _, err = run(manager, "crm", "cluster", "stop", "node2")
        assert (code == 0) is answers and warning in err
    assert manager.stopped() == ["node2", "node2"] * answers


def test_standby_warns_and_proceeds(manager: Manager, monkeypatch: pytest.MonkeyPatch) -> None:
    """As with Pacemaker, a script is not prompted. A user at a terminal gets a chance to cancel."""
    assert run(manager, "crm_standby", "-N", "node2", "-v", "on") == (0, "", "")
    answer_with(monkeypatch, "n")
    code, _, err = run(manager, "crm_standby", "-N", "node1", "-v", "on", answer="n")
    assert code == 107 and "nothing was changed" in err
    code, _, err = run(manager, "crm", "node", "standby", "node1")
    assert code == 0 and "with node1 in standby no node can run web" in err


def test_standby_names_what_moves_and_the_primary(manager: Manager) -> None:
    manager.won = (("node1", WonKeysReport(won_keys=1)),)
    code, out, err = run(manager, "crm", "node", "standby", "node1")
    assert (code, out) == (0, "") and MOVE_NOTE in err and has_message(err, "prediction.primary-stays", node="node1")


@pytest.mark.parametrize(("presence", "code"), [("left", 0), ("lost", 1), ("down", 1)])
def test_a_node_that_is_lost_during_its_stop_has_not_stopped_cleanly(
    manager: Manager, capsys: pytest.CaptureFixture[str], presence: str, code: int
) -> None:
    manager.final_presence = presence
    assert stop.callback is not None
    assert stop.callback(config=None, node="node2", timeout_s=9, force=False) == code
    assert has_message(capsys.readouterr().err, "prediction.stop-lost", node="node2") == bool(code)


def test_a_lost_node_cannot_be_stopped(manager: Manager) -> None:
    manager.lost_node = "node2"
    code, _, err = run(manager, "crm", "cluster", "stop", "node2")
    assert code == 1 and "node2 is lost" in err and manager.stopped() == []


def test_fencing_the_node_of_a_primary_warns(manager: Manager) -> None:
    manager.won = (("node1", WonKeysReport(claims=1)), ("node2", WonKeysReport(won_keys=1)))
    assert run(manager, "crm", "-F", "configure", "primitive", "power", "stonith:fence_sim")[0] == 0
    code, _, err = run(manager, "crm", "node", "fence", "node2")
    assert code == 1 and has_message(err, "prediction.primary-lost", node="node2")
    assert not has_message(run(manager, "crm", "node", "fence", "node1")[2], "prediction.primary-lost")


def stop_at_terminal(monkeypatch: pytest.MonkeyPatch, node: str, answer: str) -> int:
    monkeypatch.setattr(sys, "stdin", StringIO(answer + "\n"))
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    assert stop.callback is not None
    return int(stop.callback(config=None, node=node, timeout_s=9, force=False))


def let_nodes_answer(monkeypatch: pytest.MonkeyPatch, *nodes: str, problems: tuple[ReadinessProblem, ...] = ()) -> None:
    def compare_nodes(*_: object, with_tests: bool) -> ReadinessCheckResult:
        assert not with_tests
        return ReadinessCheckResult(services=(), nodes=nodes, problems=problems, unchecked=(), at=0, took_s=0)

    monkeypatch.setattr("quorate.tools.commands.switchover_check.compare_nodes", compare_nodes)


@pytest.mark.parametrize("node", ["node1", "node2"])
def test_a_standby_warns_of_a_stop_that_would_fail_on_either_node(
    manager: Manager, monkeypatch: pytest.MonkeyPatch, node: str
) -> None:
    message = say("drill.nfs-init-script", path="/script")
    problem = ReadinessProblem(node=node, services=("web",), severity="error", localized_message=message)
    let_nodes_answer(monkeypatch, "node1", "node2", problems=(problem,))
    code, _, err = run(manager, "crm", "node", "standby", "node1")
    assert code == 0 and MOVE_NOTE in err and has_message(err, "readiness.may-fail", node=node)


@pytest.mark.parametrize("answering_node", ["node1", "node2"])
def test_a_standby_goes_on_and_promises_no_time_if_a_node_is_silent(
    manager: Manager, monkeypatch: pytest.MonkeyPatch, answering_node: str
) -> None:
    let_nodes_answer(monkeypatch, answering_node)
    next(manager.cib.root.iter("lrm_rsc_op")).set("exec-time", "2500")
    code, _, err = run(manager, "crm", "node", "standby", "node1")
    assert code == 0 and MOVE_NOTE in err and has_message(err, "result.not-checked") and "warning" not in err


@pytest.mark.parametrize(
    "command", ["crm node standby node1", "crm_standby -N node1 -v on", "crm_attribute -N node1 -n standby -v on"]
)
def test_each_spelling_of_a_standby_warns_once_with_the_reason(manager: Manager, command: str) -> None:
    assert run(manager, "crm_standby", "-N", "node2", "-v", "on")[0] == 0
    code, _, err = run(manager, *command.split())
    assert code == 0 and err.count("no node can run web; node node2 is in standby") == 1


@pytest.mark.parametrize("command", [("cluster", "stop"), ("node", "standby")])
def test_the_outage_is_estimated_from_the_measured_start(
    manager: Manager, monkeypatch: pytest.MonkeyPatch, command: tuple[str, str]
) -> None:
    let_nodes_answer(monkeypatch, "node1", "node2")
    next(manager.cib.root.iter("lrm_rsc_op")).set("exec-time", "2500")
    _, _, err = run(manager, "crm", *command, "node1")
    assert "web moves from node1 to node2 (outage of about 3.5 s)" in err  # the stop is assumed to take a second


def test_the_question_at_a_terminal_comes_with_the_outage(
    manager: Manager, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def time_at_once(state: LiveState, event: NodesStop, prediction: Prediction) -> Prediction:
        assert state.settings is not None and event.nodes == ("node1",)
        services = tuple(msgspec.structs.replace(service, outage_ms=1500) for service in prediction.services)
        return msgspec.structs.replace(prediction, services=services)

    monkeypatch.setattr("quorate.analysis.prediction.time_outages", time_at_once)
    manager.won = (("node1", WonKeysReport(won_keys=1)),)
    assert stop_at_terminal(monkeypatch, "node1", "n") == 107 and manager.stopped() == []
    assert "note: web moves from node1 to node2 (outage of about 1.5 s)" in capsys.readouterr().err


def test_a_slow_simulation_does_not_hold_up_a_stop(
    manager: Manager, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    has_begun, may_end, has_ended = threading.Event(), threading.Event(), threading.Event()

    def time_slowly(state: LiveState, event: NodesStop, prediction: Prediction) -> Prediction:
        has_begun.set()
        may_end.wait(10)
        has_ended.set()
        return prediction

    monkeypatch.setattr("quorate.analysis.prediction.time_outages", time_slowly)
    monkeypatch.setattr("quorate.cli.stop.TIMING_SECONDS_MAX", 0.1)
    manager.won = (("node1", WonKeysReport(won_keys=1)),)
    try:
        assert stop_at_terminal(monkeypatch, "node1", "y") == 0 and manager.stopped() == ["node1"]
        assert has_begun.wait(10) and not has_ended.is_set()
    finally:
        may_end.set()
    assert MOVE_NOTE in capsys.readouterr().err


def test_a_failed_prediction_does_not_prevent_a_forced_stop(
    manager: Manager, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def fail(*_: object) -> None:
        raise KeyError("web")

    monkeypatch.setattr("quorate.diagnosis.prediction.rehearsal.Rehearsal.run", fail)
    assert stop.callback is not None
    assert stop.callback(config=None, node="node2", timeout_s=9, force=False) == 107 and manager.stopped() == []
    assert has_message(capsys.readouterr().err, "prediction.failed")
    assert stop.callback(config=None, node="node2", timeout_s=9, force=True) == 0
    code, _, err = run(manager, "crm", "cluster", "stop", "node2")
    assert code == 1 and has_message(err, "prediction.failed")
    assert run(manager, "crm", "cluster", "stop", "node2", "--force")[0] == 0
    assert manager.stopped() == ["node2", "node2"]
    code, _, err = run(manager, "crm", "node", "standby", "node1")
    assert code == 0 and has_message(err, "prediction.failed")
    manager.won = (("node2", WonKeysReport(won_keys=1)),)
    assert run(manager, "crm", "-F", "configure", "primitive", "power", "stonith:fence_sim")[0] == 0
    err = run(manager, "crm", "node", "fence", "node2")[2]
    assert has_message(err, "prediction.failed") and "crm -F node fence node2" in err


def test_a_primary_that_outlasts_the_store_is_not_said_to_fail_over(
    manager: Manager, capsys: pytest.CaptureFixture[str]
) -> None:
    manager.won = (("node2", WonKeysReport(won_keys=1, outlasts_store=True)),)
    assert stop.callback is not None
    assert stop.callback(config=None, node="node2", timeout_s=9, force=True) == 0
    err = capsys.readouterr().err
    assert has_message(err, "store.primary-is-kept", node="node2")
    assert not has_message(err, "store.primary-is-demoted") and not has_message(err, "prediction.primary-lost")


@pytest.mark.parametrize("words", ["ban web node2", "ban web", "move web"])
def test_a_ban_says_that_it_takes_the_failover_away(manager: Manager, words: str) -> None:
    assert "no longer fail over" not in run(manager, "crm", "resource", "move", "web", "node2")[2]
    run(manager, "crm", "resource", "clear", "web")
    code, _, err = run(manager, "crm", "-F", "resource", *words.split())
    assert code == 0 and "warning: web could no longer fail over" in err
