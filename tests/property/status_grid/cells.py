"""The cells in which crm_mon and crm_ticket are compared with Pacemaker 3: one cluster, its variants, and command lines."""

from __future__ import annotations

from typing import NamedTuple

from lxml import etree

from quorate.tools.monitor.options import SECTION_ALIASES, SECTIONS
from tests.build import cib_xml, nvpairs
from tests.unit.tools.monitor.monitor_helpers import history, state

_DUMMY = 'class="ocf" provider="pacemaker" type="Dummy"'
_RESOURCES = f"""
<primitive id="fence" class="stonith" type="fence_dummy"/>
<primitive id="web" {_DUMMY} description="The shop"/>
<primitive id="idle" {_DUMMY}><meta_attributes id="im">{nvpairs("im", {"target-role": "Stopped"})}</meta_attributes></primitive>
<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>
<primitive id="edge" {_DUMMY}/>
<primitive id="vm" {_DUMMY}><meta_attributes id="vmm">{nvpairs("vmm", {"remote-node": "guest"})}</meta_attributes></primitive>
<primitive id="inner" {_DUMMY}/>
<group id="stack" description="Two layers"><primitive id="disk" {_DUMMY}/><primitive id="app" {_DUMMY}/></group>
<clone id="pings" description="Everywhere"><primitive id="ping" class="ocf" provider="pacemaker" type="ping">
  <instance_attributes id="pi">{nvpairs("pi", {"host_list": "a b", "multiplier": "100"})}</instance_attributes></primitive></clone>
<clone id="dbs"><meta_attributes id="dm">{nvpairs("dm", {"promotable": "true", "clone-max": "2"})}</meta_attributes>
  <primitive id="db" class="ocf" provider="pacemaker" type="Stateful"/></clone>
<bundle id="box" description="A container"><podman image="shop" replicas="2"/><network control-port="3121"/>
  <primitive id="boxed" {_DUMMY}/></bundle>
"""
_CONSTRAINTS = """
<rsc_location id="cli-ban-web" rsc="web" node="node2" score="-INFINITY"/>
<rsc_location id="no-promotion" rsc="dbs" role="Promoted" node="node2" score="-INFINITY"/>
<rsc_location id="by-rule" rsc="stack"><rule id="rack-rule" score="-50">
  <expression id="rack-is" attribute="rack" operation="eq" value="1"/></rule></rsc_location>
<rsc_location id="member" rsc="app" node="node3" score="-INFINITY"/>
<rsc_ticket id="web-needs" rsc="web" ticket="held" loss-policy="stop"/>
<rsc_ticket id="dbs-need" rsc="dbs" rsc-role="Promoted" ticket="held" loss-policy="demote"/>
<rsc_ticket id="idle-needs" rsc="idle" ticket="named"/>
<rsc_ticket id="set-needs" ticket="paused"><resource_set id="set"><resource_ref id="idle"/></resource_set></rsc_ticket>
"""
_TAGS = """<tags><tag id="front"><obj_ref id="web"/><obj_ref id="app"/></tag><tag id="left"><obj_ref id="1"/></tag></tags>"""
_TICKETS = """<tickets><ticket_state id="held" granted="true" last-granted="1700000000" owner="1"/>
<ticket_state id="paused" granted="false" standby="true"/><ticket_state id="bare"/></tickets>"""
_NODES = "".join(f'<node id="{number}" uname="node{number}"/>' for number in (1, 2, 3)) + (
    '<node id="far" uname="far" type="remote"/><node id="guest" uname="guest" type="remote"/>'
)


def _content(node: str, running: str, attributes: dict[str, str], **later_operations: str) -> str:
    """Return a node's attributes and its history, in which each of the `running` resources has started."""
    resources = "".join(
        f'<lrm_resource id="{name}" {_DUMMY}>{history(name)}{later_operations.get(name, "")}</lrm_resource>'
        for name in running.split()
    )
    pairs = "".join(
        f'<nvpair id="{node}-{index}" name="{name}" value="{value}"/>'
        for index, (name, value) in enumerate(attributes.items())
    )
    return (
        f'<transient_attributes id="{node}"><instance_attributes id="status-{node}">{pairs}</instance_attributes>'
        f'</transient_attributes><lrm id="{node}"><lrm_resources>{resources}</lrm_resources></lrm>'
    )


