"""Tables in /proc must be read to the end.

The kernel returns them page by page, and with many connections most are not on the first page.
"""

from __future__ import annotations

from quorate.host.services import usage
from quorate.host.slowness import tasks


def test_a_table_is_read_whole() -> None:
    assert "[stack]" in tasks.read_text("/proc/self/maps", 1 << 20)  # one of its last lines
    assert len(tasks.read_text("/proc/self/maps", 5000)) == 5000
    assert len(usage._read("/proc/self/maps")) > 2 * 4096
