"""`crm ra info` prints the heading of a parameter as crmsh does."""

from __future__ import annotations

from quorate.model.agents import parse_metadata
from quorate.tools.shell.levels.ra import format_agent_info

METADATA = b"""<resource-agent name="Address"><version>1.0</version><parameters>
<parameter name="ip" required="1" unique="1"><shortdesc lang="en">Address</shortdesc><content type="string" default=""/></parameter>
<parameter name="nic"><shortdesc lang="en">Interface</shortdesc><content type="string" default="eth0"/></parameter>
</parameters><actions/></resource-agent>"""


def test_only_a_default_that_is_not_empty_follows_the_type() -> None:
    lines = format_agent_info("ocf:test:Address", parse_metadata(METADATA, "ocf:test:Address"))
    assert "ip* (string): Address" in lines and "nic (string, [eth0]): Interface" in lines
