"""Reads the configuration section of a CIB into values."""
