"""The account of incidents, for everybody who tells of one: `quorate explain --incident`, the console, `quorate what-if`.

`entries` says what is to run, and what has happened by the log's entries; `remembered` has those of which the cluster still knows.
`serving` follows what runs, and `account` says what belongs together, what the first cause was, and whether it is over.
"""
