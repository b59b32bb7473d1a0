"""A lock that is created by command reboots a node whose services do not stop. Other locks stay as they are."""

from types import SimpleNamespace

import pytest

from quorate.console.actions import editing
from quorate.console.configuration_values import Edit
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolve_resource
from tests.build import cib_xml
from tests.unit.tools.apply.desk import Desk

from .shells import install_agents

LOCK = "primitive lock ocf:quorate:lock params url=https://lock.example.net"


@pytest.fixture
def shell(tmp_path, monkeypatch):
    shell = Desk(tmp_path, monkeypatch).shell
    install_agents(shell.agents, {("quorate", "lock"): [("url", True), ("on_loss", False)]})
    assert shell.configure("property stonith-enabled=false").code == 0
    return shell


def on_loss(done):
    assert done.code == 0, done.err
    return resolve_resource(done.find(".//primitive[@id='lock']")).parameters().get("on_loss")


def test_a_new_lock_reboots_and_says_so(shell):
    done = shell.configure(LOCK)
    assert on_loss(done) == "reboot" and "on_loss=reboot" in done.out + done.err


def test_a_given_value_stays(shell):
    assert on_loss(shell.configure(f"{LOCK} on_loss=nothing")) == "nothing"


def test_the_value_of_a_template_stays(shell):
    template = LOCK.replace("primitive lock", "rsc_template locks")
    assert on_loss(shell.configure(f"{template} on_loss=nothing", "primitive lock @locks")) == "nothing"


def test_a_loaded_or_changed_lock_gets_nothing(shell, tmp_path):
    (tmp_path / "lock.crm").write_text(LOCK)
    assert on_loss(shell.configure(f"load update {tmp_path}/lock.crm")) is None
    assert on_loss(shell.configure("set lock.url https://other.example.net")) is None


def test_a_lock_from_the_console_reboots():
    cib = Cib.parse(cib_xml("").encode())
    registry = SimpleNamespace(resolve_agent_name=lambda name: name.split(":"))
    edit = Edit(do="create", kind="primitive", id="lock", agent="ocf:quorate:lock", parameters={"url": "https://a"})
    assert editing._create(cib, edit, registry)
    assert len(cib.find_configured("lock").findall("instance_attributes")) == 1
    assert resolve_resource(cib.find_configured("lock")).parameters() == {"url": "https://a", "on_loss": "reboot"}
