"""The manual's examples of resources that depend on each other are accepted, each as one change.

A primitive that is committed before its group, bundle or rule starts at once, on any node.
"""

from __future__ import annotations

import re

import pytest

from tests.machines.installation.guide import DOCS, code_blocks

from .shells import ADDRESS_AGENTS, Shell, install_agents

AGENTS = {
    **ADDRESS_AGENTS,
    ("heartbeat", "Stateful"): (("state", False),),
    ("pacemaker", "booth-site"): (),
}


@pytest.mark.parametrize(
    ("page", "heading", "language", "path"),
    [
        ("recipes/patroni", "How clients find the primary", "", "rsc_location[@rsc='pg-address']/rule"),
        ("recipes/booth", "Set up booth", "sh", "group[@id='booth-site']/primitive[@id='booth']"),
        ("recipes/bundles", "Run a service in a bundle", "sh", "bundle[@id='box']/primitive[@id='app']"),
    ],
)
def test_the_example_is_one_change(shell: Shell, page: str, heading: str, language: str, path: str) -> None:
    install_agents(shell.agents, AGENTS)
    assert shell.run("configure", "primitive", "database", "IPaddr2", "ip=192.0.2.1").code == 0
    text = "".join(code_blocks((DOCS / f"{page}.md").read_text(), heading, language))
    assert "crm configure primitive" not in text
    (statements,) = re.findall(r"(?ms)^crm configure load update - <<END\n(.*?)^END$", text)

    result = shell.run("configure", "load", "update", "-", stdin=statements)

    assert result.code == 0, result.err
    assert result.configuration.find(f".//{path}") is not None
