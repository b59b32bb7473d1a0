"""Prints the directory of the quorate that is on Python's path, and then the names that it offers, one on each line."""

from __future__ import annotations

import gc

from .commands import list_commands
from .json_keys import list_json_keys
from .python_names import list_python_names
from .routes import list_routes
from .source import PACKAGE
from .tables import list_codes, list_metrics, list_settings

if __name__ == "__main__":
    gc.disable()  # Nearly all objects live until the process exits.
    listers = (list_commands, list_json_keys, list_codes, list_settings, list_metrics, list_routes, list_python_names)
    print(PACKAGE, *sorted({name for list_names in listers for name in list_names()}), sep="\n")
