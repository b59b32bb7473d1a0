"""A cluster whose files name no token timeout keeps its own through an upgrade, a reinstalled node and the way back."""

import dataclasses
import re
from pathlib import Path

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.quorate import BIN
from tests import REPO_ROOT
from tests.machines.nemesis.machines import SETTINGS
from tests.releases import LAST_RELEASE
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying
from .mixed_versions_helpers import unpack_release

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]
IMPATIENT_RELEASE = "cea87e147"  # In 0.2.0, such files meant 1000 ms.
NODES = ("n1", "n2")
INSTALLED = "/var/lib/installed"  # On each node, this links to the sources of a release.
QUORATE = f"PYTHONPATH={INSTALLED} exec {BIN}/python -Pm quorate.cli.main"


@pytest.mark.parametrize("token_ms", [1000, 6500], ids=["upgraded", "new"])
def test_a_change_of_release_keeps_the_token(tmp_path: Path, token_ms: int) -> None:
    for commit in (IMPATIENT_RELEASE, LAST_RELEASE):
        (tmp_path / commit).mkdir()
        unpack_release(commit, tmp_path / commit)
    current = str(REPO_ROOT / "src")
    first = f"{tmp_path}/{IMPATIENT_RELEASE}/src" if token_ms == 1000 else current
    stack = QuorateStack()
    plan = plan_cluster(stack, NODES)
    plan = dataclasses.replace(
        plan,
        files={
            **plan.files,
            SETTINGS: (re.sub(r"(?m)^(token_ms|wait_for_all) .*\n", "", plan.files[SETTINGS][0]), 0o644),
        },
        boot=(("sh", "-c", f"[ -e {INSTALLED} ] || ln -s {first} {INSTALLED}; {QUORATE} run"),),
        keep_paths=(*plan.keep_paths, str(tmp_path)),
    )
    lab = LiveLab(plan)

    def check() -> None:
        stack.wait_until_online(lab)
        for node in NODES:
            until(retrying(lambda node=node: lab.run(node, ["ls", "/var/lib/quorate/settings"])), "agreed settings")
            assert f"token_ms = {token_ms}\n" in lab.run(node, ["quorate", "settings"]).stdout
            assert "token_ms is" not in lab.run(node, ["quorate", "status"], check=False).stdout

    def install(release: str) -> None:
        for node in NODES:
            lab.run(node, ["sh", "-c", f"ln -sfn {release} {INSTALLED}; {QUORATE} reload"], timeout=240)
            check()

    def reboot(*nodes: str, script: str = "true") -> None:
        for node in nodes:
            lab.run(node, ["sh", "-ec", f"kill $(cat $0); flock $0 true; {script}", "/run/quorate/supervisor.lock"])
            lab.power_off(node)
        lab.power_on()
        check()

    lab.power_on()
    check()
    reboot(*NODES, script=f"ln -sfn {current} {INSTALLED}")
    reboot("n2", script="rm -r /var/lib/quorate")
    install(f"{tmp_path}/{LAST_RELEASE}/src")
    install(current)
