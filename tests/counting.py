"""Measure the cost of a call by counting instead of timing, so that the result does not depend on machine load."""

from __future__ import annotations

import sys
from collections.abc import Callable
from types import FrameType
from typing import Any


def steps(call: Callable[[], object]) -> int:
    """Return the number of bytecodes that `call` executes. A call into a C library counts as one."""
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
    """Return how often `call` calls any function with this name, including C functions."""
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
    """Return the factor by which the work grows when the input is four times as large: 4 if linear, 16 if quadratic."""
    return steps(work(4 * few)) / steps(work(few))
