"""Forms show the values that the scheduler would use, and changes are named after what they change."""

from __future__ import annotations

from quorate.console.actions.editing import set_values
from quorate.console.configuration_values import Definition, InheritedValue
from quorate.console.reading.definitions import definitions_of
from quorate.console.reading.inherited import inheritance_of
from quorate.console.reading.titles import format_title
from quorate.model.cib import Cib
from quorate.model.cib.resolved import META, resolved
from quorate.model.words import in_words
from quorate.tools.history.difference import format_difference

CIB = b"""<cib validate-with="pacemaker-3.9" epoch="1" admin_epoch="0" num_updates="0"><configuration><crm_config/>
<nodes><node id="1" uname="n1"/></nodes><resources><template id="base" class="ocf" provider="pacemaker" type="Dummy">
<instance_attributes id="t"><nvpair id="t1" name="passwd" value="s3cret"/></instance_attributes></template>
<group id="shop"><meta_attributes id="g"><nvpair id="g1" name="priority" value="7"/></meta_attributes>
<primitive id="web" template="base"><meta_attributes id="w"><nvpair id="w1" name="priority" value="9"/></meta_attributes>
<operations><op id="check" name="monitor" interval="10s" timeout="5s"/></operations></primitive></group></resources>
<constraints/><rsc_defaults>
<meta_attributes id="a"><nvpair id="a1" name="resource-stickiness" value="50"/></meta_attributes>
<meta_attributes id="b"><nvpair id="b1" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>
<op_defaults><meta_attributes id="o"><rule id="r" score="INFINITY"><rsc_expression id="r1" type="Dummy"/></rule>
<nvpair id="o1" name="timeout" value="90s"/></meta_attributes></op_defaults></configuration><status/></cib>"""


def test_a_resource_inherits_from_its_template_its_parents_and_the_defaults() -> None:
    cib = Cib.parse(CIB)
    definitions = {definition.id: definition for definition in definitions_of(cib).definitions}
    inheritance = inheritance_of(cib, definitions["web"], 0)
    assert inheritance.parameters == {"passwd": InheritedValue("******", "base")}
    assert inheritance.meta == {
        "priority": InheritedValue("7", "shop"),
        "resource-stickiness": InheritedValue("100", "rsc_defaults"),
    }
    assert inheritance.operations["monitor", "10s"]["timeout"] == "90s"
    assert definitions["rsc-options"].meta == {"resource-stickiness": "100"}


def test_a_new_default_does_not_override_one_with_a_rule() -> None:
    cib = Cib.parse(CIB)
    set_values(cib, cib.configuration.find("op_defaults"), META, {"timeout": "30s"})
    assert resolved(cib, 0).find("web").timeout_ms("start") == 90_000
    for agent, timeout in (("ocf:pacemaker:Dummy", "90s"), ("systemd:nginx", "30s")):
        definition = Definition(id="", kind="primitive", text="", agent=agent)
        assert inheritance_of(cib, definition, 0).operations["", ""] == {"timeout": timeout}


def test_a_title_names_the_changed_objects() -> None:
    xml = CIB.replace(b'"web"', b'"www"').replace(b'"100"', b'"1"').replace(b'"n1"', b'"n1" description="x"')
    assert in_words(format_title(format_difference(Cib.parse(CIB), Cib.parse(xml)))) == (
        "Create www; change n1, shop and the resource defaults; delete web"
    )
