"""The daily campaign: an administrator's routine work on the simulated cluster.

Each seed is one "day", with a random configuration, some commands and small faults (the scenarios), and checkers for
the invariants that must hold throughout.
"""
