"""Helpers for testing `quorate explain`, shared by test_explain.py and other test files."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import primitives
from quorate.model.messages import protocol
from quorate.tools.explain import causes, command, trials
from tests import build
from tests.build import NOW


def scenario(
    resources: str,
    constraints: str = "",
    *,
    nodes: int = 2,
    options: str = "",
    status: dict[int, str] | None = None,
    quorum: int = 1,
    configured: dict[int, str] | None = None,
    offline: tuple[int, ...] = (),
) -> etree._Element:
    """Build a running cluster without fencing.

    `status` and `configured` map a node to the content of its `node_state` and `node` elements.
    """
    numbers = range(1, nodes + 1)
    states = "".join(
        build.node_state(n, (status or {}).get(n, ""), build.OFFLINE if n in offline else build.ONLINE) for n in numbers
    )
    members = "".join(f'<node id="{n}" uname="n{n}">{(configured or {}).get(n, "")}</node>' for n in numbers)
    options = build.nvpairs("f", {"fencing-enabled": "false"}) + options
    header = build.QUORATE | {"have-quorum": quorum}
    return etree.fromstring(
        build.cib_xml(resources, constraints, options=options, nodes=members, status=states, header=header)
    )


def attributes(node: int, **pairs: str) -> str:
    inside = "".join(
        f'<nvpair id="a{node}-{name}" name="{name.replace("__", "#").replace("_", "-")}" value="{value}"/>'
        for name, value in pairs.items()
    )
    return f'<transient_attributes id="{node}"><instance_attributes id="t{node}">{inside}</instance_attributes></transient_attributes>'


def asked(root: etree._Element, name: str, node: str | None = None) -> tuple[causes.Explanation, list[trials.Trial]]:
    done = schedule(root, NOW)
    rsc = causes.find_resource_or_clone(done.cluster, name)
    assert rsc is not None
    views = [causes.explain_placement(done, part) for part in primitives(rsc)]
    return views[0], trials.find_moves(done, rsc, views, NOW, node)


def told(root: etree._Element, name: str, waiting: tuple[protocol.WaitReason, ...] = ()) -> str:
    return command.format_explanation(root, NOW, name, None, False, waiting)
