"""The simulator's campaigns, which `python -m tests.campaigns` runs.

A campaign runs many random seeds of one kind of simulation. It consists of scenarios (what is done to the cluster),
checkers (the invariants that must hold) and mutants (bugs that are patched in to prove that the checkers notice them).
"""
