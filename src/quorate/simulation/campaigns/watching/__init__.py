"""`quorate simulate --services`: everyday disturbances of a service, each simulated once with kernel events and once
with polling only.
"""
