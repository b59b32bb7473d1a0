"""Tells one import from another.

If the first step is repeated with other files, a node that has joined still has the earlier result, which may win when
the cluster forms. So the groups carry a digest of their import, and one of each node's keepalived.conf.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from pathlib import Path

from quorate.migration.core.keepalived.roles import NodeConfiguration
from quorate.model.cib import Cib, CibError, apply
from quorate.model.cib.nvpairs import resource_location, set_pair
from quorate.model.files.keepalived import Statement
from quorate.model.settings import Settings
from quorate.tools.doctor.imported_scripts import imported_primitives
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.import_progress import ORIGIN_FILE, command_of

from . import files
from .groups import imported_groups

_DIGEST_META = "import-digest"
_SOURCES_META = "import-sources"
# The first has a password, and keepalived goes on reading the others itself.
_UNCOMPARED_BLOCKS = ("authentication", "virtual_server", "virtual_server_group", "SSL")


def stamp_groups(cib: Cib, configurations: Sequence[NodeConfiguration]) -> None:
    """Record in a first CIB's groups the digests of its sources, and then its own, which covers them."""
    _set_in_groups(cib, _SOURCES_META, " ".join(map(_conf_digest, configurations)))
    _set_in_groups(cib, _DIGEST_META, cib.config_digest()[:8])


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
            "the nodes had the files of different imports, and the cluster does not use this node's; unless "
            f"`crm configure show` is right, {_format_new_beginning()}",
        )


def check_same_conf(settings: Settings, cib: Cib, path: Path) -> None:
    """Check that the file of this node's keepalived is the imported one. Raises CommandFailed, MigrationError."""
    words = {
        word for text in _digests(cib, _SOURCES_META) for word in text.split() if word.startswith(f"{settings.node}:")
    }
    if not words:
        return  # Release 0.3.0 recorded none. The addresses of the running keepalived are compared all the same.
    peers = (node.name for node in settings.nodes if node.name != settings.node)
    if _conf_digest(files.load_node(path, settings.node, *peers, is_copy=False)) not in words:
        raise CommandFailed(
            Exit.UNSAFE,
            f"{path} or a file that it includes differs from what was imported for this node; unless you have meant "
            f"that, {_format_new_beginning()}",
        )


def _set_in_groups(cib: Cib, name: str, value: str) -> None:
    for group in imported_groups(cib):
        apply(cib, set_pair(cib, resource_location(cib, group.id, "meta_attributes"), name, value))


def _format_new_beginning() -> str:
    return f"run `{command_of('switch')} --undo` and `{command_of('')} --undo` on all nodes, and begin again"


def _conf_digest(configuration: NodeConfiguration) -> str:
    return f"{configuration.node}:{hashlib.sha256(_format_block(configuration.statements).encode()).hexdigest()[:8]}"


def _format_block(statements: Sequence[Statement]) -> str:
    """Return the statements without their comments and layout."""
    return "".join(
        item.words[0] if item.words[0] in _UNCOMPARED_BLOCKS else f"{item.words!a}{{{_format_block(item.block or ())}}}"
        for item in statements
    )


def _digests(cib: Cib, name: str = _DIGEST_META) -> set[str]:
    return {digest for resource in imported_primitives(cib) if (digest := resource.meta.get(name))}
