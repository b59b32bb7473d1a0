"""Tests that a user who may write the `nodes` section cannot fence or stop a node through a permanent attribute."""

import pytest

from quorate.model.messages import protocol
from tests.messages import has_message

from .rig import ManagerRig

ACLS = b"""<acls><acl_role id="r"><acl_permission id="p1" kind="read" xpath="/cib"/>
<acl_permission id="p2" kind="write" object-type="nodes"/><acl_permission id="p3" kind="write" object-type="rsc_defaults"/></acl_role>
<acl_target id="operator"><role id="r"/></acl_target></acls>"""
OPTIONS = b"""<crm_config><cluster_property_set id="o"><nvpair id="e" name="enable-acl" value="true"/></cluster_property_set>
</crm_config>"""
DEFAULTS = b'<rsc_defaults><meta_attributes id="m"><nvpair id="order" name="shutdown" value="1"/></meta_attributes></rsc_defaults>'


def change(node, section, xml, user="root"):
    request = protocol.CibChange(serial=1, request=section, kind="modify", section=section, xml=xml, allow_create=True)
    return node.ask(request, user=user)


@pytest.mark.parametrize(
    ("pair", "is_refused"),
    [
        ('id="a" name="shutdown" value="1"', True),
        ('id="a" name="terminate" value="true"', True),
        ('id-ref="order"', True),
        ('id="a" name="standby" value="on"', False),
    ],
)
def test_a_command_among_the_permanent_attributes_is_refused(pair, is_refused):
    node = ManagerRig("n1")
    node.form()
    for section, xml in (("rsc_defaults", DEFAULTS), ("acls", ACLS), ("crm_config", OPTIONS)):
        assert change(node, section, xml).rc == 0
    xml = f'<nodes><node id="1" uname="n1"><instance_attributes id="s"><nvpair {pair}/></instance_attributes></node></nodes>'
    reply = change(node, "nodes", xml.encode(), "operator")
    assert (reply.rc, has_message(reply.message, "refusals.attribute-by-hand")) == (
        (4, True) if is_refused else (0, False)
    )
