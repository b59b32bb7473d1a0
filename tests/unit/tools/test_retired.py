"""Settings that a schema has dropped, or that are meaningless in context, are refused or reported as in Pacemaker."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.tools.commands.retired import find_obsolete_settings
from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute
from tests import build
from tests.build import meta, op, operations, primitive


def one_node(
    *, options: str = "", node: str = "", inside: str = "", constraints: str = "", schema: str = "pacemaker-3.9"
) -> str:
    """Return a CIB with resources `a` and `b`.

    `node` has more attributes for the node, and `inside` the content of `a`.
    """
    return build.cib_xml(
        primitive("a", inside) + primitive("b"),
        constraints,
        options=build.nvpairs("f", {"stonith-enabled": "false"}) + options,
        nodes=f'<node id="1" uname="n1"{node}/>',
        header=build.VALIDATED | {"validate-with": schema},
    )


def option(name: str, value: str) -> str:
    return f'<nvpair id="x" name="{name}" value="{value}"/>'


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (one_node(options=option("is-managed-default", "false")), "use is-managed in rsc_defaults"),
        (one_node(options=option("default-resource-stickiness", "5")), "use resource-stickiness in rsc_defaults"),
        (one_node(options=option("no-quorum-policy", "suicide")), "fencing is off"),
        (one_node(options=option("pe-input-series-max", "many")), "must be a whole number"),
        (one_node(node=' type="normal"'), "is called member"),
        (one_node(inside=operations(op("a", requires="nothing"))), "meta attribute of the resource"),
        (one_node(inside=operations(op("a", start_delay="5", interval_origin="2020-01-01"))), "exclude each other"),
        (one_node(inside=meta("a", isolation="true")), "use a bundle"),
        (one_node(inside=meta("a", target_role="Promoted")), "promotable clone only"),
        (one_node(options=option("remove-after-stop", "true")), "deprecated and dangerous"),
        (one_node(options=option("stonith-action", "poweroff")), "deprecated alias of off"),
        (one_node(inside=meta("a", restart_type="restart")), "restart-type=restart is deprecated"),
        (one_node(constraints='<rsc_order id="d" first="a" then="b" score="0"/>'), "use kind=Optional"),
        (one_node(constraints='<rsc_order id="d" first="a" then="b" score="INFINITY"/>'), "use kind=Mandatory"),
    ],
)
def test_an_obsolete_setting_gives_the_exit_code_of_pacemaker(text: str, said: str) -> None:
    call, _, err = capturing_invocation("crm_verify", "-V", "--xml-text", text)
    assert execute(call) == 78 and said in err.getvalue()


@pytest.mark.parametrize(
    "text",
    [
        one_node(),
        one_node(options=option("is-managed-default", "false"), schema="pacemaker-1.2"),
        one_node(node=' type="normal"', schema="pacemaker-2.10"),
        one_node(options=option("stonith-action", "off")),
        one_node(inside=meta("a", target_role="Started")),
        one_node(constraints='<rsc_order id="d" first="a" then="b" score="0" kind="Optional"/>'),
    ],
)
def test_settings_that_are_valid_for_their_schema_are_accepted(text: str) -> None:
    assert list(find_obsolete_settings(etree.fromstring(text))) == []


def test_a_promotable_clone_may_be_told_to_promote() -> None:
    role = meta("a", target_role="Promoted")
    clone = f'<clone id="c">{meta("c", promotable="true")}{primitive("a", role)}</clone>'
    text = one_node().replace(primitive("a"), clone, 1)
    assert "Promoted" in text and list(find_obsolete_settings(etree.fromstring(text))) == []
