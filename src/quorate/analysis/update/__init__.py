"""`quorate update`: the plan with its predicted outages."""
