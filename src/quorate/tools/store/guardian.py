"""The fixed name by which the guardian of a claim is started and recognized (`store/commands/processes`)."""

import runpy

if __name__ == "__main__":
    runpy.run_module("quorate.store.commands.guardian", run_name="__main__", alter_sys=True)
