"""Generate configurations of ten times the usual size.

They have long values, many parameters and operations, and constraints between the resources.
Real configurations of this size hold text that programs wrote: connection descriptors, export lists, SQL statements.
The same arguments always give the same configuration.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

PAIRS: Final = 24
STATUS_BYTES: Final = 2_100  # the size of each primitive's history in the status section, for three nodes
_WORDS: Final = "(DESCRIPTION=(ADDRESS=(PROTOCOL=TCP)(HOST=db{number}.example.com)(PORT=1521))(CONNECT_DATA=(SERVICE_NAME=s{number}))) "
_OPERATIONS: Final = (("monitor", "30s", "60s"), ("start", "0", "120s"), ("stop", "0", "120s"))
_OPTIONS: Final = {"stonith-enabled": "true", "no-quorum-policy": "stop", "dc-deadtime": "10s"}


def primitives(count: int) -> list[str]:
    return [f"p{number}" for number in range(1, count + 1)]


def configuration(nodes: Sequence[str], count: int, size: int, power: str, agent: str) -> str:
    """Return a configuration section of about `size` bytes.

    `power` is the XML element of the fence device. `agent` is the class, provider and type attributes of each
    primitive.
    """
    members = "".join(f'<node id="{number}" uname="{name}"/>' for number, name in enumerate(nodes, 1))
    options = "".join(f'<nvpair id="o-{name}" name="{name}" value="{value}"/>' for name, value in _OPTIONS.items())
    names = primitives(count)
    bare = sum(len(_primitive(name, number, agent, 0)) for number, name in enumerate(names, 1))
    text = max(0, size - bare) // count
    resources = "".join(_primitive(name, number, agent, text) for number, name in enumerate(names, 1))
    constraints = "".join(_constraints(names, number, nodes) for number in range(count))
    return (
        f'<configuration><crm_config><cluster_property_set id="cib-bootstrap-options">{options}</cluster_property_set></crm_config>'
        f"<nodes>{members}</nodes><resources>{power}{resources}</resources><constraints>{constraints}</constraints></configuration>"
    )


def _primitive(name: str, number: int, agent: str, text: int) -> str:
    pairs = "".join(
        f'<nvpair id="{name}-params-option_{index}" name="option_{index}" value="/srv/{name}/part{index}"/>'
        for index in range(1, PAIRS + 1)
    )
    words = _WORDS.format(number=number)
    long = (words * (text // len(words) + 1))[:text]
    operations = "".join(
        f'<op id="{name}-{action}-{interval}" name="{action}" interval="{interval}" timeout="{timeout}"/>'
        for action, interval, timeout in _OPERATIONS
    )
    return (
        f'<primitive id="{name}" {agent}><instance_attributes id="{name}-params">{pairs}'
        f'<nvpair id="{name}-params-connections" name="connections" value="{long}"/></instance_attributes>'
        f'<operations>{operations}</operations><meta_attributes id="{name}-meta">'
        f'<nvpair id="{name}-meta-stickiness" name="resource-stickiness" value="100"/></meta_attributes></primitive>'
    )


def _constraints(names: Sequence[str], number: int, nodes: Sequence[str]) -> str:
    """Return one primitive's constraints.

    Each prefers a node, and every third is colocated and ordered with the previous.
    """
    name = names[number]
    rows = f'<rsc_location id="l-{name}" rsc="{name}" node="{nodes[number // 3 % len(nodes)]}" score="50"/>'
    if number % 3 == 2:
        rows += f'<rsc_colocation id="c-{name}" rsc="{name}" with-rsc="{names[number - 1]}" score="INFINITY"/>'
        rows += f'<rsc_order id="o-{name}" first="{names[number - 1]}" then="{name}"/>'
    return rows
