"""What a report holds: the material of one node, and the logs of all nodes in one time line."""
