"""The cluster information base (CIB): a versioned XML document, and the operations on it.

`Cib` is a mutable document with one owner. `apply` runs one operation with cibadmin's semantics, in place and
atomically. `create_patchset` and `apply_patchset` use Pacemaker's version 2 patch sets. `validate` checks against
quorate's own schema tables. Every change goes through `Edit`, which maintains the index of IDs, can undo, and produces
the patch set of its changes.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

from .digests import operation_digest, parameters_digest, restart_digest, secure_digest
from .document import Cib, CibError, CibVersion, parse_fragment
from .edit import Edit
from .options import effective_option_name, options_at, parsed_options_at
from .outcome import CibResult
from .schema import validate

if TYPE_CHECKING:
    from .operations import Operation, apply, query, query_paths
    from .patchset import apply_patchset, create_patchset
else:

    def __getattr__(name: str) -> object:
        """Load the operations at their first use. With ACLs and masks, they would delay each command that only reads."""
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(".patchset" if name.endswith("_patchset") else ".operations", __name__), name)


__all__ = [
    "Cib",
    "CibError",
    "CibResult",
    "CibVersion",
    "Edit",
    "Operation",
    "apply",
    "create_patchset",
    "operation_digest",
    "effective_option_name",
    "options_at",
    "parameters_digest",
    "parse_fragment",
    "parsed_options_at",
    "apply_patchset",
    "query",
    "query_paths",
    "restart_digest",
    "secure_digest",
    "validate",
]
