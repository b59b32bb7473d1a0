"""Writes the scheduler's results in Pacemaker's formats. See "The graph" in docs/dev/scheduler/output.md."""
