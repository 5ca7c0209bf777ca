"""How long processes wait for a core, from the scheduler's statistics."""
import contextlib
import threading
from pathlib import Path

from setting import background

SAMPLE_S = 0.5


class CpuWait:
    """Samples the threads of some processes and of their children until `stop`: a thread's statistics end with the thread."""

    def __init__(self) -> None:
        self.pids: list[int] = []
        self.by_thread: dict[str, tuple[int, int]] = {}  # nanoseconds of computing and of waiting
        self.stopped = threading.Event()
        self.sampler = background(self.sample_until_stopped)

    def add(self, pid: int) -> None:
        self.pids.append(pid)

    def sample_until_stopped(self) -> None:
        while not self.stopped.wait(SAMPLE_S):
            self.sample()
        self.sample()

    def sample(self) -> None:
        family = [str(pid) for pid in self.pids]
        for pid in family:
            with contextlib.suppress(OSError):
                for thread in Path(f"/proc/{pid}/task").iterdir():
                    with contextlib.suppress(OSError):
                        computed, waited, _ = map(int, (thread / "schedstat").read_text().split())
                        self.by_thread[thread.name] = computed, waited
                        family.extend((thread / "children").read_text().split())

    def stop(self) -> float:
        """Returns the seconds of waiting per second of computing."""
        self.stopped.set()
        self.sampler.join()
        computed = sum(computed for computed, _ in self.by_thread.values())
        return sum(waited for _, waited in self.by_thread.values()) / max(1, computed)
