"""Runs commands to their end or in the background. Arguments may be paths and numbers; other options are those of subprocess."""
import contextlib
import json
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO, Any
from unittest import mock

from .paths import BINARY, IS_BENCHMARK
from .waiting import Failure

# Only ends a command that hangs. The length of a benchmark depends on its arguments.
COMMAND_TIMEOUT_S = None if IS_BENCHMARK else 600
# From SIGTERM to SIGKILL.
GRACE_S = 20

# A build of tideline, or the words that start one, such as ["taskset", "-c", 0, BINARY].
Program = str | Path | Sequence[object]


class Completed(subprocess.CompletedProcess[str]):
    @property
    def output(self) -> str:
        return self.stdout + self.stderr

    def json(self) -> Any:
        return json.loads(self.stdout)


def system_program(name: str) -> str:
    """Its full path, which holds for a child with another PATH."""
    return shutil.which(name, path=f"{os.environ.get('PATH', '')}:/usr/bin:/usr/sbin") or name


def command_line(line: str = "", *arguments: object, program: Program = BINARY) -> list[object]:
    """`line` is split at spaces; each further argument stays one word."""
    return [*([program] if isinstance(program, str | Path) else program), *line.split(), *arguments]


def run(*command: object, exit_code: int | tuple[int, ...] | None = 0, **options: Any) -> Completed:
    """Captures the output, and raises Failure with it on any other exit code. None accepts all."""
    words = [str(word) for word in command]
    defaults: dict[str, Any] = {"stdin": None if "input" in options else subprocess.DEVNULL, "stdout": subprocess.PIPE,
                                "stderr": subprocess.PIPE, "timeout": COMMAND_TIMEOUT_S}
    ended = subprocess.run(words, text=True, check=False, **defaults | options)
    done = Completed(words, ended.returncode, ended.stdout or "", ended.stderr or "")
    if exit_code is not None and done.returncode not in (exit_code if isinstance(exit_code, tuple) else (exit_code,)):
        raise Failure(f"{shlex.join(words)}: exit code {done.returncode}, expected {exit_code}\n{done.output}")
    return done


def tideline(line: str = "", *arguments: object, program: Program = BINARY, **options: Any) -> Completed:
    """run() for the program under test: tideline("plan -o json --cluster", path).json()."""
    return run(*command_line(line, *arguments, program=program), **options)


def frozen_costs() -> contextlib.AbstractContextManager[object]:
    """A context in which the programs that start plan with nominal costs (docs/internals/test-timing.md)."""
    return mock.patch.dict(os.environ, TIDELINE_FROZEN_COSTS="1")


class Child(subprocess.Popen[str]):
    """A background process whose output the caller reads. It ends with its context, or with the thread that started it.

    With `start_new_session`, leaving the context also kills its process group.
    """

    stdout: IO[str]

    def __init__(self, *command: object, **options: Any) -> None:
        defaults: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE}
        self.leads_group = bool(options.get("start_new_session"))
        super().__init__([system_program("setpriv"), "--pdeathsig", "KILL", *map(str, command)], text=True, **defaults | options)

    def __exit__(self, *error: Any) -> None:
        self.terminate()
        self.send_signal(signal.SIGCONT)
        # Reading keeps a full pipe from blocking its shutdown. ValueError: the caller has closed a pipe.
        with contextlib.suppress(subprocess.TimeoutExpired, ValueError):
            if self.poll() is None:
                self.communicate(timeout=GRACE_S)
        if self.leads_group:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)
        self.kill()
        super().__exit__(*error)


@contextlib.contextmanager
def local_cluster(*arguments: object, program: Program = BINARY, **options: Any) -> Iterator[Child]:
    """`tideline local up`, from the moment at which its nodes run and the file of --out is written."""
    command = command_line("local up", *arguments, program=program)
    with tempfile.TemporaryFile("w+") as errors, Child(*command, stderr=errors, **options) as cluster:
        if not cluster.stdout.readline():
            errors.seek(0)
            raise Failure(f"the nodes do not start: {errors.read()}")
        yield cluster
