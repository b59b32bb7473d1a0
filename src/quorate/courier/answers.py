"""What a courier of an earlier release loads at each start, if [alerts] has `listen`."""

from quorate.peer_requests.answers import AnswerSocket as Hatch

__all__ = ["Hatch"]
