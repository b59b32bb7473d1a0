"""Hides secrets in all output. Other packages start at `masks`."""
