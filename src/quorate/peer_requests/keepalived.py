"""Inspects this node for the import from keepalived. Scripts get the agents' environment, not an administrator's."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

from quorate.host.agents.environment import shared_environment
from quorate.host.agents.settings import AgentSettings
from quorate.host.secrets import SecretStore, with_secrets
from quorate.migration.keepalived.inspection import inspect_node
from quorate.migration.keepalived.manage import cluster_cib
from quorate.model.messages.peer_requests import KeepalivedInspection
from quorate.model.settings import Settings


def inspect_for_peer(settings: Settings, store: SecretStore) -> KeepalivedInspection:
    """Answer an `InspectKeepalivedRequest`. Raises CommandFailed, SecretError."""
    variables = {"QUORATE_CONFIG": settings.source, "QUORATE_RUN": settings.run_dir}
    shared = shared_environment(AgentSettings(run_directory=Path(settings.run_dir), variables=variables), os.environ)

    def build_environment(resource: str, parameters: Mapping[str, str]) -> dict[str, str]:
        values = with_secrets(store, resource, parameters)
        return shared | {f"OCF_RESKEY_{name}": value for name, value in values.items()}

    return inspect_node(settings, cluster_cib(settings), build_environment)
