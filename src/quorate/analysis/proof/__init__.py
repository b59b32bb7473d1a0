"""`quorate prove`: simulates every single fault in virtual time, using a cluster's own settings and configuration."""
