"""`python -m tests.campaigns --crossed`: every workload under every protection, with faults and administrator commands."""
