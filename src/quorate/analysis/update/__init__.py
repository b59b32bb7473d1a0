"""`quorate update`: the plan with its predicted outages, and the commands that begin, follow, resume and abandon a run."""
