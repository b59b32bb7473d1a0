"""Commands that change the settings of a running cluster.

Each command builds the next settings, and either all nodes agree on them or nothing changes. `proposal` implements the
procedure that the commands share. The changes themselves are defined in `model/settings/changes`.
"""
