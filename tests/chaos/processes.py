"""For the tests that do not import the harness yet."""
from harness import TIMEOUT_S, Failure, Service, frozen_costs, wait_for  # noqa: F401
