"""The times that earlier releases stored by agent still count. Each commit's `fence_times_xml` wrote its fixture."""

from pathlib import Path

import pytest

from quorate.model.cib import Cib
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.stored_times import longest_stored_ms

CIB = b"""<cib admin_epoch="0" epoch="1" num_updates="0"><configuration>%b<nodes/><resources>
<primitive id="bmc" class="stonith" type="fence_ipmilan"/><primitive id="pdu" class="stonith" type="fence_apc"/>
</resources><constraints/></configuration><status/></cib>"""


@pytest.mark.parametrize("commit", ["cea87e147", "e991388c"])
def test_a_device_gets_the_time_of_its_agent(commit):
    cib = Cib.parse(CIB % Path(__file__).with_name(f"fence-times-{commit}.xml").read_bytes())
    assert {device.id: longest_stored_ms(cib, device) for device in read_devices(cib)} == {"bmc": 1200, "pdu": 9000}
