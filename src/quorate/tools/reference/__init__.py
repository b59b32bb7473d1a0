"""Generators for reference material that is derived from the code: man pages, shell completions, and tables in the
manual.
"""
