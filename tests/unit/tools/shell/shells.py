"""Run the crm shell on a CIB file with fake agents, independently of what is installed on the host."""

from __future__ import annotations

import stat
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec
from lxml import etree

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

CIB = """\
<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="5" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="false"/>
      </cluster_property_set>
    </crm_config>
    <nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes>
    <resources>
      <primitive id="a" class="ocf" provider="heartbeat" type="Dummy"/>
      <primitive id="b" class="ocf" provider="heartbeat" type="Dummy"/>
      <group id="g">
        <primitive id="m1" class="ocf" provider="heartbeat" type="Dummy"/>
        <primitive id="m2" class="ocf" provider="heartbeat" type="Dummy"/>
      </group>
    </resources>
    <constraints>
      <rsc_location id="home" rsc="a" score="100" node="node1"/>
      <rsc_colocation id="near" score="INFINITY" rsc="b" with-rsc="g"/>
    </constraints>
  </configuration>
  <status/>
</cib>
"""

_AGENT = """\
#!/bin/sh
cat <<'END'
<?xml version="1.0"?>
<resource-agent name="{name}" version="1.0">
<parameters>{parameters}</parameters>
<actions><action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s"/>{actions}</actions>
</resource-agent>
END
"""
_MORE_ACTIONS = {"Stateful": ("promote", "demote", "notify", "migrate_to", "migrate_from")}
_AGENTS = {
    ("heartbeat", "Dummy"): (("state", False), ("fake", False)),
    ("pacemaker", "Dummy"): (("state", False), ("fake", False)),
    ("pacemaker", "Stateful"): (("state", False),),
    ("heartbeat", "IPaddr2"): (("ip", True), ("nic", False)),
}


ADDRESS_AGENTS = {
    ("heartbeat", "IPaddr2"): tuple(
        (name, name == "ip")
        for name in "ip nic cidr_netmask mac clusterip_hash arp_count lvs_support unique_clone_address".split()
    ),
    ("heartbeat", "Filesystem"): (("device", False),),
    ("quorate", "address"): (("ip", True), ("nic", False), ("cidr_netmask", False), ("preferred_lft", False)),
    ("quorate", "SharedAddress"): tuple((name, name == "ip") for name in "ip nic cidr_netmask mac hash".split()),
}


def install_agents(root: Path, agents: Mapping[tuple[str, str], Sequence[tuple[str, bool]]] = _AGENTS) -> None:
    for (provider, name), parameters in agents.items():
        directory = root / "resource.d" / provider
        directory.mkdir(parents=True, exist_ok=True)
        rows = "".join(
            f'<parameter name="{each}" required="{int(required)}" unique="{int(each == "ip")}"><content type="string"/></parameter>'
            for each, required in parameters
        )
        path = directory / name
        more = "".join(f'<action name="{action}" timeout="20s"/>' for action in _MORE_ACTIONS.get(name, ()))
        path.write_text(_AGENT.format(name=name, parameters=rows, actions=more))
        path.chmod(path.stat().st_mode | stat.S_IXUSR)


class Done(msgspec.Struct):
    code: int
    out: str
    err: str
    text: str  # the CIB after the command

    @property
    def configuration(self) -> etree._Element:
        found = etree.fromstring(self.text.encode(), etree.XMLParser(remove_blank_text=True)).find("configuration")
        assert found is not None
        return found

    def find(self, path: str) -> etree._Element:
        found = self.configuration.find(path)
        assert found is not None, path
        return found


class Shell:
    """Runs each call as a separate `crm` invocation on the same CIB file."""

    def __init__(self, directory: Path, cib: str = CIB) -> None:
        self.directory = directory
        self.path = directory / "cib.xml"
        self.path.write_text(cib)
        self.agents = directory / "ocf"
        install_agents(self.agents)
        self.environ = {
            "CIB_file": str(self.path),
            "OCF_ROOT": str(self.agents),
            "CIB_shadow_dir": str(directory / "shadow"),
        }

    def run(self, *words: str, stdin: str = "") -> Done:
        call, out, err = capturing_invocation(
            "crm", *words, environ=self.environ, stdin=stdin.encode(), cwd=str(self.directory)
        )
        code = pacemaker_commands.execute(call)
        return Done(code, out.getvalue(), err.getvalue(), self.path.read_text())

    def configure(self, *lines: str) -> Done:
        return self.run("configure", stdin="\n".join(lines) + "\n")
