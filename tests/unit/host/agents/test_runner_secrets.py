"""An agent gets a secret's value where the CIB has `lrm://`.

An action waits for a value that is missing. If none arrives, it fails on this node only, but stops still work.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.agents import AgentRunner, secret_values
from quorate.host.agents.cluster_queries import ClusterQueries
from quorate.host.secrets import SecretStore
from quorate.host.state import secret_exchange
from quorate.model.ids import SECOND
from quorate.model.secrets import Secret
from tests.messages import has_message

from .conftest import AgentRig, agent

LATE = {"late": "lrm://"}


@pytest.fixture
def secretive(rig: AgentRig) -> AgentRig:
    rig.settings = msgspec.structs.replace(rig.settings, secrets=rig.root / "secrets")
    SecretStore(rig.root / "secrets").merge(
        [Secret(resource="r", parameter="password", value="hush", changed_at=1_000)]
    )
    return rig


def test_the_agent_gets_the_value(secretive: AgentRig) -> None:
    secretive.ocf('test "$OCF_RESKEY_password" = hush && echo "$OCF_RESKEY_user"')
    assert secretive.exited(agent("start", parameters={"password": "lrm://", "user": "me"})).output == "me\n"


def test_a_fence_agent_gets_it_on_its_input(secretive: AgentRig) -> None:
    secretive.fence("tr a-z A-Z")
    effect = fx.RunFenceAgent(
        key="k", agent="fence_x", action="off", timeout_ms=9_000, parameters={"password": "lrm://"}, device="r"
    )
    assert "PASSWORD=HUSH\n" in secretive.exited(effect).output


def test_without_it_nothing_is_started_but_everything_is_stopped(secretive: AgentRig) -> None:
    secretive.ocf("echo ran")
    lost = {"parameters": {"other": "lrm://"}}
    refused = secretive.exited(agent("start", timeout_ms=200, **lost))
    # Code 6 would stop the resource on all nodes, and a probe's 2, 5 or 7 would mean that it is stopped here.
    assert (refused.rc, refused.output) == (4, "") and has_message(refused.reason, "secrets.set-or-bring")
    assert secretive.exited(agent("monitor", timeout_ms=200, **lost)).rc == 4
    assert secretive.exited(agent("stop", **lost)).output == "ran\n"
    fence = fx.RunFenceAgent(
        key="k", agent="fence_x", action="off", timeout_ms=9, parameters={"x": "lrm://"}, device="r"
    )
    assert secretive.exited(fence).rc == 4


def test_a_secret_is_masked_in_the_output_of_the_agent(secretive: AgentRig) -> None:
    """Errors appear in logs, the status and alerts. Other output appears in recordings."""
    script = 'echo "user me, $OCF_RESKEY_password"; echo "login as me with $OCF_RESKEY_password failed" >&2'
    script += '; printf "x(r)[1]:\\tERROR: %s was refused\\n" "$OCF_RESKEY_password" >>"$HA_DEBUGLOG"'
    secretive.ocf(f'{script}; echo "ocf-exit-reason:hush is wrong" >&2; exit 150')
    exited = secretive.exited(agent("start", parameters={"password": "lrm://", "user": "me"}))
    assert (
        "login as me with ****** failed" in exited.errors
        and "****** was refused" in exited.errors
        and "hush" not in exited.errors
    )
    assert exited.output == "user me, ******\n"
    assert (exited.reason, exited.exit_code) == ("****** is wrong", 150)


def store_late_secret(rig: AgentRig, value: str | None = "here", version: int = 1_000) -> None:
    SecretStore(rig.root / "secrets").merge([Secret(resource="r", parameter="late", value=value, changed_at=version)])


@pytest.mark.parametrize("operation", ["start", "monitor"])
def test_an_action_waits_for_a_secret_that_is_on_its_way(secretive: AgentRig, operation: str) -> None:
    secretive.ocf('test "$OCF_RESKEY_late" = here')
    assert secretive.exited(agent(operation, parameters=LATE), after=lambda _: store_late_secret(secretive)).rc == 0


def test_the_check_of_a_fence_device_waits_but_fencing_does_not(secretive: AgentRig) -> None:
    """Another node can fence at once."""
    secretive.fence("tr a-z A-Z")
    effects = [
        fx.RunFenceAgent(
            key=action,
            agent="fence_x",
            action=action,
            timeout_ms=60_000,
            parameters=LATE,
            device="r",
            monitor_tries=tries,
        )
        for action, tries in (("off", 0), ("list", 0), ("monitor", 1))
    ]
    results = secretive.run(*effects, after=lambda _: store_late_secret(secretive))
    assert [(result.key, result.rc) for result in results] == [("off", 4), ("list", 4), ("monitor", 0)]


def test_a_waiting_action_can_be_killed(secretive: AgentRig) -> None:
    secretive.ocf("echo ran")
    exited = secretive.exited(agent("start", parameters=LATE), fx.KillAgent(key="k"))
    assert (exited.killed, exited.output) == (True, "")


@pytest.mark.parametrize("dc", ["n1", "n2"])
def test_a_start_that_has_waited_is_refused_if_the_node_may_no_longer_start_services(
    secretive: AgentRig, dc: str
) -> None:
    secretive.settings = msgspec.structs.replace(
        secretive.settings, cluster=ClusterQueries(peers=lambda: ("n2",), dc=lambda: dc)
    )
    secretive.ocf("echo ran")
    refusal = ev.AgentExited(key="k", rc=99, is_refused=True)

    async def run() -> object:
        result = asyncio.get_running_loop().create_future()
        runner = AgentRunner(asyncio.get_running_loop(), result.set_result, secretive.settings, None, lambda _: refusal)
        runner.perform(agent("start", parameters=LATE))
        assert runner.running_count == 1
        store_late_secret(secretive)
        secretive.settings.run_directory.mkdir(exist_ok=True)
        secret_exchange.write_senders(secretive.settings.run_directory, ["n2"])
        try:
            return await result
        finally:
            runner.close()

    assert asyncio.run(run()) is refusal


@pytest.mark.parametrize("operation", ["monitor", "demote", "stop"])
def test_a_service_keeps_the_value_that_its_node_has_lost(secretive: AgentRig, operation: str) -> None:
    """A stop that failed for lack of the value would get the node fenced."""
    secretive.ocf('test "$OCF_RESKEY_late" = here')
    store_late_secret(secretive)

    def lose_it(runner: AgentRunner) -> None:
        store_late_secret(secretive, None, 2_000)
        runner.perform(agent(operation, key="later", parameters=LATE))

    assert [result.rc for result in secretive.run(agent(parameters=LATE), after=lose_it, answers=2)] == [0, 0]


def test_a_stop_gets_the_secrets_that_are_there(secretive: AgentRig) -> None:
    secretive.ocf('test "$OCF_RESKEY_password" = hush')
    assert secretive.exited(agent("stop", parameters={"password": "lrm://", **LATE})).rc == 0


PROBE = agent("monitor", parameters=LATE)
DEVICE_CHECK = fx.RunFenceAgent(
    key="k", agent="fence_x", action="monitor", timeout_ms=60_000, parameters=LATE, device="r", monitor_tries=1
)


@pytest.fixture
def joining(secretive: AgentRig) -> AgentRig:
    """Return a node that has not received the secrets of n2 yet."""
    secretive.settings = msgspec.structs.replace(secretive.settings, cluster=ClusterQueries(peers=lambda: ("n2",)))
    secretive.ocf('test "$OCF_RESKEY_late" = here')
    secretive.fence("grep -q late=here")
    return secretive


@pytest.mark.parametrize(
    ("action", "old_value"), [(PROBE, "old"), (DEVICE_CHECK, "old"), (agent("stop", parameters=LATE), None)]
)
def test_a_joining_node_waits_for_the_current_value(
    joining: AgentRig, action: fx.Effect, old_value: str | None
) -> None:
    def receive(_: AgentRunner) -> None:
        store_late_secret(joining, version=2_000)
        secret_exchange.write_senders(joining.settings.run_directory, ["n2"])

    store_late_secret(joining, old_value)
    assert joining.exited(action, after=receive).rc == 0


@pytest.mark.parametrize("action", [PROBE, DEVICE_CHECK])
def test_a_slow_exchange_postpones_an_action_but_not_forever(
    joining: AgentRig, action: fx.Effect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(secret_values, "ARRIVAL_WAIT_SECONDS", 0)
    assert joining.exited(action).is_refused
    monkeypatch.setattr(secret_exchange, "POSTPONEMENT_NS_MAX", 0)
    store_late_secret(joining)
    assert joining.exited(action).rc == 0


@pytest.mark.parametrize("action", [PROBE, DEVICE_CHECK])
def test_a_broken_exchange_does_not_postpone_an_action_that_has_its_value(
    joining: AgentRig, action: fx.Effect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(secret_values, "ARRIVAL_WAIT_SECONDS", 0)
    store_late_secret(joining)
    assert joining.exited(action).rc == 0


def test_a_failover_does_not_wait_for_the_secrets_of_a_newcomer(joining: AgentRig) -> None:
    store_late_secret(joining)
    assert joining.exited(agent("start", parameters=LATE)).rc == 0


START = agent("start", parameters=LATE)
FENCING = msgspec.structs.replace(DEVICE_CHECK, action="off", monitor_tries=0)


@pytest.mark.parametrize("action", [PROBE, DEVICE_CHECK, START])
def test_an_action_whose_secret_is_deleted_while_it_waits_is_refused(joining: AgentRig, action: fx.Effect) -> None:
    def delete(_: AgentRunner) -> None:
        store_late_secret(joining, None)
        secret_exchange.write_senders(joining.settings.run_directory, ["n2"])

    assert joining.exited(msgspec.structs.replace(action, timeout_ms=2_000), after=delete).is_refused


def test_an_action_fails_if_it_is_requested_again_with_the_deleted_secret(secretive: AgentRig) -> None:
    store_late_secret(secretive, None)
    results = secretive.run(*(agent("monitor", key=key, timeout_ms=200, parameters=LATE) for key in "ab"))
    assert [(result.is_refused, result.rc) for result in results] == [(True, 1), (False, 4)]


@pytest.mark.parametrize(
    ("action", "dc", "waits"),
    [
        (START, "n2", True),
        (FENCING, "n2", True),
        (START, "n1", False),
        (FENCING, "n1", False),
        (msgspec.structs.replace(FENCING, start_by=2**62), "n2", False),
    ],
)
def test_starts_and_fencings_wait_on_the_newcomer_alone(
    joining: AgentRig, action: fx.Effect, dc: str, waits: bool
) -> None:
    def receive(runner: AgentRunner) -> None:
        assert runner._secret_values.waiting_count == waits
        store_late_secret(joining, version=2_000)
        secret_exchange.write_senders(joining.settings.run_directory, ["n2"])

    cluster = msgspec.structs.replace(joining.settings.cluster, dc=lambda: dc)
    joining.settings = msgspec.structs.replace(joining.settings, cluster=cluster)
    store_late_secret(joining, "old" if waits else "here")
    assert joining.exited(action, after=receive).rc == 0


def test_a_fencing_uses_the_stored_value_if_no_other_arrives(
    joining: AgentRig, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(secret_values, "FENCING_WAIT_SECONDS", 0.01)
    cluster = msgspec.structs.replace(joining.settings.cluster, dc=lambda: "n2")
    joining.settings = msgspec.structs.replace(joining.settings, cluster=cluster)
    store_late_secret(joining)
    assert joining.exited(FENCING).rc == 0


def test_the_waits_for_the_dc_do_not_add_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    exchange, seconds = secret_exchange.SecretExchange(tmp_path, lambda: ("n2",), lambda: "n2"), [0, 1, 2, 60, 121]
    monkeypatch.setattr(secret_exchange, "clock", SimpleNamespace(now=lambda: seconds.pop(0) * SECOND))
    assert [exchange.awaits_dc(2) for _ in range(5)] == [True, True, False, False, True]


@pytest.mark.parametrize("parameters", [{"password": "Tr0ub4dor"}, {"options": "user=a,password=Tr0ub4dor,ro"}])
def test_a_password_from_the_cib_is_masked_too(rig: AgentRig, parameters: dict[str, str]) -> None:
    rig.ocf('echo Tr0ub4dor; echo "ocf-exit-reason:cannot log in with Tr0ub4dor" >&2; exit 1')
    exited = rig.exited(agent("start", parameters=parameters))
    assert exited.reason == "cannot log in with ******" and "Tr0ub4dor" not in repr(exited)


@pytest.mark.parametrize(("action", "output"), [("list", "node1\n"), ("off", "******\n")])
def test_the_list_of_a_fence_device_stays_whole(rig: AgentRig, action: str, output: str) -> None:
    rig.fence("echo node1; echo sent node1 >&2")
    effect = fx.RunFenceAgent(
        key="k", agent="fence_x", action=action, timeout_ms=9_000, parameters={"passwd": "node1"}, device="r"
    )
    exited = rig.exited(effect)
    assert (exited.output, exited.errors) == (output, "sent ******\n")


def test_a_password_in_the_journal_of_a_unit_is_masked(secretive: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(_: object, effect: fx.RunAgent, *__: object) -> ev.AgentExited:
        return ev.AgentExited(key=effect.key, rc=1, reason="hush is wrong", errors="refused hush")

    monkeypatch.setattr("quorate.host.agents.unit_actions.UnitActions._run", fail)
    exited = secretive.exited(agent("start", agent_class="systemd", provider=None, parameters={"password": "lrm://"}))
    assert (exited.reason, exited.errors.strip()) == ("****** is wrong", "refused ******")
