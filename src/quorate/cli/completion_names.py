"""Prints the names of nodes or resources for the completion scripts, which run `_QUORATE_NAMES=KIND quorate`.

The names come from the CIB, as far as the user may read it.
"""

from __future__ import annotations

from contextlib import closing

from quorate.model.cib import CibError
from quorate.tools.backends import open_backend
from quorate.tools.failure import CommandFailed
from quorate.tools.invocation import invocation_from_process

_TIMEOUT_MS = 1000  # Somebody has pressed the tab key, and waits.
_XPATHS = {
    "nodes": "nodes/node/@uname | resources//primitive[@type='remote' and @provider='pacemaker']/@id"
    " | resources//meta_attributes/nvpair[@name='remote-node']/@value",
    "resources": "resources//*[self::primitive or self::group or self::clone or self::master or self::bundle]/@id",
}


def print_names(kind: str) -> None:
    """Print one name on each line. If the cluster is down or refuses, print nothing, not even an error."""
    if kind not in _XPATHS:
        return
    invocation = invocation_from_process("quorate", [])
    try:
        with closing(open_backend(invocation, timeout_ms=_TIMEOUT_MS)) as backend:
            names = backend.cib().configuration.xpath(_XPATHS[kind])
    except (CommandFailed, CibError, OSError):
        return
    assert isinstance(names, list)
    for name in sorted(set(map(str, names))):
        if name and name.isprintable():
            print(name)
