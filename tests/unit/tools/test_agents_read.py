"""Stock resource agents must find what they expect in the commands' output.

The tests run the agents' own text filters in a shell.
"""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

from .fake_manager import FakeManager

PROMOTED = """<lrm_rsc_op id="db_monitor_3000" operation_key="db_monitor_3000" operation="monitor" call-id="8" rc-code="8" op-status="0"
 transition-key="3:3:8:u" transition-magic="0:8;3:3:8:u" interval="3000"/>"""
UNDER_WAY = """<lrm_rsc_op id="db_last_0" operation_key="db_{task}_0" operation="{task}" call-id="-1" rc-code="193" op-status="-1"
 transition-key="4:4:0:u" transition-magic="-1:193;4:4:0:u" interval="0"/>"""
CLUSTER = """<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" dc-uuid="1">
<configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<clone id="db-clone"><meta_attributes id="m"><nvpair id="mp" name="promotable" value="true"/></meta_attributes>
<primitive id="db" class="ocf" provider="heartbeat" type="galera"/></clone></resources><constraints/></configuration>
<status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
<lrm id="1"><lrm_resources><lrm_resource id="db" class="ocf" provider="heartbeat" type="galera">{operations}</lrm_resource>
</lrm_resources></lrm><transient_attributes id="1"><instance_attributes id="s1"><nvpair id="s1c" name="rmq-cookie" value="a b"/>
</instance_attributes></transient_attributes></node_state>
<node_state id="2" uname="n2" in_ccm="true" crmd="online" join="member" expected="member"><transient_attributes id="2">
<instance_attributes id="s2"><nvpair id="s2c" name="rmq-cookie" value="c"/></instance_attributes></transient_attributes></node_state>
</status></cib>"""

GALERA = 'grep -q -i -E "resource.*id=\\"db\\".*role=\\"(Promoted|Master)\\".*active=\\"true\\".*orphaned=\\"false\\".*failed=\\"false\\""'
REDIS = re.sub(r"\.\*(role|active|orphaned|failed)", r".* \1", GALERA)
PGSQL = 'out=$(cat); printf "${out}\\n" | grep -q -i -E "<resource id=\\"db\\" .* role=\\"(Promoted|Master)\\""'
PGSQL_ONLINE = 'out=$(cat); printf "${out}\\n" | grep -q -i "<node name=\\"n2\\" .* online=\\"true\\""'


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[FakeManager]:
    with FakeManager(str(tmp_path)) as fake:
        yield fake


def with_operations(manager: FakeManager, operations: str) -> None:
    manager.cib = Cib.parse(CLUSTER.format(operations=operations).encode())


def ask(manager: FakeManager, *words: str) -> str:
    call, out, err = capturing_invocation(*words, environ={"QUORATE_RUN": manager.directory})
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    return out.getvalue()


