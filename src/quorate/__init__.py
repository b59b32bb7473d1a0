"""quorate: a high-availability cluster stack."""

__version__ = "0.5.0"  # The only source of the release number. `_version.FULL_VERSION` adds the commit.
