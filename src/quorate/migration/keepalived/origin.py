"""Tells one import from another.

If the first step is repeated with other files, a node that has joined still has the earlier result, which may win when
the cluster forms. So the groups carry a digest of their import.
"""

from __future__ import annotations

from pathlib import Path

from quorate.model.cib import Cib, CibError, apply
from quorate.model.cib.nvpairs import resource_location, set_pair
from quorate.model.settings import Settings
from quorate.tools.doctor.imported_scripts import imported_primitives
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.import_progress import ORIGIN_FILE, command_of

from .manage import imported_groups

_DIGEST_META = "import-digest"


def stamp_groups(cib: Cib) -> None:
    """Record the digest of a first CIB in its groups."""
    digest = cib.config_digest()[:8]
    for group in imported_groups(cib):
        apply(cib, set_pair(cib, resource_location(cib, group.id, "meta_attributes"), _DIGEST_META, digest))


def has_other_import(settings: Settings, cib: Cib) -> bool:
    """Return whether this node's files are from another import than `cib`. Raises OSError."""
    try:
        own_cib = Cib.parse((Path(settings.state_dir) / ORIGIN_FILE).read_bytes())
    except FileNotFoundError:
        return False
    except CibError:
        return True
    return not _digests(own_cib) <= _digests(cib)


def check_same_import(settings: Settings, cib: Cib) -> None:
    """On the importing node, check that the cluster runs its latest import. Raises CommandFailed, OSError."""
    if settings.node == settings.nodes[0].name and has_other_import(settings, cib):
        raise CommandFailed(
            Exit.UNSAFE,
            "the nodes had the files of different imports, and the cluster does not use this node's. keepalived was "
            f"not touched here. If `crm configure show` is right, use --force. Otherwise run `{command_of('switch')} "
            f"--undo` and `{command_of('')} --undo` on all nodes, and begin again",
        )


def _digests(cib: Cib) -> set[str]:
    return {digest for resource in imported_primitives(cib) if (digest := resource.meta.get(_DIGEST_META))}
