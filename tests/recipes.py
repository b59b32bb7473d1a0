"""The ACL roles that docs/operate/access.md recommends, parsed from that page, and CIB changes that probe what a role
allows.
"""

from __future__ import annotations

import re
import shlex
from pathlib import Path

from tests.build import primitive

PAGE = Path(__file__).parents[1] / "docs" / "operate/access.md"
READER = "reader"


def reader() -> list[str]:
    """Return the arguments of `crm configure role reader` in the page's example."""
    text = PAGE.read_text().replace("\\\n", " ")
    found = re.search(rf"^crm configure role {READER} (.*)$", text, re.MULTILINE)
    assert found is not None
    return shlex.split(found[1])


def recipes() -> dict[str, list[str]]:
    """Map each task in the page's table to its permissions for a second role, as arguments of `crm configure role`."""
    _, _, table = PAGE.read_text().partition("| What the user may do | Permissions |\n|---|---|\n")
    rows = [line.strip("| ").split(" | ") for line in table.partition("\n\n")[0].splitlines()]
    return {what: shlex.split(permissions.replace("`", "").replace(", write", " write")) for what, permissions in rows}


KEY = 'transition-key="1:1:0:u" transition-magic="0:0;1:1:0:u"'


def record(resource: str, rc: int = 0, name: str = "last_0") -> str:
    return (
        f'<lrm_rsc_op id="{resource}_{name}" operation_key="{resource}_start_0" operation="start" {KEY} on_node="n1" call-id="9" '
        f'rc-code="{rc}" op-status="0" interval="0" last-rc-change="1" op-digest="x"/>'
    )


def history(resource: str, records: str, spec: str = 'class="ocf" provider="pacemaker" type="Dummy"') -> str:
    return node_state(
        f'<lrm id="1"><lrm_resources><lrm_resource id="{resource}" {spec}>{records}</lrm_resource></lrm_resources></lrm>'
    )


def node_state(content: str, more: str = "") -> str:
    return f'<status><node_state id="1" uname="n1"{more}>{content}</node_state></status>'


def transient(name: str, value: str = "1") -> str:
    pair = f'<nvpair id="status-1-{name.replace("#", ".")}" name="{name}" value="{value}"/>'
    held = f'<instance_attributes id="status-1">{pair}</instance_attributes>'
    return node_state(f'<transient_attributes id="1">{held}</transient_attributes>')


def option(resource: str, name: str, kind: str = "meta_attributes") -> str:
    pairs = f'<{kind} id="{resource}-{kind}"><nvpair id="{resource}-new" name="{name}" value="Stopped"/></{kind}>'
    return f'<resources><primitive id="{resource}">{pairs}</primitive></resources>'


def standby(name: str = "standby") -> str:
    pairs = (
        f'<instance_attributes id="nodes-1"><nvpair id="nodes-1-new" name="{name}" value="on"/></instance_attributes>'
    )
    return f'<nodes><node id="1">{pairs}</node></nodes>'


def options(pairs: str) -> str:
    return f'<crm_config><cluster_property_set id="o">{pairs}</cluster_property_set></crm_config>'


def defaults(pairs: str) -> str:
    return f'<rsc_defaults><meta_attributes id="d">{pairs}</meta_attributes></rsc_defaults>'


# Changes that must be denied under every recommended role, and under the ACLs of an earlier release.
HARM = {
    "a node is fenced": ("status", transient("terminate", "true")),
    "a node is stopped": ("status", transient("shutdown", "1")),
    "a node is emptied": ("status", transient("standby", "on")),
    "another instance is promoted": ("status", transient("master-db", "1000")),
    "a resource is banned": ("status", transient("fail-count-web#start_0", "INFINITY")),
    "a script is stopped": ("status", history("ghost", record("ghost"), 'class="lsb" type="probe"')),
    "a resource seems to run": ("status", history("web", record("web"))),
    "a resource seems to have failed": ("status", history("web", record("web", 6, "last_failure_0"))),
    "a node seems lost": ("status", node_state("", ' crmd="offline" in_ccm="false"')),
    "there is another node": ("status", '<status><node_state id="7" uname="n7" crmd="online"/></status>'),
    "a service restarts": ("resources", option("db", "a-web#b", "instance_attributes")),
    "a parameter is called like an option": ("resources", option("db", "target-role", "instance_attributes")),
    "fencing is switched off": ("resources", option("power", "target-role")),
    "a resource is not managed": ("resources", option("web", "is-managed")),
    "a program runs": ("resources", f"<resources>{primitive('new')}</resources>"),
    "an option changes": ("crm_config", options('<nvpair id="m" name="maintenance-mode" value="true"/>')),
    "nodes are in maintenance": ("nodes", standby("maintenance")),
    "an alert runs a program": ("alerts", '<alerts><alert id="a" path="/bin/true"/></alerts>'),
    "a resource moves away": (
        "constraints",
        '<constraints><rsc_location id="l" rsc="db" node="n1" score="-10"/></constraints>',
    ),
    "the lists change": (
        "acls",
        f'<acls><acl_role id="{READER}"><acl_permission id="more" kind="write" xpath="/cib"/></acl_role></acls>',
    ),
    "no resource is managed": ("rsc_defaults", defaults('<nvpair id="d1" name="is-managed" value="false"/>')),
}
PROMISED = {
    "web is stopped": ("resources", option("web", "target-role")),
    "db is stopped": ("resources", option("db", "target-role")),
    "n1 is in standby": ("nodes", standby()),
    "n1 has a colour": ("status", transient("colour", "red")),
    "a ticket is granted": ("status", '<status><tickets><ticket_state id="t" granted="true"/></tickets></status>'),
}
