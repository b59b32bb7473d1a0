"""Runs one of quorate's own agents on this machine, while the cluster leaves its resource alone."""

from __future__ import annotations

import os
from collections.abc import Mapping

from quorate.migration.old_cluster import COMMAND_TIMEOUT_SECONDS
from quorate.tools.commands.agents import find_agent_path
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.installation.programs import run_command


def agent_path(agent: str) -> str:
    """Return the program of an agent. Raises CommandFailed."""
    standard, provider, agent_type = agent.split(":")
    path = find_agent_path(os.environ, standard, provider, agent_type)
    if path is None:
        raise CommandFailed(Exit.NOT_INSTALLED, f"the agent {agent} is missing; install quorate again")
    return path


def run_local_agent(agent: str, action: str, resource: str, parameters: Mapping[str, str]) -> None:
    """Run an action of an agent such as `ocf:quorate:routes`. Raises CommandFailed."""
    variables = [f"OCF_RESKEY_{name}={value}" for name, value in parameters.items()]
    run_command(
        ["env", f"OCF_RESOURCE_INSTANCE={resource}", *variables, agent_path(agent), action], COMMAND_TIMEOUT_SECONDS
    )
