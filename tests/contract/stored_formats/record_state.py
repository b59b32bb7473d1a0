"""Runs a live pair, stores something of every kind, and saves the state directory of n1 for test_state_directory.py.

Run it as root in the checkout of a release, with that commit in the archive's name:

    python -m tests.contract.stored_formats.record_state state-COMMIT.tar.xz
"""

import base64
import dataclasses
import sys
from pathlib import Path

from quorate.lab import Laboratory
from quorate.lab.stacks import QuorateStack
from tests.waiting import until

SETTINGS = "/etc/quorate/quorate.toml"
STORE = '\n[store]\nnodes = ["n1", "n2"]\n'
STEPS = """
crm -F --wait configure property stonith-enabled=false
crm -F --wait configure primitive crashing ocf:heartbeat:Dummy params state=/run/crashing op monitor interval=1s
crm -F --wait configure location home crashing inf: n1
crm_attribute --name stored-property --update stored-value
quorate set --yes token_ms=9000
quorate claim stored-claim --for 3600 --wait 60
rm /run/crashing
until [ -e /run/crashing ]; do sleep 1; done
until quorate explain --incident list | grep -q "over.*crashing"; do sleep 1; done
"""
ARCHIVE = "tar -C /var/lib/quorate --exclude=recording --exclude=pengine --exclude='*reserve*' -cJ . | base64 -w0"


def main(target):
    stack = QuorateStack()
    plan = stack.plan(("n1", "n2"))
    text, mode = plan.files[SETTINGS]
    with Laboratory(dataclasses.replace(plan, files={**plan.files, SETTINGS: (text + STORE, mode)})) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        lab.run("n1", ["sh", "-ec", STEPS], timeout=600)
        for node in ("n2", "n1"):
            lab.run(node, ["quorate", "stop", "--force"], timeout=300)
        until(lambda: not lab.pids("n1", "quorated"), "n1 has stopped")
        Path(target).write_bytes(base64.b64decode(lab.run("n1", ["sh", "-c", ARCHIVE]).stdout))


if __name__ == "__main__":
    main(*sys.argv[1:])
