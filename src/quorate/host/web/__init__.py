"""Shared parts of this project's HTTP servers: connection limits, rate limits, token hashing, certificates, and the
server itself.
"""
