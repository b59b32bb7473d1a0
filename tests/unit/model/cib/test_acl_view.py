"""Tests for what a restricted user sees of a document, element by element, and that the document is intact
afterwards.
"""

from __future__ import annotations

import time

import pytest
from lxml import etree

from quorate.core.access.changes import dry_run
from quorate.model.cib import Cib, Operation, acl

HEAD = '<cib epoch="3" num_updates="0" admin_epoch="0" validate-with="pacemaker-3.9"><!-- top --><configuration>'
OPTIONS = '<crm_config><cluster_property_set id="o"><nvpair id="o-a" name="enable-acl" value="true"/></cluster_property_set></crm_config>'
RESOURCES = """<resources><group id="g"><!-- of ann --><primitive id="web" class="ocf"><instance_attributes id="web-i">
<nvpair id="web-u" name="user" value="www"/><nvpair id="web-p" name="passwd" value="secret"/></instance_attributes></primitive>
<primitive id="db" class="lsb"/></group></resources>"""
STATUS = '<status><node_state id="1" uname="n1"/><node_state uname="n2"/></status>'


def document(*rules: str) -> Cib:
    """Return a CIB in which eve has the ACL `rules`. Each is a kind followed by its target."""
    split = (rule.partition(" ") for rule in rules)
    own = "".join(f'<acl_permission id="own-{i}" kind="{kind}" {what}/>' for i, (kind, _, what) in enumerate(split))
    lists = f'<acls><acl_role id="own">{own}</acl_role><acl_target id="eve"><role id="own"/></acl_target></acls>'
    return Cib.parse(f"{HEAD}{OPTIONS}<nodes/>{RESOURCES}<constraints/>{lists}</configuration>{STATUS}</cib>".encode())


ROOT = '<cib epoch="3" num_updates="0" admin_epoch="0" validate-with="pacemaker-3.9">'
CASES: dict[tuple[str, ...], str | None] = {
    ('deny xpath="/cib"',): None,
    (
        'write xpath="//resources"',
        """deny xpath="//nvpair[@name='passwd']\"""",
    ): """<cib><configuration><resources><group id="g">
<primitive id="web" class="ocf"><instance_attributes id="web-i"><nvpair id="web-u" name="user" value="www"/></instance_attributes>
</primitive><primitive id="db" class="lsb"/></group></resources></configuration></cib>""",
    (
        'read xpath="/cib"',
        'deny xpath="//configuration"',
        'read reference="web-i"',
        'deny reference="web-u"',
    ): f"""{ROOT}<configuration>
<resources><group id="g"><primitive id="web"><instance_attributes id="web-i"><nvpair id="web-p" name="passwd" value="secret"/>
</instance_attributes></primitive></group></resources></configuration>{STATUS}</cib>""",
    (
        'read xpath="/"',
        'deny xpath="//configuration"',
        'deny xpath="//nvpair" attribute="value"',
        'read object-type="primitive" attribute="class"',
    ): f"""{ROOT}<configuration><resources><group id="g"><primitive id="web" class="ocf"/>
<primitive id="db" class="lsb"/></group></resources></configuration>{STATUS}</cib>""",
    (
        'read object-type="nvpair" attribute="name"',
        'write xpath="//node_state" attribute="uname"',
    ): f"""<cib><configuration><crm_config>
<cluster_property_set id="o"><nvpair id="o-a" name="enable-acl"/></cluster_property_set></crm_config><resources><group id="g">
<primitive id="web"><instance_attributes id="web-i"><nvpair id="web-u" name="user"/><nvpair id="web-p" name="passwd"/></instance_attributes>
</primitive></group></resources></configuration>{STATUS}</cib>""",
    (
        'read xpath="//group"',
        'deny object-type="primitive" attribute="id"',
        'deny object-type="instance_attributes"',
    ): '<cib><configuration><resources><group id="g"/></resources></configuration></cib>',
}


@pytest.mark.parametrize(("rules", "expected"), CASES.items())
def test_a_user_sees_what_the_acls_grant(rules: tuple[str, ...], expected: str | None) -> None:
    cib = document(*rules)
    before, elements = cib.serialize(), list(cib.root.iter())
    seen = acl.readable_copy(cib, "eve")
    assert (seen and seen.serialize().decode()) == (expected and expected.replace("\n", ""))
    assert cib.serialize() == before and list(cib.root.iter()) == elements


def test_the_document_is_whole_again_after_an_error_and_after_sections_were_missed() -> None:
    cib = document('read xpath="//nodes"')
    before, elements = cib.serialize(), list(cib.root.iter())
    with pytest.raises(KeyError), acl.readable_view(cib, "eve") as seen:
        assert seen is not None and seen.section("acls") is None and not len(seen.status)
        etree.SubElement(seen.configuration, "crm_config")
        raise KeyError
    assert cib.serialize() == before and list(cib.root.iter()) == elements
    assert cib.find_id("web") is not None


def test_only_elements_that_the_acls_name_are_visited_one_by_one() -> None:
    """Visiting each attribute of each element would take seconds, during which the manager does nothing else."""
    attributes = " ".join(f'a{number}="{number}"' for number in range(20))
    operations = "".join(
        f'<lrm_resource id="r{n}"><lrm_rsc_op id="o{n}" {attributes}/></lrm_resource>' for n in range(10_000)
    )
    cib = document('read xpath="/cib"', 'deny object-type="nvpair"')
    cib.status[0].append(etree.fromstring(f"<lrm>{operations}</lrm>"))
    began = time.process_time()
    with acl.readable_view(cib, "eve") as seen:
        assert seen is not None and len(seen.status[0][0]) == 10_000 and next(seen.root.iter("nvpair"), None) is None
    assert time.process_time() - began < 0.5


EVALUATED = [
    "/",
    "/cib",
    "//nodes//nvpair[@name='standby']",
    "//nvpair[contains(@name, 'pass') or starts-with(@name,\"pw\")]",
    "//a[not(@b)] | //c/@d",
    "//nvpair[@name!='passwd' and not(@value = '|')]",
]
NOT_EVALUATED = [
    "",
    "//a[",
    "nvpair",
    "//*[count(//*) > 1]",
    "//primitive[@id=//tag/obj_ref/@id]",
    "//a |",
    "//a || //b",
    "//a[not(b)]",
    "count(//a)",
    " | ".join(["//a"] * 9),
]


@pytest.mark.parametrize("xpath", EVALUATED)
def test_searches_that_every_node_does(xpath: str) -> None:
    cib = document()
    by_libxml = [cib.root] if xpath == "/" else list(cib.root.xpath(xpath))
    assert acl.is_supported_xpath(xpath) and acl.select_elements(cib.root, xpath) == by_libxml


@pytest.mark.parametrize("xpath", NOT_EVALUATED)
def test_an_unevaluable_rule_grants_nothing_and_denies_everything(xpath: str) -> None:
    search = xpath.replace("'", "&apos;").replace(">", "&gt;")
    assert not acl.is_supported_xpath(xpath)
    assert acl.readable_copy(document(f'read xpath="{search}"'), "eve") is None
    for attribute in ("", ' attribute="value"'):
        deeper = ('read xpath="//resources"', 'read object-type="nvpair" attribute="name"')
        cib = document('write xpath="/cib"', f'deny xpath="{search}"{attribute}', *deeper)
        assert acl.readable_copy(cib, "eve") is None
        assert dry_run(cib, "eve", Operation(kind="delete", xml=b'<primitive id="db"/>', section="resources"))[1]
