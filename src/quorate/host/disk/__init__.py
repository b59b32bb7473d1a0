"""The host side of the quorum disk, a shared disk that helps to decide which partition may run resources: the process
that serves it, and access to the device.
"""
