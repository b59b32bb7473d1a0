"""The console's preview warns of what an agent rejects, and has no agent run for a restricted user."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Literal

import pytest

from quorate.model.boot import BootFacts, BootUnit
from quorate.model.messages.console_logins import AuthenticatedUser, NodeQuery
from quorate.model.readiness import AgentVerdict, ParameterProposal
from quorate.peer_requests.visitors.judge import ConsoleRequestRefused
from quorate.peer_requests.visitors.node_queries import require_permission
from quorate.tools.commands import agents, boot_check, change_check
from tests.console.site import METADATA, install_agents, running

from . import standing


def test_a_rejected_parameter_is_staged_with_a_warning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def reject(environ: object, proposals: Sequence[ParameterProposal]) -> list[AgentVerdict]:
        return [AgentVerdict(resource=item.resource, node=item.node, rejection="no such state") for item in proposals]

    install_agents(tmp_path / "ocf")
    monkeypatch.setenv("OCF_ROOT", str(tmp_path / "ocf"))
    monkeypatch.setattr(change_check, "ask_agents", reject)
    edit = {"do": "update", "id": "web", "parameters": {"state": "/typo"}}
    with running(tmp_path, standing.cluster()) as site:
        answer = site.edit(edit)
        assert answer.status == 201 and "no such state" in answer.text, answer.text


def test_a_new_unit_is_staged_with_the_warnings_of_the_shell(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    boot = BootFacts(units={"shop.service": BootUnit(is_enabled=True)})
    metadata = METADATA.replace("REQUIRED", "").replace("<actions>", '<actions><action name="stop" timeout="100s"/>')
    monkeypatch.setattr(boot_check, "ask_boot_facts", lambda *_: {"n2": boot})
    monkeypatch.setattr(agents, "metadata", lambda *_: metadata)
    with running(tmp_path, standing.cluster()) as site:
        answer = site.edit({"do": "create", "kind": "primitive", "id": "shop", "agent": "systemd:shop"})
    assert answer.status == 201, answer.text
    assert "systemctl disable shop.service" in answer.text and "shop.stop.timeout 100s" in answer.text


@pytest.mark.parametrize(
    "principal",
    [
        AuthenticatedUser(user="root", scope="operate"),
        AuthenticatedUser(user="anna", scope="configure", is_restricted=True),
    ],
)
@pytest.mark.parametrize("subject", ["verdicts", "boot"])
def test_who_may_not_have_the_nodes_asked(principal: AuthenticatedUser, subject: Literal["verdicts", "boot"]) -> None:
    with pytest.raises(ConsoleRequestRefused):
        require_permission(principal, NodeQuery(proof="", subject=subject))
