"""`quorate drill` tests whether services could fail over, either without an outage (`check`) or by really moving them
(`trial`).
"""