def _status() -> str:
    first = _content(
        "1",
        "fence web far vm guest ping db box-podman-0 box-0",
        {"#feature-set": "3.20.0", "pingd": "200", "rack": "1", "master-db": "10"},
        db=history("db", "promote", call=6) + history("db", "monitor", 8, 10000, call=7, target=8),
    )
    second = _content(
        "2",
        "disk app ping db gone",
        {"#feature-set": "3.20.0", "pingd": "100"}
        | {"fail-count-app#monitor_10000": "2", "last-failure-app#monitor_10000": "1700000000"},
        app=history("app", "monitor", 7, 10000, call=8, extra='exit-reason="No process"'),
    )
    remotes = "".join(
        f'<node_state id="{node}" uname="{node}" remote_node="true" in_ccm="true">{_content(node, name, {})}</node_state>'
        for node, name in (("far", "edge"), ("guest", "inner"), ("box-0", "boxed"))
    )
    return state(1, first) + state(2, second) + state(3, online=False) + remotes + _TICKETS


_IMPLICIT_AGENTS = {"box-podman-0": ("heartbeat", "podman")} | dict.fromkeys(
    ("box-0", "guest"), ("pacemaker", "remote")
)


def _setting(parent: str, tag: str, values: dict[str, str]) -> dict[str, str]:
    return {parent: f'<{tag} id="variant">{nvpairs("variant", values)}</{tag}>'}


def _on_node(name: str, values: dict[str, str]) -> dict[str, str]:
    return _setting(f".//node[@uname='{name}']", "instance_attributes", values)


def _on_resource(name: str, values: dict[str, str]) -> dict[str, str]:
    return _setting(f".//resources//*[@id='{name}']", "meta_attributes", values)


def _on_cluster(values: dict[str, str]) -> dict[str, str]:
    return _setting(".//crm_config", "cluster_property_set", values)


def _pending(task: str, interval: int = 0) -> str:
    operation = history("web", task, 193, interval, call=-1).replace('op-status="0"', 'op-status="-1"')
    return operation.replace('id="web_', 'id="pending_').replace('"0:193;1:1', '"-1:193;1:2').replace('"1:1:', '"1:2:')


_MAINTENANCE = {"maintenance": "true"}
_WEB_HISTORY = ".//lrm_resource[@id='web']"
# Each variant maps the paths of elements to a child that it adds to them.
VARIANTS: dict[str, dict[str, str]] = {
    "plain": {},
    **{
        f"node {name} in maintenance": _on_node(name, _MAINTENANCE)
        for name in ("node1", "node2", "node3", "far", "guest")
    },
    **{
        f"{name} in maintenance": _on_resource(name, _MAINTENANCE)
        for name in ("web", "far", "vm", "stack", "app", "pings", "dbs", "box")
    },
    "maintenance-mode": _on_cluster({"maintenance-mode": "true"}),
    "stop-all-resources": _on_cluster({"stop-all-resources": "true"}),
    "unmanaged": _on_resource("stack", {"is-managed": "false"}),
    "unique": _on_resource("pings", {"globally-unique": "true"}),
    "standby in maintenance": _on_node("node2", {"standby": "true"} | _MAINTENANCE),
    "failed stop": {_WEB_HISTORY: history("web", "stop", 1, call=9)},
    "pending stop": {_WEB_HISTORY: _pending("stop")},
    "pending monitor": {_WEB_HISTORY: _pending("monitor", 10000)},
    "locked": _on_cluster({"shutdown-lock": "true"})
    | {
        ".//node_state[@id='3']": f'<lrm id="3"><lrm_resources><lrm_resource id="idle" {_DUMMY} shutdown-lock="1700000000">'
        f"{history('idle', 'stop')}</lrm_resource></lrm_resources></lrm>"
    },
}


