"""Explains incidents, from the first cause to the cluster's response.

`command` finds an incident in the cluster's record, and `recorded` and `facts` find one in a recording. `text` formats
the report, with its first lines from `summary` and `advice`. `listing` has the table and the JSON.
"""
