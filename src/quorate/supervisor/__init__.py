"""The supervisor, which starts, monitors and restarts the cluster processes of a node."""

import quorate.base.lean_msgspec  # noqa: F401 - It must precede each import of msgspec.
