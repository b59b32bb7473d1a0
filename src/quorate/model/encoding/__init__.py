"""Decodes untrusted bytes within bounds, and hashes and signs data."""
