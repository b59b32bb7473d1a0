"""Builders for test input: resources, operation histories, whole CIBs and quorate.toml.

The parts of a CIB are XML text, so a test joins them with `+` and can write an unusual part itself. Nothing is escaped
or validated, so a test can also build invalid input. The ID of a part begins with the ID of its owner. The nodes are
n1, n2, ... and have the IDs 1, 2, ...
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.settings import Settings

NOW = 1_700_000_000  # the wall-clock time in tests; operation histories end just before it
DUMMY = "ocf:pacemaker:Dummy"

# The attributes of a `node_state`.
ONLINE = 'in_ccm="true" crmd="online" join="member" expected="member"'
LOST = 'in_ccm="false" crmd="offline" join="down" expected="member"'
OFFLINE = 'in_ccm="false" crmd="offline" join="down" expected="down"'

# The attributes of a `cib`.
VERSION = {"admin_epoch": "0", "epoch": "1", "num_updates": "0"}
VALIDATED = {"validate-with": "pacemaker-3.9", **VERSION}
QUORATE = {"have-quorum": "1", "dc-uuid": "1"}


def dashed(values: Mapping[str, object]) -> dict[str, object]:
    """Convert keyword arguments to Pacemaker's spelling: `target_role` becomes `target-role`."""
    return {name.replace("_", "-"): value for name, value in values.items()}


def nvpairs(owner: str, values: Mapping[str, object]) -> str:
    """Build one `nvpair` for each name. A `#`, as in the name of a fail count, becomes a `.` in the ID."""
    return "".join(
        f'<nvpair id="{owner}-{name.replace("#", ".")}" name="{name}" value="{value}"/>'
        for name, value in values.items()
    )


def attribute_set(tag: str, id: str, values: Mapping[str, object]) -> str:
    return f'<{tag} id="{id}">{nvpairs(id, values)}</{tag}>'


def meta(owner: str, /, **values: object) -> str:
    """Build a set of meta attributes, for example `meta("web", target_role="Stopped")`."""
    return attribute_set("meta_attributes", f"{owner}-meta", dashed(values))


def parameters(owner: str, /, **values: object) -> str:
    """Build a set of instance attributes. The names keep their underscores, as agent parameters do."""
    return f'<instance_attributes id="{owner}-parameters">{nvpairs(owner, values)}</instance_attributes>'


def op(resource: str, name: str = "monitor", interval: str = "10s", **attributes: object) -> str:
    """Build an `op` element to pass to `operations`, for example `op("web", "stop", "0", on_fail="block")`."""
    return f"<op{_attributes({'id': f'{resource}-{name}', 'name': name, 'interval': interval, **dashed(attributes)})}/>"


def operations(*ops: str) -> str:
    return f"<operations>{''.join(ops)}</operations>"


def primitive(id: str, inside: str = "", agent: str = DUMMY) -> str:
    """Build a primitive. `agent` is written as in the crm shell: `ocf:heartbeat:IPaddr2`, `stonith:fence_apc`."""
    return f'<primitive id="{id}"{_agent(agent)}>{inside}</primitive>'


def monitored(id: str, inside: str = "", agent: str = DUMMY) -> str:
    """Build a primitive that is monitored every ten seconds."""
    return primitive(id, inside + operations(op(id)), agent)


def device(id: str, agent: str = "fence_sim", inside: str = "", **values: object) -> str:
    """Build a fence device with the given parameters."""
    return primitive(id, parameters(id, **values) + inside, f"stonith:{agent}")


def clone(id: str, inside: str, **values: object) -> str:
    """Build a clone with the given meta attributes."""
    return f'<clone id="{id}">{meta(id, **values)}{inside}</clone>'


def lrm_rsc_op(
    resource: str,
    task: str = "start",
    rc: int = 0,
    *,
    interval_ms: int = 0,
    status: int = 0,
    target: int = 0,
    call: int = 5,
    action: int = 1,
    at: int = NOW - 60,
    **attributes: object,
) -> str:
    """Build the history entry of an operation.

    `target` is the expected exit code, and `action` is the number of the action in its transition.
    """
    name, key = f"{resource}_{task}_{interval_ms}", f"{action}:1:{target}:u"
    values = {
        "id": name,
        "operation_key": name,
        "operation": task,
        "interval": interval_ms,
        "call-id": call,
        "rc-code": rc,
        "op-status": status,
        "transition-key": key,
        "transition-magic": f"{status}:{rc};{key}",
        "last-rc-change": at,
    }
    return f"<lrm_rsc_op{_attributes(values | dashed(attributes))}/>"