def build_cib(variant: str) -> bytes:
    header = {"crm_feature_set": "3.20.0", "validate-with": "pacemaker-3.9", "have-quorum": "1", "dc-uuid": "1"}
    header |= {"epoch": "1", "num_updates": "0", "admin_epoch": "0", "cib-last-written": "Tue Nov 14 22:13:20 2023"}
    options = nvpairs("o", {"dc-version": "3.0.0", "cluster-infrastructure": "corosync"})
    root = etree.fromstring(
        cib_xml(_RESOURCES, _CONSTRAINTS, options=options, nodes=_NODES, status=_status(), header=header)
    )
    root[0].append(etree.fromstring(_TAGS))
    for entry in root.iter("lrm_resource"):  # A history with another agent would ask for a restart.
        implicit = _IMPLICIT_AGENTS.get(entry.get("id", ""))
        if implicit:
            entry.attrib.update({"provider": implicit[0], "type": implicit[1]})
        for primitive in root.iterfind(f".//primitive[@id='{entry.get('id')}']"):
            entry.attrib.update({name: primitive.get(name, "") for name in ("class", "type")})
    for path, child in VARIANTS[variant].items():
        root.findall(path)[0].append(etree.fromstring(child))
    return etree.tostring(root)


class Cell(NamedTuple):
    """A command line, and the variant of the cluster on which it runs."""

    line: str
    variant: str = "plain"

    @property
    def is_xml(self) -> bool:
        return not {"--output-as=xml", "--as-xml"}.isdisjoint(self.line.split())


_DETAILS = (
    *("", "-R", "-n", "-r", "-nr", "-nR", "-rR", "-b", "-br", "-bn", "-f", "-o", "-t", "-c", "-L", "-A", "-D", "-Q"),
    *("--neg-locations=cli-", "--show-description", "-n --show-description", "-RAfoL", "-m0", "-m1", "-m2", "-m3"),
)
_SECTIONS = (*SECTIONS, *SECTION_ALIASES)
_FILTERS = (
    *(f"--node={name}" for name in ("node1", "node2", "node3", "far", "guest", "box-0", "left", "nosuch", "*")),
    *(f"--resource={name}" for name in ("web", "idle", "stack", "app", "pings", "ping", "ping:0", "dbs", "db")),
    *(f"--resource={name}" for name in ("box", "boxed", "box-podman-0", "gone", "front", "nosuch")),
    "--node=node2 --resource=pings",
)
_VIEWS = (
    *_DETAILS,
    *(f"--exclude=all --include={section}" for section in (*_SECTIONS, "default", "bans:cli-")),
    *(f"--include=all --exclude={section}" for section in _SECTIONS),
    *(f"{view} {option}" for option in _FILTERS for view in ("-rAfoL", "-n", "-R")),
)
_TICKET_ACTIONS = (
    *("-l", "-L", "-w", "-q", "-c", "-G granted", "-G owner", "-G nosuch", "-G nosuch -d 5"),
    *("-g", "-g -f", "-r", "-r -f", "-s", "-a", "-S term -v 4", "-D owner", "-D granted", "-C", "-C -f"),
)
_TICKET_OPTIONS = ("", "-t held", "-t paused", "-t bare", "-t named", "-t nosuch")
_FORMATS = ("--output-as=xml", "--output-as=text")

CELLS = (
    *(Cell("crm_mon -1 --as-xml", variant) for variant in ("plain", "node node1 in maintenance")),
    *(Cell(f"crm_mon -1 {form} {view}".strip()) for form in _FORMATS for view in _VIEWS),
    *(
        Cell(f"crm_mon -1 {form} {view}", variant)
        for variant in list(VARIANTS)[1:]
        for form in _FORMATS
        for view in ("-r", "-nR")
    ),
    *(
        Cell(f"crm_ticket {form} {action} {ticket}".strip())
        for form in _FORMATS
        for action in _TICKET_ACTIONS
        for ticket in _TICKET_OPTIONS
    ),
)
