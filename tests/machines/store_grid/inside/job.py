"""A job that must never run twice: `job.py command|block NAME DIRECTORY`. With `block`, it takes the claim itself.

All nodes share DIRECTORY and one kernel. So a file lock shows every second holder, however briefly both run.
"""

import fcntl
import os
import sys
import time

RETRY_S = 2


def work(name: str, directory: str) -> None:
    def note(event: str) -> None:
        with open(f"{directory}/jobs", "a") as log:
            log.write(f"{time.clock_gettime_ns(time.CLOCK_BOOTTIME)} {os.uname().nodename} {name} {event}\n")

    with open(f"{directory}/{name}.lock", "a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            note("doubles")
            fcntl.flock(lock, fcntl.LOCK_EX)
        note("runs")
        while True:
            time.sleep(3600)


def work_in_block(name: str, directory: str) -> None:
    from quorate import claims

    while True:
        try:
            with claims.claim(name, wait_seconds=3600) as held:
                if held:
                    work(name, directory)
        except claims.ClaimError as error:
            print(f"{name}: {error}", flush=True)
        time.sleep(RETRY_S)


if __name__ == "__main__":
    {"command": work, "block": work_in_block}[sys.argv[1]](*sys.argv[2:])
