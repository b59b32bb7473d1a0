"""Who may act: the one authority on quorum, the four rights, and the conditions for a takeover."""
