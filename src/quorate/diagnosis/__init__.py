"""Judges a cluster without changing it: its health (`doctor`), and what an action or a fault would do (`prediction`).

This package does no I/O, and no decision of a running cluster depends on it.
"""