def lrm_resource(id: str, records: str, agent: str = DUMMY) -> str:
    return f'<lrm_resource id="{id}"{_agent(agent)}>{records}</lrm_resource>'


def history(resource: str, *ran: tuple[str, int, int]) -> str:
    """Build the history of a resource on one node from (task, interval in ms, exit code) tuples, oldest first.

    The expected result of a probe is "not running".
    """
    records = (
        lrm_rsc_op(
            resource,
            task,
            rc,
            interval_ms=interval_ms,
            target=7 if (task, interval_ms) == ("monitor", 0) else 0,
            call=number,
            action=number,
            at=NOW - 100 + number,
        )
        for number, (task, interval_ms, rc) in enumerate(ran, 1)
    )
    return lrm_resource(resource, "".join(records))


def lrm(node: int, histories: str) -> str:
    return f'<lrm id="{node}"><lrm_resources>{histories}</lrm_resources></lrm>'


def node_state(node: int, inside: str = "", state: str = ONLINE) -> str:
    return f'<node_state id="{node}" uname="n{node}" {state}>{inside}</node_state>'


def cib_xml(
    resources: str = "",
    constraints: str = "",
    *,
    options: Mapping[str, object] | str = "",
    nodes: int | str = 2,
    sections: str = "",
    status: str = "",
    header: Mapping[str, object] = VALIDATED,
) -> str:
    """Build a CIB as XML text.

    `options` is a mapping of cluster options, or their `nvpair` elements. `nodes` is the number of nodes, or their
    `node` elements. `sections` is the XML that follows the constraints, such as `rsc_defaults`. `header` holds the
    attributes of the `cib` element.
    """
    pairs = options if isinstance(options, str) else nvpairs("o", options)
    members = (
        nodes if isinstance(nodes, str) else "".join(f'<node id="{i}" uname="n{i}"/>' for i in range(1, nodes + 1))
    )
    return (
        f'<cib{_attributes(header)}><configuration><crm_config><cluster_property_set id="o">{pairs}</cluster_property_set></crm_config>'
        f"<nodes>{members}</nodes><resources>{resources}</resources><constraints>{constraints}</constraints>{sections}</configuration>"
        f"<status>{status}</status></cib>"
    )


def cib(resources: str = "", constraints: str = "", **more: Any) -> Cib:
    """Build a CIB with `cib_xml` and parse it."""
    return Cib.parse(cib_xml(resources, constraints, **more).encode())


def live_cib(
    resources: str,
    constraints: str = "",
    *,
    options: Mapping[str, str] | None = None,
    nodes: int = 3,
    status: Mapping[int, str] | None = None,
    states: Mapping[int, str] | None = None,
) -> etree._Element:
    """Build the scheduler input of a running cluster that has quorum and n1 as its DC.

    Fencing is disabled unless `options` enables it. `status` maps a node to its resource histories. `states` gives the
    state of each node that is not ONLINE.
    """
    node_states = "".join(
        node_state(i, lrm(i, (status or {}).get(i, "")), (states or {}).get(i, ONLINE)) for i in range(1, nodes + 1)
    )
    all_options = {"fencing-enabled": "false", **(options or {})}
    return etree.fromstring(
        cib_xml(resources, constraints, options=all_options, nodes=nodes, status=node_states, header=QUORATE)
    )


def settings_toml(head: str = "", *, nodes: int = 2, network: str = "10.0.0") -> str:
    """Build the quorate.toml of n1, with one link `net0` on which node N has the address NETWORK.N.

    `head` holds further top-level keys, followed by further tables. The generated text contains no braces, so a test
    can fill in a path with `format`. The token timeout is 1 s, unless `head` names one.
    """
    head = head if "token_ms" in head else f"token_ms = 1000\n{head}"
    numbers = range(1, nodes + 1)
    node_tables = "".join(f'[[nodes]]\nname = "n{number}"\nid = {number}\n' for number in numbers)
    addresses = "".join(f'n{number} = "{network}.{number}"\n' for number in numbers)
    return f'cluster = "test"\nnode = "n1"\n{head}{node_tables}[[links]]\nname = "net0"\nkind = "udp"\n[links.addresses]\n{addresses}'


def settings(head: str = "", **more: Any) -> Settings:
    """Build the settings with `settings_toml` and parse them."""
    return Settings.parse(settings_toml(head, **more), "quorate.toml")


def _attributes(values: Mapping[str, object]) -> str:
    return "".join(f' {name}="{value}"' for name, value in values.items())


def _agent(agent: str) -> str:
    standard, *provider, name = agent.split(":")
    return _attributes({"class": standard, **({"provider": provider[0]} if provider else {}), "type": name})
