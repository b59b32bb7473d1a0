"""The campaign `quorate simulate --addresses`: a harmless virtual IP, often beside a database, on a simulated LAN."""
