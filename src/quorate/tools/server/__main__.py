"""Runs the tool server without a supervisor."""

import sys

from . import main

if __name__ == "__main__":
    sys.exit(main())
