"""A node whose cluster software is started again while it sees nobody: it waits for the others, and shoots none of them. A backup that
is brought back tells nothing of where services run.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator

import pytest

from quorate.lab import LaboratoryError
from quorate.lab.stacks import VIRTUAL_IP, StackError

from .daily_cluster import ADDRESS, PATIENCE, SETTINGS, Daily

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
PATIENT_S = 25  # a node that does not wait would have had the other switched off by then


class Pair(Daily):
    def __init__(self) -> None:
        super().__init__(nodes=NODES)

    def serve_on(self, node: str) -> None:
        """Whole, by the settings of the first day, and the address is on `node`."""
        for each in NODES:
            self.lab.heal(each)
        self.begin(ADDRESS.replace("n2", node))
        self.until(f"{node} serves", lambda: self.holders() == [node])

    def waits(self, node: str) -> bool:
        """It runs, alone, and says for whom it waits."""
        status = self.lab.run(node, ["quorate", "status"], check=False).stdout
        return "WAITING FOR n" in status and self.stack.online_nodes(self.lab, node) == {node}


@pytest.fixture(scope="module")
def pair() -> Iterator[Pair]:
    pair = Pair()
    yield pair
    pair.lab.close()


def judged(pair: Pair, case: Callable[[], None]) -> None:
    try:
        case()
        assert [each for each in pair.lab.overlapping_holdings(VIRTUAL_IP) if each[1].begin >= pair.began] == []
        assert pair.fenced() == []
    except (AssertionError, LaboratoryError, StackError) as error:
        raise AssertionError(f"{error}\n{pair.lab.events()[-12:]}\n{pair.story()}") from error


def test_stopped_unplugged_and_started_it_leaves_the_other_alone(pair: Pair) -> None:
    def case() -> None:
        pair.serve_on("n2")
        pair.stop("n1")
        pair.lab.cut("n1")
        pair.start("n1")
        pair.until("n1 waits", lambda: pair.waits("n1"))
        time.sleep(PATIENT_S)
        assert pair.waits("n1")
        assert pair.holders() == ["n2"]
        pair.lab.heal("n1")
        pair.stack.wait_until_online(pair.lab, timeout=PATIENCE)

    judged(pair, case)


def test_a_new_port_in_both_files_and_one_node_after_the_other(pair: Pair) -> None:
    def case() -> None:
        pair.serve_on("n2")
        for node in NODES:
            text = pair.lab.run(node, ["cat", SETTINGS]).stdout
            pair.lab.run(
                node,
                ["sh", "-c", f"cp {SETTINGS} {SETTINGS}.first && cat >{SETTINGS}"],
                input=text.replace("5405", "5433"),
            )
        pair.stop("n1")
        pair.start("n1")
        pair.until("n1 is up", lambda: pair.stack.online_nodes(pair.lab, "n1"))
        time.sleep(PATIENT_S)
        assert pair.holders() == ["n2"]
        pair.stop("n2")
        pair.start("n2")
        pair.stack.wait_until_online(pair.lab, timeout=PATIENCE)
        pair.until("it is served again", lambda: len(pair.holders()) == 1)

    judged(pair, case)


def test_a_backup_brings_no_old_status(pair: Pair) -> None:
    def case() -> None:
        pair.serve_on("n2")
        backup = pair.run("cibadmin", "-Q")
        pair.crm("resource", "move", "address", "n1")
        pair.until("n1 serves", lambda: pair.holders() == ["n1"])
        newer = re.sub(
            r'admin_epoch="\d+"', 'admin_epoch="7"', backup, count=1
        )  # as it is done, since an older one is refused
        pair.run("cibadmin", "--replace", "--xml-pipe", stdin=newer)
        pair.until("the backup counts: home is n2", lambda: pair.holders() == ["n2"])
        pair.until("the status says so", lambda: pair.on("address") == ["n2"])
        pair.crm("resource", "move", "address", "n1")
        pair.until("n1 serves again", lambda: pair.holders() == ["n1"])

    judged(pair, case)
