"""The name by which a supervisor of 0.5.0 starts the trial. Older ones get their refusal from it.

Delete this file when `OLDEST_RELEASE` rises above 0.5.0.
"""

import runpy

if __name__ == "__main__":
    runpy.run_module("quorate.supervisor.trial", run_name="__main__", alter_sys=True)
