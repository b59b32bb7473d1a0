"""The campaign `python -m tests.campaigns --addresses`: a harmless virtual IP, often beside a database, on a simulated LAN."""
