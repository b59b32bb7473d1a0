"""Builders for clones and their constraints, shared by test_colocated_clones.py and other test files."""

from __future__ import annotations

from lxml import etree

from tests.build import meta


def clone(name: str, inner: str, **values: str) -> str:
    return f'<clone id="{name}">{meta(name, **values)}{inner}</clone>'


def colocated(dependent: str, primary: str, score: str, more: str = "") -> str:
    return (
        f'<rsc_colocation id="c-{dependent}-{primary}" rsc="{dependent}" with-rsc="{primary}" score="{score}" {more}/>'
    )


def ordered(first: str, then: str, more: str = "") -> str:
    return f'<rsc_order id="o-{first}-{then}" first="{first}" then="{then}" {more}/>'


def promotion(root: etree._Element, attributes: dict[int, dict[str, str]]) -> etree._Element:
    """Add transient node attributes, such as promotion scores, to the CIB."""
    for state in root.iterfind("status/node_state"):
        number = int(state.get("id") or 0)
        block = etree.SubElement(
            etree.SubElement(state, "transient_attributes", {"id": str(number)}),
            "instance_attributes",
            {"id": f"t{number}"},
        )
        for name, value in attributes.get(number, {}).items():
            etree.SubElement(block, "nvpair", {"id": f"t{number}-{name}", "name": name, "value": value})
    return root
