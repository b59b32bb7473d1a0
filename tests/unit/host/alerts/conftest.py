from tests.unit.agents.conftest import alerting  # noqa: F401 - a fixture
