"""The host side of alerts: the alert journal, running alert agents, and receiving operators' answers to alerts that ask
for a decision.
"""
