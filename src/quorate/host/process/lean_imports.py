"""`python -m quorate.host.process.lean_imports MODULE ARGUMENTS` runs a module without msgspec's optional imports."""

from __future__ import annotations

import importlib
import runpy
import sys


def main() -> None:
    importlib.import_module("quorate.base.lean_msgspec")
    runpy.run_module(sys.argv.pop(1), run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
