"""The checks and files that `quorate init` and `quorate check` need to prepare a node."""
