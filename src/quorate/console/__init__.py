"""The web console: pages for users, an API for programs, and metrics for Prometheus. One process without root
privileges serves them all.
"""
