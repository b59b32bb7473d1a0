"""The campaign for membership and ordered messaging: simulated engines without managers."""
