"""The part of the campaign `fence_races` that tries the exceptions to the turns, on the heartbeat engine."""
