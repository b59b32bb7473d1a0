"""The console's preview warns of what an agent rejects, and has no agent run for a restricted user."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest

from quorate.model.messages.visits import AuthenticatedUser, NodeQuery
from quorate.model.readiness import AgentVerdict, ParameterProposal
from quorate.peer_requests.visitors.judge import ConsoleRequestRefused
from quorate.peer_requests.visitors.node_queries import require_permission
from quorate.tools.commands import change_check
from tests.console.site import install_agents, running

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


@pytest.mark.parametrize(
    "principal",
    [
        AuthenticatedUser(user="root", scope="operate"),
        AuthenticatedUser(user="anna", scope="configure", is_restricted=True),
    ],
)
def test_who_may_not_have_an_agent_run(principal: AuthenticatedUser) -> None:
    with pytest.raises(ConsoleRequestRefused):
        require_permission(principal, NodeQuery(proof="", subject="verdicts"))
