"""Tests for where a node's name appears in the configuration, and for renaming a node."""

from quorate.model.cib import Cib
from quorate.model.cib.node_names import NodeReference, node_references, rename_node
from quorate.model.fencing.configuration import read_devices
from quorate.model.sentences import say

BEFORE = """
<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.8" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="quorate-electorate">
 <nvpair id="e" name="quorate-electorate" value="3 n1 n2 / n1 n2 n20"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="20" uname="n20"/></nodes>
<resources>
 <primitive id="power" class="stonith" type="fence_x"><instance_attributes id="power-ia">
  <nvpair id="l" name="pcmk_host_list" value="n1, n2 n20"/>
  <nvpair id="d" name="pcmk_delay_base" value="n1:5s;n2:0s"/></instance_attributes></primitive>
 <primitive id="ipmi" class="stonith" type="fence_y"><instance_attributes id="ipmi-ia">
  <nvpair id="m" name="pcmk_host_map" value="n2:7;n20:8"/></instance_attributes></primitive>
 <primitive id="db" class="ocf" provider="heartbeat" type="Dummy"><instance_attributes id="db-ia">
  <nvpair id="p" name="peers" value="n2:5432,n20:5432"/></instance_attributes></primitive>
</resources>
<constraints>
 <rsc_location id="here" rsc="db" node="n2" score="100"/>
 <rsc_location id="there" rsc="db"><rule id="r" score="5">
  <expression id="x" attribute="#uname" operation="eq" value="n2"/></rule></rsc_location>
 <rsc_location id="other" rsc="db"><rule id="s" score="5">
  <expression id="y" attribute="site" operation="eq" value="n2"/></rule></rsc_location>
</constraints>
<fencing-topology><fencing-level id="f" index="1" target="n2" devices="power"/></fencing-topology>
</configuration><status><node_state id="2" uname="n2"/><node_state id="20" uname="n20"/></status></cib>"""


def test_where_a_node_is_named():
    assert node_references(Cib.parse(BEFORE.encode()), "n2") == (
        NodeReference(id="power", description=say("configuration.a-device", parameter="pcmk_host_list")),
        NodeReference(id="power", description=say("configuration.a-device", parameter="pcmk_delay_base")),
        NodeReference(id="ipmi", description=say("configuration.a-device", parameter="pcmk_host_map")),
        NodeReference(id="db", description="peers=n2:5432,n20:5432", is_certain=False),
        NodeReference(id="here", description=say("configuration.a-constraint")),
        NodeReference(id="there", description=say("configuration.a-constraint")),
        NodeReference(id="f", description=say("configuration.a-level")),
    )


def test_a_new_name_and_the_outlet_stays_the_same():
    cib = Cib.parse(BEFORE.encode())
    rename_node(cib, "n2", "m2")
    assert node_references(cib, "n2") == (
        NodeReference(id="db", description="peers=n2:5432,n20:5432", is_certain=False),
    )
    devices = {device.id: device for device in read_devices(cib)}
    assert dict(devices["power"].hosts) == {"m2": "n2", "n1": "n1", "n20": "n20"}
    assert dict(devices["ipmi"].hosts) == {"m2": "7", "n20": "8"}
    assert devices["power"].delay_bounds_ms("m2") == (0, 0) and devices["power"].delay_bounds_ms("n1") == (5000, 5000)
    text = cib.serialize().decode()
    for expected in (
        'uname="m2"',
        'value="3 n1 m2 / n1 m2 n20"',
        'node="m2"',
        'target="m2"',
        'attribute="site" operation="eq" value="n2"',
    ):
        assert expected in text
    rename_node(cib, "m2", "k2")
    assert {device.id: device for device in read_devices(cib)}["power"].node_alias("k2") == "n2"


def test_a_blank_in_an_outlets_name_is_no_end_of_an_entry():
    cib = Cib.parse(BEFORE.replace("n2:7;n20:8", r"n2:outlet\ n20;n20:n2,8").encode())
    rename_node(cib, "n20", "m20")
    (ipmi,) = (device for device in read_devices(cib) if device.id == "ipmi")
    assert dict(ipmi.hosts) == {"n2": "outlet n20", "m20": "n2,8"}
