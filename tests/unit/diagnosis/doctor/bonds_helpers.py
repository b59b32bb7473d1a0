"""Builders for resources and constraints, shared by test_bonds.py and other test files."""

from __future__ import annotations

from tests.build import parameters, primitive


def heartbeat(name: str, agent: str, **values: str) -> str:
    """Build a primitive with an ocf:heartbeat agent and these parameters."""
    return primitive(name, parameters(name, **values), f"ocf:heartbeat:{agent}")


def colocation(one: str, other: str, score: str = "INFINITY") -> str:
    return f'<rsc_colocation id="c" rsc="{one}" with-rsc="{other}" score="{score}"/>'


def order(first: str, then: str, kind: str = "Mandatory") -> str:
    return f'<rsc_order id="o" first="{first}" then="{then}" kind="{kind}"/>'
