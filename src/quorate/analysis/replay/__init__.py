"""Replays recordings of a manager's inputs, to show what each node knew at a given moment, what it was allowed to do,
and why.

`sources` finds them in a report or a directory and brings the nodes to the same moment, `player` plays one on the core of this release,
The command is `cli/replay`.
"""
