"""Imports the web console's process along with everything that it would otherwise load lazily.

The supervisor (the parent of the node's processes) imports this module before it forks the console, so that the two
share these memory pages.
"""

from __future__ import annotations

import contextlib
import importlib
import ssl

from . import process as process
from .pages import files, language

# Libraries import these on first use.
_LAZY_MODULES = ("_strptime", "anyio._backends._asyncio", "uvicorn.lifespan.off")


def _load() -> None:
    files.preload_files()
    language.preload_tables()
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)  # OpenSSL builds large tables for the first context.
    for module in _LAZY_MODULES:
        with contextlib.suppress(ImportError):  # Other releases of the library may not have this module.
            importlib.import_module(module)


_load()
