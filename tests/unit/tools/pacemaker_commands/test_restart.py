"""crm_resource --restart waits only for its own resource, reports a timeout, and never leaves the resource stopped."""

from __future__ import annotations

import copy
import io
import os
import signal
import subprocess
import sys
import threading
from functools import partial
from pathlib import Path

import pytest
from lxml import etree

from quorate.core.scheduler import unpack
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.tools.commands import resources
from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands import execute
from tests.build import history, live_cib, primitive
from tests.unit.tools.fake_manager import FakeManager

from .attributes_live_helpers import run

STOP = b""" <lrm_rsc_op id="web_last_0" operation_key="web_stop_0" operation="stop" call-id="9" rc-code="0" op-status="0"
 interval="0" transition-key="2:2:0:u" transition-magic="0:0;2:2:0:u"/>"""


class Busy(FakeManager):
    """A manager that is never idle, or always with `idle`. Its resource stops and starts on request, unless `stuck`."""

    def __init__(self, directory: str, *, idle: bool = False, stuck: bool = False) -> None:
        super().__init__(directory)
        self.idle = idle
        self.stuck = stuck
        self.waited = threading.Event()
        self.running = self.cib.root.find(".//lrm_rsc_op")

    @property
    def role(self) -> str | None:
        pair = self.cib.root.find(".//nvpair[@name='target-role']")
        return None if pair is None else pair.get("value")

    def _work(self, request: protocol.Request) -> protocol.Answer:
        if isinstance(request, protocol.WaitIdle):
            self.waited.set()
            return protocol.Reply(
                serial=request.serial, rc=0 if self.idle else 124, message="the cluster is not idle yet"
            )
        answer = super()._work(request)
        if isinstance(request, protocol.CibChange) and not self.stuck:
            history = self.cib.root.find(".//lrm_resource")
            assert history is not None and self.running is not None
            stopped = Cib.parse(b"<cib><configuration/><status>" + STOP + b"</status></cib>").status[0]
            history[:] = [stopped if self.role == "Stopped" else self.running]
        return answer


def test_others_that_are_busy_do_not_keep_it_down(tmp_path: Path) -> None:
    with Busy(str(tmp_path)) as manager:
        assert run(manager, "crm_resource", "--restart", "-r", "web")[0] == 0
        assert manager.role is None


def test_a_clones_primitive_is_all_of_its_instances() -> None:
    """Only instance 0 has stopped. The others would never be restarted if the target role were restored now."""
    status = "".join(
        f'<node_state id="{n}" uname="n{n}" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="{n}"><lrm_resources>'
        f'<lrm_resource id="web" type="Dummy" class="ocf" provider="pacemaker"><lrm_rsc_op id="web_last_0" operation_key="web_{done}_0" '
        f'operation="{done}" call-id="5" rc-code="0" op-status="0" interval="0" transition-key="1:1:0:u" transition-magic="0:0;1:1:0:u"/>'
        "</lrm_resource></lrm_resources></lrm></node_state>"
        for n, done in ((1, "stop"), (2, "start"))
    )
    cluster = unpack(
        etree.fromstring(
            '<cib have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>'
            '<clone id="c"><primitive id="web" class="ocf" provider="pacemaker" type="Dummy"/></clone></resources><constraints/>'
            f"</configuration><status>{status}</status></cib>"
        ),
        0,
    )
    for name in ("web", "web:0", "web:1", "c"):
        assert resources.count_active(cluster, name) == (1, 0) and [
            node.name for node in resources.running_nodes(cluster, name)
        ] == ["n2"]


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_clones_primitive_is_found_on_each_node(tmp_path: Path, node: str) -> None:
    """A restart in a file is refused only after the resource has been found running."""
    running = history("web", ("start", 0, 0))
    path, errors = tmp_path / "cib.xml", io.StringIO()
    path.write_bytes(
        etree.tostring(live_cib(f'<clone id="c">{primitive("web")}</clone>', status={1: running, 2: running}))
    )
    args = ["--restart", "-r", "web", "--node", node]
    execute(Invocation(name="crm_resource", args=args, out=errors, err=errors, environ={"CIB_file": str(path)}))
    assert "needs a running cluster" in errors.getvalue()


def test_a_resource_that_somebody_else_is_stopping_is_left_alone(tmp_path: Path) -> None:
    """It may be another restart. Restoring the target role seen now would keep the resource stopped permanently."""
    with Busy(str(tmp_path), idle=True, stuck=True) as manager:
        assert run(manager, "crm_resource", "-r", "web", "--meta", "-p", "target-role", "-v", "Stopped")[0] == 0
        changes = sum(isinstance(request, protocol.CibChange) for request in manager.asked)
        code, _, err = run(manager, "crm_resource", "--restart", "-r", "web")
        assert code == 107 and "web is being stopped" in err
        assert changes == sum(isinstance(request, protocol.CibChange) for request in manager.asked)


def test_an_agent_may_ask_for_its_promotion_later(tmp_path: Path) -> None:
    """The promotion score arrives with a later monitor, and until then the cluster is idle."""
    with Busy(str(tmp_path), idle=True) as manager:
        manager.running, promoted = copy.deepcopy(manager.running), manager.running
        assert promoted is not None
        promoted.set("operation", "promote")
        promoted.set("operation_key", "web_promote_0")
        clone = etree.fromstring(
            '<clone id="c"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes></clone>'
        )
        web = manager.cib.configuration.find("resources/primitive")
        assert web is not None
        web.addprevious(clone)
        clone.append(web)
        manager.cib.invalidate_caches()
        assert "Promoted: [ node1 ]" in run(manager, "crm_mon", "-1")[1]
        assert run(manager, "crm_resource", "--restart", "-r", "c")[0] == 0
        assert "Promoted: [ node1 ]" not in run(manager, "crm_mon", "-1")[1]


@pytest.mark.parametrize(("idle", "words"), [(True, ()), (False, ("--timeout=1ms",))])
def test_a_resource_that_does_not_stop_gives_a_timeout_error(
    tmp_path: Path, idle: bool, words: tuple[str, ...]
) -> None:
    with Busy(str(tmp_path), idle=idle, stuck=True) as manager:
        code, _, err = run(manager, "crm_resource", "--restart", "-r", "web", *words)
        assert code == 124 and "web has not stopped" in err and "quorate explain web" in err
        assert manager.role is None


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP, signal.SIGINT])
def test_an_interrupted_restart_restores_the_target_role(tmp_path: Path, number: signal.Signals) -> None:
    with Busy(str(tmp_path), stuck=True) as manager:
        words = [sys.executable, "-m", "quorate.tools.pacemaker_commands", "crm_resource", "--restart", "-r", "web"]
        # The signal may be ignored if the tests run in the background.
        heeds = partial(signal.signal, number, signal.SIG_DFL)
        with subprocess.Popen(words, env={**os.environ, "QUORATE_RUN": manager.directory}, preexec_fn=heeds) as command:
            try:
                assert manager.waited.wait(60) and manager.role == "Stopped"
                command.send_signal(number)
                assert command.wait(60) == 128 + number
            finally:
                command.kill()
        assert manager.role is None
