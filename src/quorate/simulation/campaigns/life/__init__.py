"""The life of a cluster: nodes come, go and are replaced, settings change, files are edited, and at every step something fails."""
