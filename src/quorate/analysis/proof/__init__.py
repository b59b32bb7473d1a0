"""`quorate prove`: every single fault, played in simulated time on a cluster's own settings and configuration."""
