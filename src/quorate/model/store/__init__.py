"""The data types of the two-node key-value store: its values, its log, and the messages between its two processes and
their clients.
"""
