"""`quorate simulate --services`: ordinary disturbances of a service, each played with events and with polling only."""
