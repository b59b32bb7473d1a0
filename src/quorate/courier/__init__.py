"""The former name of `peer_requests`, for a courier of an earlier release that still runs after the package was upgraded.

Until `quorate reload`, that courier loads two modules from the installed files when it first needs them. Nothing else uses this folder.
"""
