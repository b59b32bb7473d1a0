"""The cluster status that crm_simulate prints before and after a transition. It is crm_mon's output, indented by one
more level.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.core.scheduler.cluster import Cluster
from quorate.tools.monitor import xml as monitor_xml
from quorate.tools.monitor.formatting import ListWriter
from quorate.tools.monitor.options import DisplayOptions
from quorate.tools.monitor.resource_text import ResourceOutline
from quorate.tools.monitor.resources import is_disabled
from quorate.tools.monitor.status import ClusterStatus
from quorate.tools.monitor.summary import counted_instances
from quorate.tools.monitor.text import _write_attributes, _write_histories, _write_nodes


def _display_options(sections: set[str]) -> DisplayOptions:
    return DisplayOptions(sections=sections, inactive=True, fence_level=0)


def add_status_xml(root: etree._Element, cluster: Cluster, now: int, sections: set[str], tag: str) -> None:
    """Add the cluster status as XML to `root`, under a new element named `tag`."""
    status = ClusterStatus(cluster=cluster, now=now, reply=None, options=_display_options({*sections, "failures"}))
    container = etree.SubElement(root, tag)
    monitor_xml.add_status_sections(container, status)
    # crm_simulate's XML schema has no `summary` here, and it would only say that there is no DC
    if (summary := container.find("summary")) is not None:
        container.remove(summary)


def format_status(cluster: Cluster, now: int, sections: set[str], title: str, *, with_notices: bool) -> Iterator[str]:
    """Yield the cluster status as lines of text.

    `sections` is a subset of "nodes", "resources", "attributes" and "failcounts". With `with_notices`, notices about
    disabled, blocked and unmanaged resources come first.
    """
    if with_notices:
        yield from _format_notices(cluster)
    status = ClusterStatus(cluster=cluster, now=now, reply=None, options=_display_options(sections))
    yield f"{title}:"
    needs_separator = False
    for section in ("nodes", "resources", "attributes", "failcounts"):
        if section not in sections:
            continue
        output = ListWriter()
        if section == "nodes":
            _write_nodes(status, output)
        elif section == "resources":
            ResourceOutline(cluster, status.options).write_section(output)
        elif section == "attributes":
            _write_attributes(status, output)
        else:
            _write_histories(status, output)
        if not output.lines:
            continue
        if needs_separator:
            yield ""
        needs_separator = True
        for line in output.lines:
            yield f"  {'* ' if not line.startswith(' ') else ''}{line}" if line else ""


def _format_notices(cluster: Cluster) -> Iterator[str]:
    instances = counted_instances(cluster)
    disabled, blocked = sum(map(is_disabled, instances)), sum(rsc.blocked for rsc in instances)
    if cluster.maintenance_mode:
        yield ""
        yield "              *** Resource management is DISABLED ***"
        yield "  The cluster will not attempt to start, stop or recover services"
        yield ""
    if disabled or blocked:
        yield f"{disabled} of {len(instances)} resource instances DISABLED and {blocked} BLOCKED from further action due to failure"
        yield ""
