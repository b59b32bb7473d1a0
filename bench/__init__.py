"""Benchmarks that run on quorate, or on Corosync and Pacemaker in the same lab. Each figure states its method.

"The peer" is Corosync with Pacemaker. In the code, `bar` is the target that a figure should meet.
"""
