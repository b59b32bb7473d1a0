"""Judges the import from keepalived by running both programs through the same faults. See docs/dev/imports.md."""
