"""Recordings played again: what each node knew at a moment, what it could do, and why.

`sources` finds them in a report or a directory and brings the nodes to the same moment, `player` plays one on the core of this release,
The command is `cli/replay`.
"""
