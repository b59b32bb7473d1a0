"""The embedded engine, quorate's own group communication protocol.

The nodes agree on views (member lists) and on a total order of messages within each view.
"""
