"""Replays recordings of a manager's inputs, to show what each node knew at a given moment, what it was allowed to do,
and why.

`sources` finds recordings in a report or a directory and aligns those of several nodes in time. `player` replays one
with the code of this release. The command is in `cli/replay`.
"""
