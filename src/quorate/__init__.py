"""quorate: a high-availability cluster stack."""

from . import _former_names

__version__ = "0.5.0"  # The only source of the release number. `_version.FULL_VERSION` adds the commit.

_former_names.install()
