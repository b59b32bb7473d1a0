"""Reconstructs incidents from the status."""
