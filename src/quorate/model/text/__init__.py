"""Helpers for text: invisible characters, and regular expressions that are compiled on first use."""
