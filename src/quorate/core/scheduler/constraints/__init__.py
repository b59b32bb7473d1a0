"""The scheduler stage that collects the constraints on placement and order: the configured ones, and those that
resources imply.
"""
