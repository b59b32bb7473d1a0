"""The crm shell: levels of commands over `tools/commands`, once for all ways of calling it.

`session.py` says what a command gets. `levels/` says what a level and a command are, and holds one module for each
level. `language/` is the configuration language, `configuration.py` the staged changes, `main.py` the command line.
"""
