"""Fencing as the configuration describes it: devices, their agents, and what is wrong with them."""
