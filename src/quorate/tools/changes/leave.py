"""Remove another node from the cluster at its own request (`quorate leave --forget`).

A node cannot finish its own removal, because it must stop first. It therefore asks a peer, which runs this code.
"""

from __future__ import annotations

from pathlib import Path

from quorate.model.settings import SettingsError
from quorate.model.settings import changes as change
from quorate.model.settings.raw import SettingsChangeError

from ..failure import CommandFailed
from .cluster import SettingsClient
from .proposal import check_removable


def remove_leaving_node(config: Path, name: str, force: bool = False) -> str:
    """Stop the node `name` and remove it from the settings.

    Return the error message, or "" on success.
    """
    try:
        cluster = SettingsClient(str(config))
        new_settings = change.remove_node(cluster.shared_settings, name)
        if name in cluster.online_nodes:
            check_removable(cluster, name)
            cluster.stop_node(name)
        cluster.change(new_settings, force)
    except (CommandFailed, SettingsChangeError, SettingsError) as error:
        return str(error)
    return ""
