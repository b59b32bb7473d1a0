"""Plans a rolling update of the nodes for `quorate update`, and predicts the outages that it causes."""
