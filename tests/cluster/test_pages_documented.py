"""Run the commands of the doctor, history, prove and incident pages on live nodes, one of which has lost power once.

Like a reader, the test substitutes its own cluster's times, change numbers and file names. The other pages with
commands have their own tests.
"""

from __future__ import annotations

import re
import time
from pathlib import Path

import pytest

from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster

pytestmark = pytest.mark.namespaces

DOCS = Path(__file__).resolve().parents[2] / "docs"
PAGES = ("troubleshoot/doctor", "operate/history", "operate/prove", "troubleshoot/incidents")
TYPED = re.compile(r"(?:quorate|crm|cibadmin|cp) .*")
# The nodes are already configured and running. They have no virtual IP; test_address_remedy.py runs that filter.
LEFT_OUT = re.compile(r"quorate init|systemctl|crm configure filter .* vip$")
# These commands may exit non-zero, because they have a finding or would need a confirmation.
FOUND = {"quorate doctor": 1, "quorate history diff": 1, "quorate history restore": 1, "quorate prove": 1}


def lines(page: str) -> list[str]:
    """Return the commands in the page's plain and `sh` blocks."""
    fenced = re.findall(r"^```(\w*)\n(.*?)^```$", (DOCS / f"{page}.md").read_text(), re.MULTILINE | re.DOTALL)
    blocks = [block for language, block in fenced if language in ("", "sh")]
    commands = [
        line.partition("  #")[0].strip() for block in blocks for line in block.splitlines() if TYPED.fullmatch(line)
    ]
    return [line for line in commands if not LEFT_OUT.search(line)]


class Past:
    """Runs commands on n1, after n2 was lost while active and has rejoined."""

    def __init__(self, lab: LiveLab) -> None:
        self.lab = lab
        stack = QuorateStack()
        lab.power_on()
        stack.wait_until_online(lab)
        until(lambda: re.search(r"^ *\d+ ", self.types("quorate history"), re.MULTILINE), "the history has begun")
        self.began = time.strftime("%F %T")
        for line in (
            "crm configure primitive power stonith:fence_laboratory pcmk_host_list='n1 n2' op monitor interval=60s",
            "crm configure primitive postgres ocf:heartbeat:Dummy op monitor interval=5s op stop timeout=20s",
            "crm configure location home postgres 50: n2",
        ):
            self.types(line)
        stack.wait_until_running(lab, "n1", ["postgres"])
        until(lambda: "n2" in self.types("crm_resource --resource postgres --locate"))
        # The recording is written with a delay.
        until(
            lambda: "Started n2" in lab.run("n2", ["quorate", "replay", "--command", "crm_mon -1"], check=False).stdout
        )
        lab.power_off("n2")
        until(lambda: "n1" in self.types("crm_resource --resource postgres --locate"))
        self.incident = time.strftime("%T")
        lab.power_on("n2")
        stack.wait_until_online(lab)
        report = f"rm -f report.tar.bz2; crm_report --from '{self.began}' report >/dev/null; tar -tf report.tar.bz2"
        # n2 is online before it can answer a report request, and before it has written the recording of its second
        # boot.
        until(lambda: len(re.findall(r"/n2/.*\.rec$", self.types(report), re.MULTILINE)) >= 2)
        self.types("cp /etc/quorate/quorate.toml . && cibadmin --query > new.xml")
        self.changes = re.findall(r"^ *(\d+) ", self.types("quorate history"), re.MULTILINE)

    def types(self, line: str) -> str:
        result = self.lab.run("n1", ["sh", "-c", f"cd /var/lib/home; {line}"], check=False)
        expected = next((code for start, code in FOUND.items() if line.startswith(start)), 0)
        assert result.returncode in (0, expected), f"{line}: {result.returncode}: {result.stdout}{result.stderr}"
        return result.stdout

    def own(self, line: str) -> str:
        """Return the line with this cluster's times and change numbers."""
        first, *_, previous, last = self.changes
        for theirs, ours in (
            (r"\b40\b", first),
            (r"\b44\b", previous),
            (r"\b45\b", last),
            ("yesterday 18:00", self.began),
            (r"03:12(:07)?", self.incident),
        ):
            line = re.sub(theirs, ours, line)
        return line


@pytest.fixture(scope="module")
def past() -> Past:
    stack = QuorateStack()
    lab = LiveLab(plan_cluster(stack, ("n1", "n2"), like_production=True, token_ms=SHORT_TOKEN_MS))
    return Past(lab)


@pytest.mark.parametrize("page", PAGES)
def test_each_command_of_the_page_works_as_written(past: Past, page: str) -> None:
    typed = lines(page)
    assert len(typed) >= 2
    for line in typed:
        past.types(past.own(line))
