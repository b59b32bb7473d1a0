"""Arbiters (third parties that vote, veto or delay a failover) and the quorum disk: when they are asked, what their
answers mean, and how long they are valid.
"""
