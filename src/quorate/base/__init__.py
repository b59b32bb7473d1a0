"""Small utilities that the packages above the core share: files, directories, frames, the handshake and kernel
interfaces.
"""
