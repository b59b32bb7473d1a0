"""Explains the incidents in a recording, from the first cause to the cluster's response.

`facts` reads what a node has recorded, `text` puts the account (`tools/history/incidents`) into words.
The command is `cli/explain`.
"""
