"""Find out what a slow operation is waiting for.

A separate process collects the facts from the kernel. `core/slowness` turns them into an explanation for the user.
"""
