"""Arbiters and the quorum disk: who is asked, what the answers are worth, and how long they count."""
