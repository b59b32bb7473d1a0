"""Change a parameter on a live cluster. The service must get the new value, whichever actions its agent supports."""

from __future__ import annotations

import pytest

from quorate.lab.stacks import QuorateStack, web_server_files
from quorate.lab.stacks.configuration import (
    Configuration,
    cluster_properties,
    fence_device_primitive,
    nginx_primitive,
    primitive,
)
from tests.waiting import until

from .live import LiveLab, plan_cluster

pytestmark = pytest.mark.namespaces

NODE = "n1"
AGENTS = "/usr/lib/ocf/resource.d"
MONITOR = [("monitor", "10s", "20s")]
# This agent logs its calls. `@HAS@` is the actions it declares besides start, stop and monitor, and `@ANSWER@` is the
# code that runs for them.
AGENT = """#!/bin/sh
state=/run/$OCF_RESOURCE_INSTANCE
case "$1" in
meta-data) cat <<END
<resource-agent name="x" version="3.0"><version>@API@</version>
<parameters><parameter name="value" reloadable="1" unique="0"><content type="string"/></parameter></parameters>
<actions><action name="start"/><action name="stop"/><action name="monitor"/>@HAS@</actions></resource-agent>
END
exit 0;;
monitor) test -e $state && exit 0; exit 7;;
esac
echo "$1 $OCF_RESKEY_value" >> /var/log/calls-$OCF_RESOURCE_INSTANCE
case "$1" in
start) touch $state;;
stop) rm -f $state;;
*) @ANSWER@;;
esac
"""
NEW = '<action name="reload-agent"/>'
OLD = '<action name="reload"/>'
# agent -> (OCF API version, declared actions, code for a reload, expected calls after the change)
KINDS = {
    "Reloads11": ("1.1", NEW + OLD, "exit 0", ["reload-agent b"]),
    "Reloads10": ("1.0", OLD, "exit 0", ["reload b"]),
    "ServiceOnly": ("1.1", OLD, "exit 0", ["stop a", "start b"]),  # its `reload` is not for parameters
    "Neither": ("1.0", "", "exit 3", ["stop a", "start b"]),
    "Lies": ("1.1", NEW, "exit 3", ["reload-agent b", "stop a", "start b"]),
    "Fails": ("1.0", OLD, "exit 1", ["reload b", "stop a", "start b"]),
}


@pytest.fixture(scope="module")
def lab() -> LiveLab:
    stack = QuorateStack()
    files = {**web_server_files()}
    for name, (api, has, answer, _) in KINDS.items():
        text = AGENT.replace("@API@", api).replace("@HAS@", has).replace("@ANSWER@", answer)
        files[f"/etc/agents/{name}"] = (text, 0o755)
    lab = LiveLab(plan_cluster(stack, [NODE], files=files))
    lab.power_on()
    install_agents = (
        f"cp -a {AGENTS} /run/agents && cp -a /etc/agents /run/agents/test && mount --bind /run/agents {AGENTS}"
    )
    lab.run(NODE, ["sh", "-c", install_agents])
    stack.wait_until_online(lab)
    primitives = [primitive(name, f"ocf:test:{name}", {"value": "a"}, MONITOR) for name in KINDS]
    dummy = primitive("dummy", "ocf:heartbeat:Dummy", {"fake": "a"}, MONITOR)
    resources = (fence_device_primitive([NODE]), dummy, nginx_primitive(), *primitives)
    stack.configure(lab, NODE, Configuration(properties=cluster_properties([NODE]), resources=resources))
    stack.wait_until_running(lab, NODE, ["dummy", "server", *KINDS])
    settled(lab)
    return lab


def settled(lab: LiveLab, *resources: str) -> None:
    """Wait until the cluster is idle, and assert that the resources run."""
    lab.run(NODE, ["crm_resource", "--wait", "--timeout", "120"], timeout=150)
    running = QuorateStack().running_resources(lab, NODE)
    status = lab.run(NODE, ["crm_mon", "-1frA"]).stdout
    assert all(running.get(name) == {NODE} for name in resources), status


def test_stock_agents_keep_running_with_the_new_value(lab: LiveLab) -> None:
    (pid, *_) = lab.pids(NODE, "nginx: master")
    for resource, name in (("dummy", "fake"), ("server", "status10url")):
        lab.run(NODE, ["crm", "resource", "param", resource, "set", name, "b"])
        settled(lab, "dummy", "server")
    # A new worker has the master's name for a moment.
    until(lambda: lab.pids(NODE, "nginx: master") == [pid], "nginx was reloaded, not restarted")


def test_each_kind_of_agent_takes_over_the_value_in_its_own_way(lab: LiveLab) -> None:
    for name in KINDS:
        lab.run(NODE, ["sh", "-c", f": > /var/log/calls-{name}"])
        lab.run(NODE, ["crm", "resource", "param", name, "set", "value", "b"])
    settled(lab, *KINDS)
    calls = {name: lab.read(NODE, f"/var/log/calls-{name}").splitlines() for name in KINDS}
    assert calls == {name: expected for name, (*_, expected) in KINDS.items()}
