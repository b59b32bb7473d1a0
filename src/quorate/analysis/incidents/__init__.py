"""Explains the incidents in a recording, from the first cause to the cluster's response.

A recording is the log of all inputs that a node's manager daemon has received. `facts` extracts the relevant events
from it, and `text` formats the analysis that `core/incidents` makes of them. The command is in `cli/explain`.
"""
