"""`python -m tests.campaigns --services`: checks that reacting at once to kernel events never ends worse than polling.

A node learns from its kernel when a service's process exits, and need not wait for the next monitor. But it must not
mistake a manual restart or a package upgrade for a failure. So each such everyday disturbance is simulated twice, once
with kernel events and once with recurring monitors only, and the results are compared.
"""
