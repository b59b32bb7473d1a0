"""On a live cluster, the shell does not remove running resources as a side effect, and does not prompt unexpectedly."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.shell.configuration import StagedCib
from tests.unit.tools.shell.shells import install_agents

from .fake_manager import FakeManager

OTHERS = b"primitive other ocf:pacemaker:Dummy\nproperty stonith-enabled=false\n"


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[FakeManager]:
    with FakeManager(str(tmp_path)) as fake:
        assert crm(fake, "-F", "configure", "property", "stonith-enabled=false")[0] == 0
        yield fake


def resources(manager: FakeManager) -> list[str]:
    return [str(name) for name in manager.cib.configuration.xpath("resources/primitive/@id")]  # type: ignore[union-attr]


def crm(manager: FakeManager, *words: str, stdin: bytes = b"", at_terminal: bool = False) -> tuple[int, str, str]:
    agents = Path(manager.directory) / "ocf"  # the test's own agents, not those installed on this machine
    if not agents.exists():
        install_agents(agents)
    environ = {"QUORATE_RUN": manager.directory, "OCF_ROOT": str(agents)}
    call, out, err = capturing_invocation("crm", *words, environ=environ, stdin=stdin)
    call.interactive = call.stdin_is_tty = at_terminal
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


@pytest.mark.parametrize(
    "words", [("erase",), ("load", "replace", "-"), ("load", "push", "-"), ("filter", "sed /web/d"), ("delete", "web")]
)
def test_running_resources_are_not_removed_as_a_side_effect(manager: FakeManager, words: tuple[str, ...]) -> None:
    code, _, err = crm(manager, "configure", *words, stdin=OTHERS)
    assert code == 1 and "web is running on node1; stop it first: crm resource stop web" in err
    assert resources(manager) == ["web"]
    assert crm(manager, "-F", "configure", *words, stdin=OTHERS)[0] == 0
    assert "web" not in resources(manager)


@pytest.mark.parametrize("words", ["--force web", "-f web", "web -f"])
def test_one_object_that_is_deleted_by_force(manager: FakeManager, words: str) -> None:
    assert crm(manager, "configure", "delete", *words.split())[0] == 0
    assert "web" not in resources(manager)


@pytest.mark.parametrize("interruption", [KeyboardInterrupt, SystemExit])
def test_an_interrupted_deletion_leaves_nothing_stopped(
    manager: FakeManager, monkeypatch: pytest.MonkeyPatch, interruption: type[BaseException]
) -> None:
    commit = StagedCib.commit

    def commit_and_interrupt(staged: StagedCib, **options: bool) -> None:
        monkeypatch.undo()
        commit(staged, **options)
        assert b"before-removal" in manager.cib.serialize()
        raise interruption

    monkeypatch.setattr(StagedCib, "commit", commit_and_interrupt)
    with pytest.raises(interruption):
        crm(manager, "-F", "configure", "delete", "web")
    assert resources(manager) == ["web"] and b"before-removal" not in manager.cib.serialize()


def test_a_command_at_a_terminal_commits_without_a_question(manager: FakeManager) -> None:
    """When lines are pasted, a prompt would swallow the next one."""
    assert crm(manager, "configure", "property", "maintenance-mode=true", at_terminal=True)[0] == 0
    assert b'name="maintenance-mode"' in manager.cib.serialize()


def test_levels_may_be_shortened(manager: FakeManager) -> None:
    assert "web" in crm(manager, "res", "status")[1]
    assert "primitive web" in crm(manager, "conf", "show", "web")[1]
    assert "there is no such command" in crm(manager, "co", "show")[2]  # ambiguous: configure or corosync


def test_a_fail_count_is_set_to_nothing_but_0(manager: FakeManager) -> None:
    assert crm(manager, "resource", "failcount", "web", "set", "node1", "0")[0] == 0
    code, _, err = crm(manager, "resource", "failcount", "web", "set", "node1", "7")
    assert code == 1 and "can only be set to 0" in err


def test_options_of_crm_mon_are_taken(manager: FakeManager) -> None:
    assert (
        "Inactive" in crm(manager, "status", "--inactive")[1] or "Full List" in crm(manager, "status", "--inactive")[1]
    )


class Rivals(FakeManager):
    """A manager with concurrent changes.

    The status changes before every request to change the CIB. Before the next `rivals` of them, another resource is
    created as well.
    """

    rivals = 0
    updates = 0

    def _work(self, request: protocol.Request) -> protocol.Answer:
        if isinstance(request, protocol.CibChange):
            self.updates += 1
            xml = f'<node_state id="2" uname="node2" crm-debug-origin="{self.updates}"/>'.encode()
            super()._work(protocol.CibChange(serial=0, request="", kind="modify", section="status", xml=xml))
        if isinstance(request, protocol.CibChange) and self.rivals:
            self.rivals -= 1
            xml = f'<primitive id="rival{self.rivals}" class="ocf" provider="pacemaker" type="Dummy"/>'.encode()
            super()._work(protocol.CibChange(serial=0, request="", kind="create", section="resources", xml=xml))
        return super()._work(request)


def test_commands_of_several_administrators_at_once_all_count(tmp_path: Path) -> None:
    with Rivals(str(tmp_path)) as manager:
        crm(manager, "-F", "configure", "property", "stonith-enabled=false")
        manager.rivals = 9
        assert crm(manager, "configure", "primitive", "mine", "ocf:pacemaker:Dummy")[0] == 0
        assert set(resources(manager)) == {"web", "mine", *(f"rival{number}" for number in range(9))}


GROUPED, DELETED = ("group", "g", "web"), ("delete", "--force", "web")


@pytest.mark.parametrize(
    ("mine", "theirs"),
    [
        (GROUPED, ("resource", "param", "web", "set", "fake", "3")),  # the group would hold web as it was read
        (DELETED, ("resource", "param", "web", "set", "fake", "3")),
        (GROUPED, ("configure", *DELETED)),
        (("property", "stonith-enabled=no"), ("configure", "property", "stonith-enabled=0")),
    ],
)
def test_a_change_undoes_none_that_came_in_between(
    manager: FakeManager, monkeypatch: pytest.MonkeyPatch, mine: tuple[str, ...], theirs: tuple[str, ...]
) -> None:
    assert crm(manager, "resource", "param", "web", "set", "fake", "1")[0] == 0
    prepare_commit = StagedCib.prepare_commit
    after: list[bytes] = []

    def late(staged: StagedCib, **how: bool) -> bytes:
        monkeypatch.undo()
        assert crm(manager, *theirs)[0] == 0
        after.append(manager.cib.serialize())
        return prepare_commit(staged, **how)

    monkeypatch.setattr(StagedCib, "prepare_commit", late)
    code, _, err = crm(manager, "configure", *mine)
    assert code and "changed by somebody else" in err and "same places" in err
    assert after == [manager.cib.serialize()]


def test_the_same_concurrent_change_is_not_a_conflict(manager: FakeManager, monkeypatch: pytest.MonkeyPatch) -> None:
    """This happens when a script runs on all nodes."""
    commit = StagedCib.commit

    def late(staged: StagedCib, **how: bool) -> None:
        monkeypatch.undo()
        assert crm(manager, "configure", "property", "stonith-enabled=no")[0] == 0
        commit(staged, **how)

    monkeypatch.setattr(StagedCib, "commit", late)
    assert crm(manager, "configure", "property", "stonith-enabled=no")[0] == 0
