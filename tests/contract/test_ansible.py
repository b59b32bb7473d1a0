"""Test the collection in ansible/ with the distribution's ansible-core on a CIB file. `make demo ONLY=ansible` uses live
nodes.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

import pytest

from tests.machines.plays.controller import EXAMPLE, Controller, installed
from tests.unit.tools.apply.desk import Desk, document

MODULES = ("cluster", "facts", "machine", "node", "resource")
PASSWORD = "a \"b\" \\ 'c' $d"


@pytest.fixture
def controller(tmp_path: Path) -> Controller:
    commands = installed()
    if commands is None:
        pytest.skip("ansible-core is not installed")
    return Controller(commands, tmp_path)


def test_ansible_doc_shows_each_module(controller: Controller) -> None:
    shown = controller.run("ansible-doc", "--json", *(f"quorate.ha.{name}" for name in MODULES))
    pages = json.loads(shown.output)
    assert [page["doc"]["module"] for page in pages.values() if page["examples"] and page["return"]] == list(MODULES)
    assert {"document", "max_outage", "force"} <= set(pages["quorate.ha.cluster"]["doc"]["options"])


def test_modules_are_idempotent_and_predict_the_outage(
    controller: Controller, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    desk = Desk(tmp_path, monkeypatch)
    desk.applied(document())
    job = {
        "name": "job",
        "agent": "Dummy",
        "secret_params": {"fake": PASSWORD},
        "operations": [{"name": "monitor", "interval": "10s"}],
    }
    tasks = [
        {"quorate.ha.node": {"name": "node2", "standby": True, "wait": 0}},
        {"quorate.ha.resource": job},
        {"quorate.ha.resource": job},
        {"quorate.ha.cluster": {"resources": "primitive address IPaddr2 params ip=10.0.0.101"}, "check_mode": True},
        {"quorate.ha.cluster": {"settings": {"clutser": "test"}}, "ignore_errors": True},
    ]
    environment = {**desk.shell.environ, "PATH": f"{Path(sys.executable).parent}:/usr/bin:/bin"}
    playbook = tmp_path / "book.json"
    playbook.write_text(
        json.dumps([{"hosts": "web", "gather_facts": False, "environment": environment, "tasks": tasks}])
    )
    host_vars = {
        "ansible_connection": "local",
        "ansible_python_interpreter": sys.executable,
        "ansible_remote_tmp": str(tmp_path / "remote"),
    }
    result = controller.play(playbook, {"here": host_vars}, "--diff")
    assert (result.code, result.changed) == (0, {"here": 3}), result.output
    assert "[WARNING]: Predicted outage: address about" in result.words and "+ params ip=10.0.0.101" in result.words
    assert "clutser: unknown key; did you mean 'cluster'? Nothing was changed." in result.words
    assert desk.command("crm_resource", "-r", "job", "-g", "fake") == f"{PASSWORD}\n" and "$d" not in result.output
    assert "standby=on" in desk.crm("configure show") and "10.0.0.101" not in desk.crm("configure show")


def test_the_example_and_its_role_can_be_read(controller: Controller) -> None:
    result = controller.run(
        "ansible-playbook", "--inventory", str(EXAMPLE.with_name("inventory.yml")), "--list-tasks", str(EXAMPLE)
    )
    assert result.code == 0 and "Apply the document" in result.output, result.output
