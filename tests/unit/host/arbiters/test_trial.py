"""Tests of the one-time trial of each arbiter.

Problems are reported, and a witness is queried without being sent this node's state.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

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
