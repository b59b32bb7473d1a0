"""The deterministic simulator. It runs the real core in virtual time, injects faults drawn from a seed, and checks
invariants against ground truth.
"""
