"""Waiting for a condition instead of a fixed time (docs/internals/test-timing.md)."""
import time
from collections.abc import Callable
from typing import TypeVar

# For anything that must happen eventually. It covers the longest back-off (30 s) twice, and is no measure of speed.
TIMEOUT_S = 90

T = TypeVar("T")
Description = str | Callable[[], object]


class Failure(AssertionError):
    """A process or a condition did not behave as expected."""


def describe(what: Description) -> str:
    return str(what() if callable(what) else what)


def wait_for(what: Description, condition: Callable[[], T | None], timeout_s: float = TIMEOUT_S, interval_s: float = 0.1) -> T:
    """Returns the condition's first true value. `what` may be a function, which is called on a timeout."""
    deadline = time.monotonic() + timeout_s
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"timeout after {timeout_s} s: {describe(what)}")
        time.sleep(interval_s)
    return value
