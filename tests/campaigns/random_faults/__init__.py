"""The default mode of `python -m tests.campaigns`: clusters with real engines and simple services, under random faults that a
seed determines.
"""
