"""A process with locked memory has all its code resident, except for unused parts of the crypto libraries."""

from __future__ import annotations

import json
import os
import subprocess
import sys

import pytest

PROGRAM = """
import json, sys
from quorate.host.process import realtime
from quorate.host.engine import seal
refused = realtime._lock_memory(seal.warm_up_crypto if "rehearse" in sys.argv else None)
seal.warm_up_crypto()
code, locked = {}, 0
for line in open("/proc/self/smaps"):
    fields = line.split()
    if "-" in fields[0]:
        place = fields[5].rpartition("/")[2] if fields[1] == "r-xp" and len(fields) > 5 else ""
    elif fields[0] in ("Size:", "Rss:") and place and not place.startswith("["):
        code.setdefault(place, []).append(int(fields[1]))
    elif fields[0] == "Locked:":
        locked += int(fields[1])
print(json.dumps([refused, locked, code]))
"""

# Make each page of library code a separate mapping. Otherwise the kernel also maps the surrounding pages, which hides
# missing ones.
PRECISE = """
import ctypes
libc = ctypes.CDLL(None)
libc.madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
for begin, size, rights, path in list(realtime._mapped_files()):
    if realtime._is_large_library(path) and rights == "r-xp":
        for place in range(begin, begin + size, 8192):
            assert libc.madvise(place, 4096, 1) == 0
"""
USE = """
from quorate.model.engine import wire
from quorate.model.files.authkey import AuthKey
one = seal.PacketCipher((AuthKey(epoch=1, secret=bytes(32)),), "", 1, 1)
for size in range(wire.PACKET_BYTES_MAX):
    packet = one.seal(0, bytes(size))
    one.unseal(wire.unpack_header(packet), packet, 0)
"""


def locked(*arguments: str, program: str = PROGRAM) -> tuple[int, dict[str, tuple[int, int]]]:
    """Return the locked kilobytes and, for each file, the size of its code and how much of that is resident."""
    done = subprocess.run([sys.executable, "-c", program, *arguments], capture_output=True, text=True, check=True)
    refused, size, code = json.loads(done.stdout)
    if refused:
        pytest.skip("this user may not lock memory")
    return size, code


def test_all_code_is_in_memory() -> None:
    _, code = locked()
    assert len(code) > 10 and all(present == size for size, present in code.values())


def test_only_the_used_part_of_cryptographic_libraries_is_in_memory() -> None:
    whole, _ = locked()
    size, code = locked("rehearse")
    lacking = {name.partition(".")[0] for name, (size, present) in code.items() if present < size}
    assert {"_rust"} <= lacking <= {"_rust", "libcrypto", "libssl"}
    assert 0 < size < whole - 3000


def test_gaps_inside_of_libraries_do_not_matter() -> None:
    """Some linkers leave an unreadable part of the file between code and data."""
    gap = "import mmap, os, sys\ngap = mmap.mmap(os.open(sys.executable, os.O_RDONLY), 4096, mmap.MAP_PRIVATE, 0)\n"
    size, _ = locked("rehearse", program=gap + PROGRAM)
    whole, _ = locked(program=gap + PROGRAM)
    assert 0 < size < whole - 3000


@pytest.mark.skipif(os.sysconf("SC_PAGE_SIZE") != 4096, reason="the test cuts pages of 4096 bytes apart")
def test_a_packet_of_any_size_needs_no_other_code_of_them() -> None:
    before, after = PROGRAM.split("seal.warm_up_crypto()\n")
    prepared = before.replace("refused =", PRECISE + "refused =")
    _, rehearsed = locked("rehearse", program=prepared + after)
    _, used = locked("rehearse", program=prepared + USE + after)
    assert used == rehearsed


def test_a_process_that_shares_its_pages_has_its_code_in_memory_after_a_trim() -> None:
    lock = "realtime.lock_shared_memory(); realtime.memory.trim_heap()  # "
    size, code = locked(program=PROGRAM.replace("realtime._lock_memory", lock))
    assert size and all(total == resident for name, (total, resident) in code.items() if "python" in name)
