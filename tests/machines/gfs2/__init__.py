"""GFS2 on lvmlockd on two virtual machines, with a writer on each. `make soak ONLY=gfs2` runs it."""
