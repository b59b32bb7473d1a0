"""Builders of what tests give to the code: resources, operation histories, whole CIBs, and quorate.toml.

The parts of a CIB are XML text, so a test joins them with `+` and may write an unusual part by hand. Nothing is escaped or checked, so a
test can also build what is wrong. The id of a part begins with the id of its owner. Nodes are n1, n2, ... with the ids 1, 2, ...
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.settings import Settings

NOW = 1_700_000_000  # the time of day in tests; histories lie just before it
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
    """Keyword arguments as Pacemaker spells the names: `target_role` is `target-role`."""
    return {name.replace("_", "-"): value for name, value in values.items()}


def nvpairs(owner: str, values: Mapping[str, object]) -> str:
    """One `nvpair` for each name. A `#`, as in the name of a fail count, is a `.` in the id."""
    return "".join(
        f'<nvpair id="{owner}-{name.replace("#", ".")}" name="{name}" value="{value}"/>'
        for name, value in values.items()
    )


def attribute_set(tag: str, id: str, values: Mapping[str, object]) -> str:
    return f'<{tag} id="{id}">{nvpairs(id, values)}</{tag}>'


def meta(owner: str, /, **values: object) -> str:
    """Meta attributes: `meta("web", target_role="Stopped")`."""
    return attribute_set("meta_attributes", f"{owner}-meta", dashed(values))


def parameters(owner: str, /, **values: object) -> str:
    """Instance attributes. Their names keep their underscores, as those of agents do."""
    return f'<instance_attributes id="{owner}-parameters">{nvpairs(owner, values)}</instance_attributes>'


def op(resource: str, name: str = "monitor", interval: str = "10s", **attributes: object) -> str:
    """A configured operation: `op("web", "stop", "0", on_fail="block")`. It belongs into `operations`."""
    return f"<op{_attributes({'id': f'{resource}-{name}', 'name': name, 'interval': interval, **dashed(attributes)})}/>"


def operations(*ops: str) -> str:
    return f"<operations>{''.join(ops)}</operations>"


def primitive(id: str, inside: str = "", agent: str = DUMMY) -> str:
    """A primitive. `agent` is written as in the crm shell: `ocf:heartbeat:IPaddr2`, `stonith:fence_apc`."""
    return f'<primitive id="{id}"{_agent(agent)}>{inside}</primitive>'


def monitored(id: str, inside: str = "", agent: str = DUMMY) -> str:
    """A primitive with a monitor every ten seconds."""
    return primitive(id, inside + operations(op(id)), agent)


def device(id: str, agent: str = "fence_test", inside: str = "", **values: object) -> str:
    """A fence device with these parameters."""
    return primitive(id, parameters(id, **values) + inside, f"stonith:{agent}")


def clone(id: str, inside: str, **values: object) -> str:
    """A clone with these meta attributes."""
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
    """The record of an operation that has run. `target` is the exit code that was expected, `action` its number in the transition."""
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
    """The history of a resource on one node, from (task, interval in ms, exit code), oldest first. A probe is expected to find nothing."""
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
    """A CIB as text.

    `options`: the cluster options by name, or their `nvpair`s. `nodes`: how many, or their `node`s. `sections`: what follows the
    constraints, such as `parse_rsc_defaults`. `header`: the attributes of the element `cib`.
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
    """`cib_xml`, parsed."""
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
    """The input of the scheduler for a cluster that is up: it has quorum, n1 is DC, and fencing is off unless `options` say otherwise.

    `status`: the histories by node. `states`: the state of each node that is not ONLINE.
    """
    known = "".join(
        node_state(i, lrm(i, (status or {}).get(i, "")), (states or {}).get(i, ONLINE)) for i in range(1, nodes + 1)
    )
    chosen = {"fencing-enabled": "false", **(options or {})}
    return etree.fromstring(cib_xml(resources, constraints, options=chosen, nodes=nodes, status=known, header=QUORATE))


def settings_toml(head: str = "", *, nodes: int = 2, network: str = "10.0.0") -> str:
    """The quorate.toml of n1, with one link `net0` on which node N has the address NETWORK.N.

    `head`: more keys, and then more tables. The text has no braces of its own, so a test can fill in a path with `format`.
    """
    numbers = range(1, nodes + 1)
    listed = "".join(f'[[nodes]]\nname = "n{number}"\nid = {number}\n' for number in numbers)
    addresses = "".join(f'n{number} = "{network}.{number}"\n' for number in numbers)
    return f'cluster = "test"\nnode = "n1"\n{head}{listed}[[links]]\nname = "net0"\nkind = "udp"\n[links.addresses]\n{addresses}'


def settings(head: str = "", **more: Any) -> Settings:
    """`settings_toml`, parsed."""
    return Settings.parse(settings_toml(head, **more), "quorate.toml")


def _attributes(values: Mapping[str, object]) -> str:
    return "".join(f' {name}="{value}"' for name, value in values.items())


def _agent(agent: str) -> str:
    standard, *provider, name = agent.split(":")
    return _attributes({"class": standard, **({"provider": provider[0]} if provider else {}), "type": name})
