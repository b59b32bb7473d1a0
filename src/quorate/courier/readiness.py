"""What a courier of an earlier release loads when a drill or an update first asks whether a service could start."""

from quorate.peer_requests.readiness import could_start

__all__ = ["could_start"]
