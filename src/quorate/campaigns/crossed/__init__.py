"""`quorate simulate --crossed`: every workload under every protection, with faults and administrator commands."""
