"""The generators of the files that are derived from the code: reference pages, man pages and shell completions.

`python -m generators` writes them all. Tests check that the stored files are up to date.
"""
