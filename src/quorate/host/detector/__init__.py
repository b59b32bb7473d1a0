"""The probes of nodes and networks for the split-brain detector (`quorate detect`). `core/detector` interprets their
results.
"""
