"""What all grids share. A grid is a table of cells, each of which is played under quorate and under a peer.

`grid.Grid` says what a grid must supply. docs/dev/parity.md describes the options, and how to add a dimension.
"""

from quorate.lab.kernel import boottime_ns


def now_s() -> float:
    return boottime_ns() / 1e9
