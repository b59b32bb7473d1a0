"""An action that an agent lacks is reported before the commit, rather than discovered through an outage."""

from __future__ import annotations

import pytest

from tests.messages import has_message

from .shells import Shell


@pytest.mark.parametrize(
    ("lines", "note"),
    [
        (["primitive x Dummy", "clone c x meta promotable=true"], "c: ocf:heartbeat:Dummy has no action promote"),
        (["primitive x Dummy", "clone c x"], ""),
        (["primitive x ocf:pacemaker:Stateful", "clone c x meta promotable=true"], ""),
        (
            ["primitive x Dummy meta allow-migrate=true"],
            "x: allow-migrate has no effect, ocf:heartbeat:Dummy cannot be moved",
        ),
        (["primitive x ocf:pacemaker:Stateful meta allow-migrate=true"], ""),
        (["rsc_template t Dummy", "primitive x @t meta allow-migrate=true"], "cannot be moved while it runs"),
    ],
)
def test_an_action_that_the_agent_lacks_is_named(shell: Shell, lines: list[str], note: str) -> None:
    done = shell.configure(*lines)
    assert done.code == 0, done.err
    notes = [
        line
        for line in (done.err + done.out).splitlines()
        if has_message(line, "reasons.no-action") or "allow-migrate" in line
    ]
    assert [note in line for line in notes] == ([True] if note else [])
