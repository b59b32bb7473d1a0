"""The contents of a diagnostic report: the data collected on each node, and the logs of all nodes merged into one
timeline.
"""
