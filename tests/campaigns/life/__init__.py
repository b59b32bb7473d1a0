"""The cluster lifecycle simulation: nodes are added, removed and replaced, settings change and files are edited, with
faults at every step.
"""
