"""Safe execution of programs for checks: a program runs only with the privileges of the users who can modify it, and
leaves no traces.
"""
