"""How much work a call is, counted instead of timed: the same on every machine, however busy it is."""

from __future__ import annotations

import sys
from collections.abc import Callable
from types import FrameType
from typing import Any


def steps(call: Callable[[], object]) -> int:
    """The bytecodes that Python runs in it. What a C library does inside one call counts as one."""
    count = 0

    def trace(frame: FrameType, event: str, argument: Any) -> Any:
        nonlocal count
        if event == "call":
            frame.f_trace_opcodes, frame.f_trace_lines = True, False
        elif event == "opcode":
            count += 1
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        call()
    finally:
        sys.settrace(before)
    return count


def calls(call: Callable[[], object], name: str) -> int:
    """How often it calls a function of that name, whoever it belongs to, also one of a C library."""
    count = 0

    def profile(frame: FrameType, event: str, argument: Any) -> None:
        nonlocal count
        called = (
            frame.f_code.co_name if event == "call" else getattr(argument, "__name__", "") if event == "c_call" else ""
        )
        count += called == name

    before = sys.getprofile()
    sys.setprofile(profile)
    try:
        call()
    finally:
        sys.setprofile(before)
    return count


def growth(work: Callable[[int], Callable[[], object]], few: int) -> float:
    """How many times the work is when there is four times as much of something: 4 where it grows with it, 16 with its square."""
    return steps(work(4 * few)) / steps(work(few))
