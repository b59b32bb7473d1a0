"""Freed memory is returned to the operating system."""

from __future__ import annotations

import ctypes
import gc
import subprocess
import sys

import pytest

from quorate.host.process import memory
from tests.waiting import PATIENCE_SECONDS

from .memory_helpers import resident

pytestmark = pytest.mark.skipif(
    not hasattr(ctypes.CDLL(None), "malloc_trim"), reason="this C library has no malloc_trim"
)


def test_free_pages_go_back_though_later_ones_are_in_use() -> None:
    blocks = [b"x" * 2_000 + str(number).encode() for number in range(20_000)]
    last = blocks[-1]
    del blocks
    before = resident()
    memory.trim_heap()
    assert before - resident() > 20_000_000
    assert last.endswith(b"19999")


PROGRAM = """
import time
from tests.unit.host.process.memory_helpers import resident
from tests.waiting import until
from quorate.host.process import memory

looks, trim_heap = [], memory.trim_heap
memory.trim_heap = lambda: (trim_heap(), looks.append(1))
memory.CHECK_INTERVAL_SECONDS = 0.05
blocks = [b"x" * 2_000 + str(number).encode() for number in range(20_000)]
last, most = blocks[-1], resident()
memory.keep_small()
until(lambda: looks, "nobody looks")  # while all of it is in use
time.sleep(0.1)
del blocks
until(lambda: most - resident() > 20_000_000, "the free pages are kept")
"""


def test_a_process_gives_back_what_it_needed_for_a_moment() -> None:
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")


def test_the_periodic_check_leaves_no_garbage_in_a_process_whose_collector_is_off() -> None:
    memory.trim_heap()
    gc.collect()
    gc.disable()
    try:
        for _ in range(100):
            memory.trim_heap()
        assert gc.collect() < 100
    finally:
        gc.enable()


def test_paths_with_ever_new_names_do_not_replace_the_table_of_interned_strings() -> None:
    program = """import pathlib, tracemalloc
from quorate.host.process import memory
memory.keep_small()
tracemalloc.start()
for pid in range(30_000):
    pathlib.PurePath(f"{pid}/{pid}.stat").name
print(tracemalloc.get_traced_memory()[0])
"""
    assert int(subprocess.check_output([sys.executable, "-c", program], timeout=PATIENCE_SECONDS)) < 100_000
