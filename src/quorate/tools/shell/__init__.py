"""The crm shell: levels of commands built on `tools/commands`, with one implementation for all the ways of invoking it.

- `session.py` defines the context that a command receives.
- `levels/` defines levels and commands, and has one module for each level.
- `language/` is the configuration language.
- `configuration.py` holds the staged changes.
- `main.py` handles the command line.
"""
