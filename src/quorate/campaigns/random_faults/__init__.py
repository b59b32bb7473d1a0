"""The default mode of `quorate simulate`: clusters with real engines and simple services, under random faults that a
seed determines.
"""
