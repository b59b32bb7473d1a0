"""`make grid ONLY=remote` and `make grid ONLY=clock`: one service on a pair, beside Pacemaker.

The tables are `remote_cells` and `clock_cells`. A `cell` acts on a `site`, whose service runs in one of the `places`.
`play` runs one cell on one stack. `verdict` judges the service's own records, and compares the stacks.
"""
