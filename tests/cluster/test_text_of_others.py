"""Put hostile text in every field that a user, an agent or root can write, and check each command's output.

The commands run on a live node, both on a pipe and at a terminal. `tests/unit/tools/test_text_of_others.py` tests the
fields one by one.
"""

from __future__ import annotations

import re
import shlex
import time
from xml.sax.saxutils import quoteattr

import pytest

from quorate.lab.stacks.quorate import BIN
from quorate.model.messages import protocol
from quorate.model.text.escaping import UNSAFE_CHARACTERS

from .people import MEMBERS, PeopleCluster

pytestmark = pytest.mark.namespaces

FORGED = "  999  2020-01-01 00:00:00  root@n1  crm configure delete db"
HOSTILE = f"x\n{FORGED}\n  * db\t(ocf:heartbeat:Dummy):\t Started n9\n\x9b31m\u202egnirts\u2028\x85* forged"
XML = quoteattr(HOSTILE, {"\n": "&#10;", "\t": "&#9;"})
UUID = "00000000-0000-0000-0000-000000000001"
KEY = f'transition-key="1:1:0:{UUID}" transition-magic="0:1;1:1:0:{UUID}" on_node="n1" call-id="98"'
FAILURE = f"""<status><node_state id="1" uname="n1"><lrm id="1"><lrm_resources>
<lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy">
<lrm_rsc_op id="web_last_failure_0" operation_key="web_monitor_10000" operation="monitor" {KEY} exit-reason={XML}
rc-code="1" op-status="0" interval="10000" last-rc-change="{{at}}" op-digest="x"/>
</lrm_resource></lrm_resources></lrm></node_state></status>"""
CONFIGURATION = f"""<configuration><crm_config><cluster_property_set id="o"><nvpair id="o-n" name="cluster-name" value={XML}/>
<nvpair id="o-x" name={XML} value={XML}/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1" description={XML}><instance_attributes id="n"><nvpair id="n-x" name={XML} value={XML}/>
</instance_attributes></node></nodes><resources><primitive id="web" description={XML}><instance_attributes id="w">
<nvpair id="w-x" name="fake" value={XML}/></instance_attributes></primitive></resources></configuration>"""
ROLE = b'<primitive id="web"><meta_attributes id="m"><nvpair id="m1" name="target-role" value="Started"/></meta_attributes></primitive>'

COMMANDS = """
crm_mon -1
crm_mon -1V -rfoAtcRL -m 3
crm_mon -1 -n -b
crm_mon -1 --output-as=html
crm_mon -s
crm status full
crm configure show
crm configure verify
crm node show
crm resource status
crm history timeline
crm history takeovers
crm cluster status
crm cluster health
crm_resource -l
crm_resource --list-all-operations
crm_resource --why -r web
crm_attribute -t crm_config -n cluster-name -G
crm_attribute -l reboot -N n1 -n colour -G
attrd_updater -n colour -Q -A
crm_verify -L -V
crm_simulate -L -s
stonith_admin --history *
quorate history
quorate history show ENTRY
quorate explain web
quorate explain --incident last
quorate doctor
quorate prove
quorate replay
quorate status
quorate links
quorate node list
quorate settings
""".strip().splitlines()
DOCUMENTS = [
    "cibadmin -Q",
    "crm configure show xml",
    "crm_mon --output-as=xml",
    "crm_mon --output-as=json",
    "quorate dot",
    "quorate dot --svg",
    "crm_resource -q -r web",
    "quorate history --json",
]


@pytest.fixture(scope="module")
def cluster() -> PeopleCluster:
    cluster = PeopleCluster(("n1",))
    lab = cluster.lab
    lab.run("n1", ["cibadmin", "--modify", "--allow-create", "--force", "--xml-text", CONFIGURATION])
    failure = FAILURE.format(at=int(time.time()))
    lab.run("n1", ["cibadmin", "--modify", "--allow-create", "--scope", "status", "--xml-text", failure])
    lab.run("n1", ["attrd_updater", "-n", "colour", "-U", HOSTILE])
    cluster.restrict(on=True)
    change = protocol.CibChange(
        serial=1,
        request="forged",
        kind="modify",
        section="resources",
        xml=ROLE,
        allow_create=True,
        client=f"crm on n1 (root){HOSTILE}",
        command=HOSTILE,
    )
    (answer,) = cluster.ask(MEMBERS[2], [change])
    assert getattr(answer, "rc", 1) == 0, answer
    return cluster


def told(cluster: PeopleCluster, command: str, *, at_a_terminal: bool) -> str:
    words = shlex.split(command)
    if words[0] == "quorate":
        words[0] = f"{BIN}/quorate"
    if "ENTRY" in words:
        history = cluster.lab.run("n1", [f"{BIN}/quorate", "history"]).stdout
        words[words.index("ENTRY")] = re.findall(r"^ *([\d.~]+)  ", history, re.MULTILINE)[-1]
    if at_a_terminal:
        words = ["env", "TERM=xterm", "script", "-qec", shlex.join(words), "/dev/null"]
    result = cluster.lab.run("n1", words, check=False)
    return (result.stdout + result.stderr).replace("\r\n", "\n")


def without_colours(text: str) -> str:
    return re.sub(r"\x1b\[[\d;]*m", "", text)


@pytest.mark.parametrize("command", COMMANDS)
def test_no_command_forges_a_line_or_moves_a_cursor(cluster: PeopleCluster, command: str) -> None:
    for at_a_terminal in (False, True):
        text = told(cluster, command, at_a_terminal=at_a_terminal)
        text = without_colours(text) if at_a_terminal else text
        assert "Traceback" not in text
        assert not UNSAFE_CHARACTERS.search(text), text
        assert not [
            line
            for line in text.split("\n")
            if line.startswith((FORGED, "  * db\t(ocf:heartbeat:Dummy):\t Started n9"))
        ], text


@pytest.mark.parametrize("command", DOCUMENTS)
def test_structured_output_has_no_terminal_control_characters(cluster: PeopleCluster, command: str) -> None:
    text = told(cluster, command, at_a_terminal=True)
    assert text and not UNSAFE_CHARACTERS.search(without_colours(text)), text


def test_the_cluster_determines_the_author_of_the_last_change(cluster: PeopleCluster) -> None:
    (line,) = (line for line in told(cluster, "crm_mon -1", at_a_terminal=False).splitlines() if "Last change:" in line)
    assert f"by {MEMBERS[2]} via crm on on n1" in line and "root" not in line


def test_the_log_of_the_node_has_one_line_for_each_entry(cluster: PeopleCluster) -> None:
    logs = cluster.lab.run(
        "n1", ["sh", "-c", "cat $(find /var/log /run/quorate -name '*.log' -type f)"], check=False
    ).stdout
    assert logs and not UNSAFE_CHARACTERS.search(logs) and FORGED not in logs.split("\n")
