"""Tests of the one-time trial of each arbiter.

Problems are reported, and a witness is queried without being sent this node's state.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from unittest.mock import MagicMock

import pytest
from click.testing import CliRunner

from quorate.cli import arbiters
from quorate.host.arbiters import arbiter_client

from .answering import Service
from .surroundings import arbiter, surroundings


@pytest.fixture
def service() -> Iterator[Service]:
    with Service() as server:
        yield server


@pytest.fixture
def token(tmp_path: Path) -> str:
    path = tmp_path / "token"
    path.write_text("secret\n")
    path.chmod(0o600)
    return str(path)


def tried(tmp_path: Path, kind: str, **options: str) -> str:
    return arbiter_client.probe_arbiters((arbiter(kind, **options),), lambda: surroundings(tmp_path)).get(
        f"my-{kind}", ""
    )


@pytest.mark.parametrize("kind", ["lock", "witness"])
def test_a_working_arbiter_passes_with_one_read_only_request(
    tmp_path: Path, service: Service, token: str, kind: str
) -> None:
    assert tried(tmp_path, kind, url=service.url, token_file=token, insecure="true") == ""
    assert len(service.paths) == 1 and "state" not in service.paths[0]


def test_arbiter_problems_are_reported(tmp_path: Path, service: Service, token: str) -> None:
    defaults = {"token_file": token, "insecure": "true"}
    service.outcome = {"outcome": "?"}
    assert "does not match the request" in tried(tmp_path, "lock", url=service.url, **defaults)
    assert "refused" in tried(tmp_path, "lock", url="http://127.0.0.1:1", **defaults)
    assert "is not https" in tried(tmp_path, "lock", url=service.url, token_file=token)
    Path(token).chmod(0o644)
    assert "chmod 600" in tried(tmp_path, "lock", url=service.url, **defaults)
    (tmp_path / "ca.pem").write_text("nonsense")
    assert "holds no certificate" in tried(
        tmp_path, "lock", url="https://127.0.0.1:1", token_file=token, server_ca=str(tmp_path / "ca.pem")
    )


def test_an_objecting_command_is_reported_and_a_delay_is_not_tried(tmp_path: Path) -> None:
    assert tried(tmp_path, "command", command="/bin/false").startswith("it objects")
    assert tried(tmp_path, "command", command="/bin/true") == ""
    assert tried(tmp_path, "delay") == ""


@pytest.mark.parametrize("kind", ["lock", "witness"])
def test_the_wait_after_a_start_is_shown_and_refuses_no_change(
    tmp_path: Path, service: Service, token: str, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    service.outcome = service.outcome | {"outcome": "settling", "wait_ms": 41_200}
    settings = MagicMock(arbiters=(arbiter(kind, url=service.url, token_file=token, insecure="true"),))
    monkeypatch.setattr(arbiters, "ask", MagicMock())
    monkeypatch.setattr(arbiters, "places", MagicMock(load_settings=lambda _: settings))
    monkeypatch.setattr(arbiters, "node_context", lambda *_: surroundings(tmp_path))
    text, document = (
        CliRunner().invoke(arbiters.arbiters, ["--try", *options], standalone_mode=False)
        for options in ([], ["--json"])
    )
    assert f"my-{kind} ({kind}): NO VOTE YET: it has just started, and grants nothing new for 42 s more" in text.stdout
    assert (text.return_value, document.return_value, document.stdout) == (0, 0, "{}\n")


@pytest.mark.parametrize(
    "holder, detail, state",
    [
        ("n2", "another owner has it", "held by n2"),
        ("", "the service has restarted", "not granted"),
        ("n2", "it has just started, and grants nothing new for 42 s more", "NO VOTE YET"),
    ],
)
def test_a_vote_is_called_held_only_if_a_node_holds_it(holder: str, detail: str, state: str) -> None:
    row = {"nature": "vote", "word": "", "counts": False, "last": "held", "last_ms": 2000}
    assert arbiters._format_state(row | {"holder": holder, "detail": detail}, {}) == f"{state}, 2 s ago"
