"""The files and commands of docs/recipes/patroni.md, with a lab's addresses and paths in place of the page's."""

from __future__ import annotations

import re

from quorate.lab import LabPlan
from quorate.lab.stacks import VIRTUAL_IP
from tests.machines.installation.guide import DOCS, code_blocks, put

PAGE = DOCS / "recipes/patroni.md"
CONFIG = "/etc/patroni/config.yml"


def store_section() -> str:
    """Return the table `[store]` for quorate.toml."""
    (block,) = code_blocks(PAGE.read_text(), "Set it up", "toml")
    return block


def patroni_config(plan: LabPlan, node: str, bin_dir: str) -> str:
    """Return Patroni's file for `node`. `bin_dir` is the directory of PostgreSQL's programs."""
    address = plan.address(node)
    values = {
        "n1": node,
        "10.0.0.1": address,
        "10.0.0.0": address.rpartition(".")[0] + ".0",
        "/usr/lib/postgresql/15/bin": bin_dir,
    }
    return put(_patroni_block(), values)


def superuser() -> tuple[str, str]:
    """Return the name and the password of the database's superuser."""
    ((name, password),) = re.findall(r"superuser: \{username: (\w+), password: ([\w-]+)\}", _patroni_block())
    return name, password


def address_script() -> str:
    """Return the shell script that configures the virtual IP."""
    (script,) = code_blocks(PAGE.read_text(), "How clients find the primary")
    return put(script, {"10.0.0.100": VIRTUAL_IP})


def check_script(plan: LabPlan) -> str:
    """Return the shell script with which the reader checks the result."""
    (script,) = code_blocks(PAGE.read_text(), "Check the result", "sh")
    return put(script, {"10.0.0.1": plan.address("n1"), "10.0.0.2": plan.address("n2")})


def _patroni_block() -> str:
    (block,) = code_blocks(PAGE.read_text(), "Set it up", "yaml")
    return block
