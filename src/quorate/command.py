"""The name by which the updater of 0.5.0 starts the installed command.

Delete this file when `OLDEST_RELEASE` rises above 0.5.0.
"""

import runpy

if __name__ == "__main__":
    runpy.run_module("quorate.cli.main", run_name="__main__", alter_sys=True)
