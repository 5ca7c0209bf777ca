"""Servers that can be awaited, frozen, killed and started again: any command, nodes, cameras and MQTT brokers."""
import contextlib
import getpass
import re
import signal
import subprocess
import threading
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import IO, Any, Literal, Self

from .addresses import free_port, own_loopback_address, split_address
from .commands import Child, Program, command_line, run, system_program
from .paths import BINARY, ROOT
from .waiting import Failure, wait_for

# A coordinator may profile its models first.
START_TIMEOUT_S = 300

# Takes the name of a service and a line of its output, on that service's reader thread.
Log = Callable[[str, str], object]


class Service:
    """Runs from start() to stop() or close(), or within `with`. It is ready once it prints a line that contains `ready`.

    `lines` has both output streams of all its runs. They are read through a pipe, so a full disk loses none.
    """

    def __init__(self, name: str, command: Iterable[object], ready: str = "", log: Log | None = None, folder: Path | None = None,
                 env: Mapping[str, str] | None = None) -> None:
        self.name, self.command, self.ready, self.log, self.folder, self.env = name, list(command), ready, log, folder, env
        self.process: Child | None = None
        self.lines: list[str] = []
        self.ready_line = ""

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def address(self) -> str:
        """The last word of the line that showed it ready."""
        return self.ready_line.split()[-1]

    @property
    def pid(self) -> int:
        return self._running().pid

    @property
    def last_line(self) -> str:
        return self.lines[-1] if self.lines else ""

    @property
    def output(self) -> str:
        return "\n".join(self.lines)

    def start(self, *options: object, has_input: bool = False) -> Self:
        """Returns when it is ready. `options` extend the command for this run only."""
        # Without SIGXFSZ a file size limit makes writes fail, as a full disk does.
        self.process = Child(system_program("env"), "--ignore-signal=XFSZ", *self.command, *options, cwd=self.folder,
                             env=self.env, stdin=subprocess.PIPE if has_input else subprocess.DEVNULL, stderr=subprocess.STDOUT,
                             errors="replace")
        is_ready = threading.Event()
        self.reader = threading.Thread(target=self._read, args=(self.process.stdout, is_ready), daemon=True)
        self.reader.start()

        def has_started() -> bool:
            self.check_alive()
            return is_ready.wait(0.1)

        try:
            if self.ready:
                wait_for(lambda: f"{self.name} does not start: {self._tail()}", has_started, START_TIMEOUT_S, interval_s=0)
        except BaseException:
            self.close()
            raise
        return self

    def check_alive(self) -> None:
        """Raises Failure if it has exited without stop() or close()."""
        if self.process and self.process.poll() is not None:
            self.reader.join(1)
            raise Failure(f"{self.name} exited by itself with code {self.process.returncode}: {self._tail()}")

    def send_line(self, line: str) -> None:
        """Needs start(has_input=True)."""
        if not (pipe := self._running().stdin):
            raise Failure(f"{self.name} was started without input")
        print(line, file=pipe, flush=True)

    def stop(self, number: int = signal.SIGTERM) -> int:
        """Sends the signal, and returns the exit code."""
        process = self._running()
        process.send_signal(number)
        wait_for(f"{self.name} does not exit on {signal.Signals(number).name}", lambda: process.poll() is not None)
        self.reader.join(1)
        self.close()
        return process.returncode

    def signal(self, number: int) -> None:
        self._running().send_signal(number)

    def close(self) -> None:
        """Kills it, if it runs."""
        if process := self.process:
            self.process = None
            process.kill()
            process.wait()
            if process.stdin:
                with contextlib.suppress(BrokenPipeError):
                    process.stdin.close()

    def _running(self) -> Child:
        self.check_alive()
        if not self.process:
            raise Failure(f"{self.name} is not running")
        return self.process

    def _tail(self) -> str:
        return "\n".join(self.lines[-10:])

    def _shows_ready(self, line: str) -> bool:
        return self.ready in line

    def _read(self, output: IO[str], is_ready: threading.Event) -> None:
        with output:
            for text in output:
                self.lines.append(line := text.rstrip("\n"))
                if self.log:
                    self.log(self.name, line)
                if not is_ready.is_set() and self._shows_ready(text):
                    self.ready_line = line
                    is_ready.set()


class Node(Service):
    """`tideline node`, with a store named after it. A restart keeps the address, for which own_loopback_address() is safe.

    With `is_named` off it gets no --name, and takes that of its certificate or host.
    """

    def __init__(self, name: str, *options: object, listen: str = "127.0.0.1:0", store: str | Path = "", is_named: bool = True,
                 program: Program = BINARY, **settings: Any) -> None:
        naming = ["--name", name] if is_named else []
        command = command_line("node", *naming, "--listen", listen, "--store", store or name, *options, program=program)
        super().__init__(name, command, "listening on", **settings)
        self._takes_any_port = listen.endswith(":0")

    def start(self, *options: object, has_input: bool = False) -> Self:
        super().start(*options, has_input=has_input)
        if self._takes_any_port:
            self.command[self.command.index("--listen") + 1] = self.address
        return self

    def _shows_ready(self, line: str) -> bool:
        # Warnings have these words too.
        return bool(re.match(r"listening on \S+$", line))


class Camera(Service):
    """A server of tests/cameras, whose --help lists the options. `address` is its URL, and `prefix` a command such as nsenter."""

    def __init__(self, protocol: Literal["http", "rtsp"], *options: object, prefix: Iterable[object] = (),
                 **settings: Any) -> None:
        command = [*prefix, ROOT / f"tests/cameras/{protocol}_camera.py", *options]
        super().__init__("camera", command, "://127.0.0.1:", **settings)


class Broker(Service):
    """Mosquitto, with unlimited queues. `config` has further lines for `config_file`, which is written into `folder`.

    `client` has the arguments with which mosquitto_pub and mosquitto_sub reach it.
    """

    def __init__(self, *config: str, folder: Path, listen: str = "", login: tuple[str, str] | None = None,
                 **settings: Any) -> None:
        self.host, self.port = split_address(listen) if listen else (own_loopback_address(), free_port(own_loopback_address()))
        self.client = ["-h", self.host, "-p", str(self.port)]
        self.config_file = folder.absolute() / f"mosquitto-{self.port}.conf"
        access = "allow_anonymous true"
        if login:
            passwords = self.config_file.with_suffix(".passwords")
            run("mosquitto_passwd", "-b", "-c", passwords, *login)
            access = f"password_file {passwords}"
            self.client += ["-u", login[0], "-P", login[1]]
        lines = [f"user {getpass.getuser()}", "max_queued_messages 0", f"listener {self.port} {self.host}", access, *config]
        self.config_file.write_text("\n".join(lines) + "\n")
        super().__init__("broker", [system_program("mosquitto"), "-c", self.config_file], " running", folder=folder, **settings)

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"

    def publish(self, topic: str, *messages: str, retain: bool = False) -> None:
        """Each message is one line. Returns when the broker has acknowledged them."""
        run("mosquitto_pub", *self.client, "-q", 1, "-t", topic, "-l", *["-r"] * retain, input="\n".join(messages) + "\n")
