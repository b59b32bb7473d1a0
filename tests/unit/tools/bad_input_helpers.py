"""CIB builders and a crm_verify helper, shared by test_bad_input.py and other test files."""

from __future__ import annotations

from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute
from tests import build
from tests.build import primitive


def two_nodes(resources: str, constraints: str = "", options: str = "", schema: str = "pacemaker-3.9") -> str:
    """Build a CIB with two online nodes and fencing disabled."""
    header = build.VALIDATED | build.QUORATE | {"validate-with": schema}
    options = build.nvpairs("f", {"stonith-enabled": "false"}) + options
    return build.cib_xml(
        resources, constraints, options=options, status=build.node_state(1) + build.node_state(2), header=header
    )


def a_with(name: str, value: str) -> str:
    """Build the resource `a` with one meta attribute."""
    return primitive("a", build.attribute_set("meta_attributes", "m", {name: value}))


def option(name: str, value: str) -> str:
    return f'<nvpair id="x" name="{name}" value="{value}"/>'


A, AB, ABC = primitive("a"), primitive("a") + primitive("b"), primitive("a") + primitive("b") + primitive("c")


def verify(text: str, *args: str) -> tuple[int, str]:
    call, _, err = capturing_invocation("crm_verify", "-p", *args, stdin=text.encode())
    return execute(call), err.getvalue()
