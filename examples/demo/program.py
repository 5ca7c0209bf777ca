"""Runs the commands of `tideline`."""
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
# It only ends a demo that hangs, so it is far above what a slow and busy host needs.
TIMEOUT_S = 300
REFUSED = 4


class DemoError(Exception):
    pass


class RefusedError(DemoError):
    """A task does not fit."""


class Program:
    def __init__(self, path: str) -> None:
        self.path = path
        self.stopping = threading.Event()  # Once it is set, every wait ends with an error.

    def run(self, folder: Path, *words: str) -> str:
        try:
            done = subprocess.run([self.path, *words], cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                                  timeout=TIMEOUT_S)
        except subprocess.TimeoutExpired as error:
            raise DemoError(f"`tideline {' '.join(words)}` did not end within {TIMEOUT_S} s") from error
        if done.returncode != 0:
            kind = RefusedError if done.returncode == REFUSED else DemoError
            raise kind(f"`tideline {' '.join(words)}` failed with code {done.returncode}:\n{done.stderr}")
        return done.stdout

    def sleep(self, seconds: float) -> None:
        if self.stopping.wait(max(0, seconds)):
            raise DemoError("stopped")

    def wait_for(self, what: str, condition: Callable[[], T | None], interval_s: float) -> T:
        end = time.monotonic() + TIMEOUT_S
        while not (found := condition()):
            if time.monotonic() > end:
                raise DemoError(f"waited {TIMEOUT_S} s for {what}")
            self.sleep(interval_s)
        return found

    @contextmanager
    def daemon(self, log: Path, *words: str) -> Iterator["Daemon"]:
        """Runs in the folder of its log, until the end of the `with` block."""
        with log.open("w") as output:
            # Linux shares the processors equally between sessions. In one session, all nodes together would get one share.
            process = subprocess.Popen([self.path, *words], cwd=log.parent, stdin=subprocess.PIPE, stdout=output,
                                       stderr=output, bufsize=0, start_new_session=True)
        with process:
            try:
                yield Daemon(self, process, log)
            finally:
                process.terminate()
                try:
                    process.wait(10)
                except subprocess.TimeoutExpired:
                    process.kill()


class Daemon:
    def __init__(self, program: Program, process: subprocess.Popen[bytes], log: Path) -> None:
        self.program, self.process, self.log = program, process, log

    def check_alive(self) -> None:
        if self.process.poll() is not None:
            last_lines = self.log.read_text()[-2000:]
            raise DemoError(f"the {self.log.stem} process ended with code {self.process.returncode}:\n{last_lines}")

    def send_line(self, line: str) -> None:
        self.check_alive()
        assert self.process.stdin is not None
        self.process.stdin.write(f"{line}\n".encode())

    def wait_for_output(self, pattern: str) -> re.Match[str]:
        def search() -> re.Match[str] | None:
            self.check_alive()
            return re.search(pattern, self.log.read_text())

        return self.program.wait_for(f"'{pattern}' from the {self.log.stem} process", search, 0.05)
