"""An upgrade replaces the files under a running node, so its processes must preload what they need later."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from quorate.model.settings import Settings
from quorate.supervisor import preloading
from tests import build
from tests.waiting import PATIENCE_SECONDS

SETTINGS = (
    build.settings_toml("", nodes=2, network="127.0.0")
    + """
[[arbiters]]
name = "gateway"
kind = "reference"
options = { addresses = "127.0.0.9" }

[[arbiters]]
name = "people"
kind = "manual"
"""
)

# A group, a promotable clone, a constraint, and a lost node with a history.
CIB = b"""<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1" dc-uuid="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o-s" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><group id="g"><primitive id="a" class="ocf" provider="heartbeat" type="Dummy"/></group>
<clone id="c"><meta_attributes id="m"><nvpair id="m-p" name="promotable" value="true"/></meta_attributes>
<primitive id="b" class="ocf" provider="pacemaker" type="Stateful"/></clone></resources>
<constraints><rsc_colocation id="l" rsc="g" with-rsc="c" with-rsc-role="Promoted" score="INFINITY"/></constraints></configuration><status>
<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/>
<node_state id="2" uname="n2" in_ccm="false" crmd="offline" join="down" expected="member"><lrm id="2"><lrm_resources>
<lrm_resource id="a" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="a_last_0" operation_key="a_start_0" operation="start"
 transition-key="1:1:0:k" transition-magic="0:0;1:1:0:k" call-id="5" rc-code="0" op-status="0" interval="0" on_node="n2"/></lrm_resource>
</lrm_resources></lrm></node_state></status></cib>"""

PROGRAM = f"""
import contextlib, importlib, sys
from quorate.host import clock
from quorate.supervisor import preloading
from quorate.model.agents import AgentError, parse_metadata
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.words import in_words

chosen = Settings.parse({SETTINGS!r}, "test")
for module in preloading.shared_modules(chosen):
    importlib.import_module(module)
before = set(sys.modules)
worker = importlib.import_module("quorate.host.scheduler.worker")
graph, _ = worker.schedule({CIB!r}, clock.wall())
assert len(graph.synapses) > 3, graph
importlib.import_module("quorate.host.arbiters.reference")
assert in_words(say("manager.no-answer")) == "no answer"
with contextlib.suppress(AgentError):
    parse_metadata(b"no XML")
assert in_words(say("refusals.not-idle")) == "the cluster is not idle yet"
print(*sorted(name for name in set(sys.modules) - before if name.startswith("quorate.")))
"""


def test_a_first_decision_loads_no_more_of_this_program() -> None:
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False
    )
    assert (done.stdout, done.stderr) == ("\n", "")


def test_remote_node_support_is_preloaded_if_there_are_remote_nodes(tmp_path: Path) -> None:
    chosen = Settings.parse(f'state_dir = "{tmp_path}"\n{SETTINGS}', "test")
    (tmp_path / "cib").mkdir()
    (tmp_path / "cib" / "cib-1.xml").write_bytes(CIB)
    assert "quorate.host.remote.calls" not in preloading.shared_modules(chosen)
    (tmp_path / "cib" / "journal-1").write_bytes(
        b'<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>'
    )
    assert "quorate.host.remote.calls" in preloading.shared_modules(chosen)
