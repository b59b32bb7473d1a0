"""The name from which a supervisor of 0.5.0 imports its successor's `main`.

Delete this file when `OLDEST_RELEASE` rises above 0.5.0.
"""

import importlib

main = importlib.import_module("quorate.supervisor.resumed").main  # It is in a higher layer.
