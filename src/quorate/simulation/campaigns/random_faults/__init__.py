"""`quorate simulate` without a further option: clusters with real engines and simple services, under faults that a seed draws."""
