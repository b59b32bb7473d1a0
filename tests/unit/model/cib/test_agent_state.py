"""Tests that an old configuration can be given the present state of the agents."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.model.cib.agent_state import find_state_changes, keep_agent_state


def configuration(status: str, site: str) -> etree._Element:
    """Return a configuration in which every kind of state has the value `status`, or is absent if that is ""."""
    attribute = f'<nvpair id="a" name="db-data-status" value="{status}"/>'
    primary = f'<cluster_property_set id="mysql_replication"><nvpair id="p" name="db_REPL_INFO" value="{status}"/></cluster_property_set>'
    ban = f'<rsc_location id="drbd-fence-by-handler-db" rsc="db" node="{status}" score="-INFINITY"/>'
    return etree.fromstring(
        f"<configuration><crm_config>{status and primary}</crm_config>"
        f'<nodes><node id="1" uname="n1"><instance_attributes id="s"><nvpair id="b" name="site" value="{site}"/>'
        f"{status and attribute}</instance_attributes></node></nodes>"
        f'<resources><primitive id="db" type="pgsql"/></resources><constraints>{status and ban}</constraints></configuration>'
    )


@pytest.mark.parametrize(("present", "past"), [("new", "old"), ("new", ""), ("", "old")])
def test_the_present_state_replaces_the_old_one_and_nothing_else(present: str, past: str) -> None:
    current, restored = configuration(present, "paris"), configuration(past, "berlin")
    assert len(find_state_changes(current, restored)) == 3
    keep_agent_state(current, restored)
    assert etree.tostring(restored) == etree.tostring(configuration(present, "berlin"))
