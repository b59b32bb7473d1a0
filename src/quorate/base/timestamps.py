"""The time at the beginning of a line in quorate's logs."""

from __future__ import annotations

import time


def timestamp() -> str:
    now_ns = time.time_ns()
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now_ns // 10**9)) + f".{now_ns // 10**6 % 1000:03d}Z"