def search(text: str, pipeline: str) -> tuple[int, str]:
    done = subprocess.run(["bash", "-c", pipeline], input=text, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout


@pytest.mark.parametrize("form", ["--output-as=xml", "--as-xml"])
@pytest.mark.parametrize("agent", [GALERA, REDIS, PGSQL])
def test_an_instance_is_promoted_only_when_its_promotion_is_done(manager: FakeManager, agent: str, form: str) -> None:
    for operations, is_promoted in (
        (PROMOTED, True),
        (PROMOTED + UNDER_WAY.format(task="promote"), False),
        ("", False),
    ):
        with_operations(manager, operations)
        assert (search(ask(manager, "crm_mon", "-1", form), agent)[0] == 0) is is_promoted


def test_the_configuration_may_come_through_a_pipe_without_a_schema() -> None:
    """ocf-shellfuncs passes the CIB in this way for an agent in a container."""
    reader, writer = os.pipe()
    with open(writer, "w") as pipe:
        pipe.write(CLUSTER.format(operations=PROMOTED).replace("pacemaker-3.9", "none"))
    try:
        call, out, err = capturing_invocation("crm_mon", "-1X", environ={"CIB_file": f"/dev/fd/{reader}"})
        assert pacemaker_commands.execute(call) == 0, err.getvalue()
    finally:
        os.close(reader)
    assert search(out.getvalue(), GALERA)[0] == 0


@pytest.mark.parametrize(
    ("task", "role"), [("start", "Starting"), ("promote", "Promoting"), ("demote", "Demoting"), ("stop", "Stopping")]
)
def test_the_role_shows_a_pending_operation(manager: FakeManager, task: str, role: str) -> None:
    with_operations(manager, UNDER_WAY.format(task=task))
    document = ask(manager, "crm_mon", "--output-as=xml")
    assert (
        f'<resource id="db" resource_agent="ocf:heartbeat:galera" role="{role}"' in document
        and ' pending="Pro' not in document
    )


def test_a_warning_with_a_percent_sign_hides_nothing_from_a_shells_printf(manager: FakeManager) -> None:
    with_operations(manager, PROMOTED)
    manager.banners = ("90 % of the disk is full: 100%",)
    document = ask(manager, "crm_mon", "-1V", "--output-as=xml")
    assert "90 % of the disk" in document
    assert search(document, PGSQL)[0] == 0 and search(document, PGSQL_ONLINE)[0] == 0


def test_values_are_cut_out_of_the_configuration_line_by_line(manager: FakeManager) -> None:
    """The RabbitMQ cluster agent does this."""
    with_operations(manager, "")
    output = ask(manager, "cibadmin", "-Q", "--xpath", "//node_state[@crmd='online']//nvpair[@name='rmq-cookie']")
    assert search(output, 'grep rmq-cookie | sed -n -e "s/^.*value=.\\(.*\\)\\".*$/\\1/p"') == (0, "a b\nc\n")


def test_the_agent_of_the_dlm_sees_that_fencing_is_under_way(manager: FakeManager) -> None:
    record = protocol.FenceRecord(
        id="1",
        target="n2",
        action="reboot",
        origin="n1",
        client="dlm",
        executor="n1",
        device="fd",
        state="pending",
        reason="",
        cause="",
        began_at=1,
        ended_at=0,
    )
    for records, code in (((), 1), ((record,), 0)):
        manager.fences = records
        assert (
            search(
                ask(manager, "stonith_admin", "-H", "*", "--output-as", "xml"), "grep -q 'extended-status=\"pending\"'"
            )[0]
            == code
        )


def test_a_listed_operation_ends_with_its_state(manager: FakeManager) -> None:
    """The Azure events agents read the last word of each line."""
    with_operations(manager, PROMOTED + UNDER_WAY.format(task="promote"))
    lines = ask(manager, "crm_resource", "--list-operations", "-N", "n1").rstrip("\n").split("\n")
    assert sorted(line.split()[-1] for line in lines) == ["complete", "pending"]


def test_members_and_attributes_as_words(manager: FakeManager) -> None:
    """The Db2, RabbitMQ, OpenStack and MariaDB agents parse this output."""
    ask(manager, "attrd_updater", "-n", "ports", "-U", "net:7,other:8")
    answer = ask(manager, "attrd_updater", "--query", "-n", "ports", "-N", "node1")
    assert search(answer, 'awk -F= \'{gsub("\\"","");print $NF}\'')[1] == "net:7,other:8\n"
    assert search(answer, 'eval $(cat); echo "$name $host $value"')[1] == "ports node1 net:7,other:8\n"
    members = ask(manager, "crm_node", "-l")
    assert (
        search(members, 'while read id node member; do [ "$member" = member ] && echo $node; done')[1]
        == "node1\nnode2\n"
    )
    assert ask(manager, "crm_node", "-l", "-p").split() == ["node1", "node2"]


def test_without_a_cluster_the_message_says_not_connected(tmp_path: Path) -> None:
    """The Xen and libvirt agents then skip updating utilization."""
    call, _, err = capturing_invocation(
        "crm_resource", "-Q", "-r", "vm", "-z", "-g", "cpu", environ={"QUORATE_RUN": str(tmp_path)}
    )
    assert pacemaker_commands.execute(call) == 102
    assert search(err.getvalue(), 'grep -e "not connected"')[0] == 0
