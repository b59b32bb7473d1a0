"""The probes of nodes and networks for the split-brain detector (`quorate detect`). `detector/core` interprets their
results.
"""
