"""ACL enforcement: what a restricted user may see of the cluster, and what they may change.

The manager enforces these rules, and the web console uses them to predict the outcome. This package therefore imports
nothing from the manager.
"""
