"""The scheduler's placement stage, which assigns each resource a node and a role."""
