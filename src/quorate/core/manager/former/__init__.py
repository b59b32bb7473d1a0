"""The manager's rules of earlier releases, which a node keeps while a member runs such a release.

That member relies on them, so nothing here may change.
"""
