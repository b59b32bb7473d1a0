"""quorate: a high-availability cluster stack."""

from . import _former_names

__version__ = "0.1.0"  # as in pyproject.toml

_former_names.install()
