"""Programs that run on the nodes of the nemesis test."""
