"""Generates the pages that forward from the manual's former paths, which released programs and changelogs still name.

`hatch_build.py` puts them into the wheel, from which all packages take the manual. For the site, this file is a hook of
MkDocs. Both load it by its path, so it imports nothing of the project.
"""

from __future__ import annotations

import posixpath
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from mkdocs.config.defaults import MkDocsConfig
    from mkdocs.structure.files import Files

# For each former page, these are the paths and titles of the pages that replace it. All paths begin at the manual's top.
MOVED_PAGES = {
    "SECURITY.md": {"concepts/security.md": "Security, and how to report a vulnerability"},
    "access.md": {"operate/access.md": "Users and ACLs"},
    "alerts.md": {"operate/alerts.md": "Alerts"},
    "apply.md": {"setup/apply.md": "A cluster in one file, and Ansible"},
    "bundles.md": {"recipes/bundles.md": "Containers"},
    "commands.md": {"reference/commands.md": "Commands"},
    "compatibility.md": {"reference/compatibility.md": "Differences from Pacemaker"},
    "configuration.md": {"reference/configuration.md": "quorate.toml"},
    "corosync.md": {"setup/corosync.md": "Corosync as the engine"},
    "doctor.md": {"troubleshoot/doctor.md": "The doctor's findings"},
    "fencing.md": {"setup/fencing.md": "Fencing", "troubleshoot/README.md": "When fencing fails"},
    "gfs2.md": {"recipes/gfs2.md": "GFS2"},
    "group-api.md": {"reference/group-api.md": "Group API"},
    "install.md": {
        "setup/install.md": "Install and uninstall",
        "start/tutorial.md": "Two machines, and a service with data",
        "start/try-it.md": "Rehearse on one machine",
    },
    "keepalived-import.md": {"recipes/keepalived-import.md": "Import keepalived's configuration"},
    "keepalived.md": {"recipes/keepalived.md": "Instead of keepalived"},
    "lock-service.md": {"setup/lock-service.md": "Lock service"},
    "migration.md": {"recipes/pacemaker.md": "From Pacemaker and back"},
    "operate/upgrade-0.1.md": {"operate/upgrade.md": "Upgrade quorate"},
    "operations.md": {
        "operate/changes.md": "Change nodes, links, timeouts and the key",
        "operate/maintenance.md": "Stop and start",
        "operate/backup.md": "Back up, restore, and most nodes are gone",
        "troubleshoot/README.md": "A full disk, a wrong clock and other problems",
    },
    "patroni.md": {"recipes/patroni.md": "Patroni"},
    "quorum-disk.md": {"setup/quorum-disk.md": "Quorum disk"},
    "remote.md": {"recipes/remote.md": "Remote nodes"},
    "split-brain.md": {
        "setup/protection.md": "Choose a split-brain protection",
        "recipes/no-fence-device.md": "Failover without a fence device",
        "concepts/quorum.md": "What a cluster waits for",
    },
    "store.md": {"recipes/claims.md": "Claims and the store"},
    "update.md": {"operate/patching.md": "Patch the operating system"},
    "upgrade.md": {"operate/upgrade.md": "Upgrade quorate"},
}


def format_pages() -> dict[str, str]:
    """Return the Markdown of each forwarding page by its path."""
    return {name: _format_page(name, targets) for name, targets in MOVED_PAGES.items()}


def _format_page(name: str, targets: dict[str, str]) -> str:
    directory = posixpath.dirname(f"/{name}")
    links = [f"- [{title}]({posixpath.relpath(f'/{path}', directory)})\n" for path, title in targets.items()]
    return "# This page has moved\n\n" + "".join(links)


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add the pages to the site."""
    from mkdocs.structure.files import File, InclusionLevel  # A wheel is built without MkDocs.

    for name, text in format_pages().items():
        files.append(File.generated(config, name, content=text, inclusion=InclusionLevel.NOT_IN_NAV))
    return files
