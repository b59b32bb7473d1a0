"""The name by which a running program of 0.5.0 starts the guardian of its next claim.

Delete this file when `OLDEST_RELEASE` rises above 0.5.0.
"""

import runpy

if __name__ == "__main__":
    runpy.run_module("quorate.store.commands.guardian", run_name="__main__", alter_sys=True)
