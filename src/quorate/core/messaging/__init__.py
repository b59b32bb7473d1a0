"""The embedded engine: the members agree on views, and on one order of messages in each."""
