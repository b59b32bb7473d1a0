"""The later change wins, even if the clock was fast during the earlier one."""

from __future__ import annotations

import time
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli import console as access
from quorate.cli import token as token_command
from quorate.host.manager.fencing_record import FencingRecordFile
from quorate.host.secrets import SecretStore
from quorate.model.messages import peer_requests as courier
from quorate.model.secrets import Secret
from quorate.model.state import fencings
from quorate.model.state.console import ApiToken, SessionRevocation, build_registry
from quorate.model.state.drills import DrillRecord, ServiceReadinessCheck
from quorate.tools.cluster import peer_requests
from quorate.tools.pacemaker_commands import cibsecret
from tests.unit.tools.pacemaker_commands.cibsecret_helpers import Nodes

FUTURE_NS = time.time_ns() + 86_400 * 10**9
OLD = Secret(resource="f", parameter="passwd", value="old", changed_at=FUTURE_NS)


@pytest.fixture
def nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Nodes:
    cluster = Nodes(tmp_path)
    for module in (cibsecret, token_command, peer_requests):
        monkeypatch.setattr(module, "ask_peers", cluster.errand)
    return cluster


def values(nodes: Nodes) -> list[str | None]:
    return [secret.value for store in nodes.stores.values() for secret in store.all_secrets()]


@pytest.mark.parametrize(
    ("words", "value"), [(("set", "f", "passwd", "new"), "new"), (("delete", "f", "passwd"), None)]
)
def test_a_change_follows_a_version_that_only_another_node_has(
    nodes: Nodes, words: tuple[str, ...], value: str | None
) -> None:
    nodes.stores["n2"].merge([OLD])
    assert nodes.run(*words)[0] == 0
    assert values(nodes) == [value] * 3


def test_a_node_that_returns_does_not_bring_the_old_value_back(nodes: Nodes) -> None:
    for store in nodes.stores.values():
        store.merge([OLD])
    nodes.down.add("n3")
    assert nodes.run("set", "f", "passwd", "new")[0] == 0
    nodes.stores["n1"].merge(nodes.stores["n3"].all_secrets())
    nodes.stores["n3"].merge(nodes.stores["n1"].all_secrets())
    assert values(nodes) == ["new"] * 3


def test_sync_replaces_a_value_from_the_future(nodes: Nodes) -> None:
    nodes.stores["n1"].merge([Secret(resource="f", parameter="passwd", value="mine", changed_at=1)])
    nodes.stores["n2"].merge([OLD])
    assert nodes.run("sync")[0] == 0
    assert values(nodes) == ["mine"] * 3


def test_a_damaged_value_from_the_future_can_be_set_again(nodes: Nodes) -> None:
    nodes.stores["n2"].merge([OLD])
    (nodes.stores["n2"].directory / "f" / "passwd.sign").unlink()
    assert nodes.run("set", "f", "passwd", "new")[0] == 0
    assert values(nodes) == ["new"] * 3


def test_a_change_that_is_overtaken_fails(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    def overtake(environ: dict[str, str], work: courier.PeerTask, names: tuple[str, ...] | None) -> courier.PeerAnswers:
        if isinstance(work, courier.StoreSecretsRequest):
            nodes.stores["n2"].merge([OLD])
        return nodes.errand(environ, work, names)

    monkeypatch.setattr(cibsecret, "ask_peers", overtake)
    code, _, error = nodes.run("set", "f", "passwd", "new")
    assert code == 1 and "n2: the change of passwd of f did not take effect" in error


def test_a_token_from_the_future_is_revoked(nodes: Nodes) -> None:
    token = ApiToken(name="ci", user="root", scope="read", sha256="0" * 64, created_at=1, expires_at=2**40)
    for store in nodes.stores.values():
        store.merge([token.to_secret(FUTURE_NS)])
    CliRunner().invoke(token_command.token, ["revoke", "ci"], catch_exceptions=False)
    assert values(nodes) == [None] * 3


def test_closing_follows_a_closing_from_the_future(nodes: Nodes) -> None:
    nodes.stores["n2"].merge([SessionRevocation(user="anna", revoked_at=FUTURE_NS // 10**9).to_secret(FUTURE_NS)])
    CliRunner().invoke(access.console, ["close", "anna"], catch_exceptions=False)
    assert [build_registry(store.all_secrets()).revocations for store in nodes.stores.values()] == [
        {"anna": FUTURE_NS // 10**9 + 1}
    ] * 3


def test_overwriting_follows_what_is_stored(tmp_path: Path) -> None:
    store = SecretStore(tmp_path / "secrets")
    store.merge([OLD])
    (stored,) = store.overwrite([Secret(resource="f", parameter="passwd", value="new", changed_at=1)])
    assert store.all_secrets() == [stored] and stored.value == "new" and stored.changed_at > FUTURE_NS


def test_the_check_that_comes_later_counts() -> None:
    first, second = (
        DrillRecord(checks=(ServiceReadinessCheck(service="web", checked_at=at, nodes=()),)) for at in (2000, 1000)
    )
    assert first.with_updates(second) == second


@pytest.mark.parametrize(("first", "second"), [("fenced", "fencing-failed"), ("fencing-failed", "fenced")])
def test_the_fencing_that_comes_later_counts(tmp_path: Path, first: str, second: str) -> None:
    record = FencingRecordFile(tmp_path)
    for code, wall in ((first, 2000), (second, 1000)):
        record.on_report(code, {"target": "n2", "action": "off", "device": "bmc"}, wall)
    tried = (fencings.parse_record((tmp_path / fencings.FILE_NAME).read_bytes()) or {})["n2"]
    assert (tried.failed_at > tried.succeeded_at) == (second == "fencing-failed")
