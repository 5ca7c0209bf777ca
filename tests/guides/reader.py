"""Follows a page of the manual as a reader would.

A code block whose first line is `# NAME.yaml` or `# NAME.py` is saved as that file. Each command of an `sh` block is run
by bash and must succeed. After a command that ends with `&`, the reader waits until it is ready, unless the next command of the
block does that. It ends `tideline watch` with Ctrl-C after its first result, unless that reads a video file. The commands of a
recorded block run in the same way, and their output is compared with the page's or written into it (transcripts.py). Other blocks
are illustrations.

Only these things differ from the page:
- 192.0.2.N becomes a loopback address of this process, with the same port; the camera's becomes that of rtsp_camera.py.
- There `serve` needs neither HTTPS nor a key, so `curl` gets none. tests/nat follows the README on real addresses.
- `trust join` runs with a home folder of its own, as on another machine, and gets the last token that was printed.
- yolox_nano.onnx, photo.jpg and the like are the reader's own models and inputs: reader_files.py provides them.
- The model hub is a mock, with yolox_nano.onnx as the default detector.
- `make` is skipped, because this test is part of `make test`. build/release/bin leads to the programs under test.
"""
import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import time

import reader_files
import transcripts

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "hub"))
from harness import BINARY, ROOT, THIRD_PARTY, Broker, Camera, Child
from mock_hub import MockHub  # noqa: E402

PROGRAMS = BINARY.parent
CAMERA = "192.0.2.31:554"
# For anything that must happen eventually; no measure of speed.
TIMEOUT_S = 120
# While recording, `watch` and `fleet up` first process this many frames, so that their counters show something.
RECORDED_FRAMES = 50


@dataclasses.dataclass
class Command:
    text: str
    process: subprocess.Popen
    stdout: pathlib.Path
    stderr: pathlib.Path

    def lines(self):
        """Complete lines only: the program may still be writing."""
        return self.stdout.read_text().split("\n")[:-1]

    def events(self):
        return [json.loads(line) for line in self.lines() if line.startswith("{")]

    def __str__(self):
        return f"$ {self.text}\n{self.stdout.read_text()[-2000:]}{self.stderr.read_text()[-2000:]}"


def code_blocks(page):
    return [(block.language, block.body) for block in transcripts.blocks((ROOT / page).read_text())]


def accepts_connections(host, port):
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


class Reader(contextlib.ExitStack):
    """Leaving it ends every process that it started."""

    def __init__(self, folder, is_recording=False):
        super().__init__()
        self.is_recording, self.frames = is_recording, RECORDED_FRAMES if is_recording else 1
        self.folder, self.logs = folder / "work", folder / "logs"
        self.folder.mkdir()
        self.logs.mkdir()
        self.environment = {**os.environ, "no_proxy": "*", "XDG_STATE_HOME": str(folder / "state")}
        self.commands, self.background = [], []
        self.camera = self.broker = self.coordinator = self.invitation = None
        # No other process uses this network at the same time, unless their ids differ by a multiple of 32,512.
        self.network = f"127.{1 + os.getpid() // 256 % 127}.{os.getpid() % 256}."
        self.bring("photo.jpg")

    def bring(self, name):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (reader_files.REAL_WRITERS if self.is_recording else reader_files.WRITERS)[name](self.folder / name)

    def enter_checkout(self):
        shutil.copytree(ROOT / "examples", self.folder / "examples")
        (self.folder / "build/release").mkdir(parents=True)
        (self.folder / "build/release/bin").symlink_to(PROGRAMS)
        (self.folder / "build/third_party").symlink_to(THIRD_PARTY)

    def install(self):
        self.environment["PATH"] = f"{PROGRAMS}:{self.environment['PATH']}:/usr/sbin"

    def start_camera(self, user, password):
        """It shows the photo."""
        size = "x".join(map(str, reader_files.PHOTO_SIZE))
        camera = Camera("rtsp", "--image", "photo.jpg", "--still", "--size", size, "--fps", 5, "--key-frames", 5, "--user", user,
                        "--password", password, folder=self.folder)
        self.camera = self.enter_context(camera).address.split("/")[2]

    def start_hub(self):
        self.environment = {name: value for name, value in self.environment.items() if not name.startswith("HF_")}
        detector = (self.folder / "yolox_nano.onnx").read_bytes()
        self.environment |= reader_files.publish_default_detector(self.enter_context(MockHub()), content=detector)
        self.environment["XDG_CACHE_HOME"] = str(self.logs / "cache")

    def start_broker(self, address):
        logged = (f"log_type {kind}" for kind in ("error", "information", "subscribe"))
        self.broker = self.enter_context(Broker(*logged, listen=f"{self.localise(address)}:1883", folder=self.logs))

    def localise(self, text):
        if "--cacert $TRUST" in text:
            text = re.sub(r"--cacert \S+ -H \S+", "", text).replace("https://", "http://")
        return (text.replace(CAMERA, self.camera) if self.camera else text).replace("192.0.2.", self.network)

    def as_on_the_page(self, output):
        output = output.replace(self.camera, CAMERA) if self.camera else output
        return output.replace(self.network, "192.0.2.").replace(f"{self.folder}/", "")

    def follow(self, page, after=lambda command: None, only_recorded=False, section=None):
        """Calls `after` with each command, once that has finished or is ready. `section` selects one by its title."""
        text, recorded = (ROOT / page).read_text(), []
        begin, end = transcripts.section_span(text, section) if section else (0, len(text))
        for block in [block for block in transcripts.blocks(text) if begin <= block.span[0] < end]:
            if name := re.match(r"# ([\w-]+\.(?:yaml|py))\n", block.body):
                (self.folder / name[1]).write_text(self.localise(block.body))
            elif block.options is not None:
                recorded.append((block.span, self.transcript(page, block, after)))
            elif block.language == "sh" and not only_recorded:
                for line, following in itertools.pairwise([*block.typed_lines(), ""]):
                    if command := self.type(self.localise(line), following):
                        after(command)
        if self.is_recording:
            for (start, end), body in reversed(recorded):
                text = text[:start] + body + text[end:]
            (ROOT / page).write_text(text)

    def transcript(self, page, block, after):
        """Runs the commands of a recorded block, and returns its body with their present output."""
        body = ""
        for (line, shown), (following, _) in itertools.pairwise([*block.commands(), ("", "")]):
            output = ""
            if command := self.type(self.localise(line).replace("\\\n", ""), following, "stderr" in block.options):
                after(command)
                # A command in the background may still be writing.
                output = "" if command in self.background else self.as_on_the_page(command.stdout.read_text())
            if not self.is_recording and (stale := transcripts.stale_lines(shown, output, block.options)):
                raise AssertionError("\n".join([f"{page} shows", *stale, f"but the output is\n$ {line}\n{output}",
                                                "Record it again with: tests/guides/guides_test.py --record"]))
            body += f"$ {line}\n{transcripts.excerpt(output)}"
        return body

    def type(self, line, following="", with_stderr=False):
        if line.startswith("make "):
            return None
        if line.startswith("export "):
            variables = self.run(f"{line}\nenv -0").stdout.read_text()
            self.environment = dict(variable.split("=", 1) for variable in variables.split("\0") if variable)
            return None
        if line.endswith(" &"):
            command = self.start(line.removesuffix(" &"))
            if line.startswith("tideline local up "):
                # It must remove its network namespaces itself.
                self.callback(lambda: (command.process.terminate(), command.process.wait(TIMEOUT_S)))
            elif line.startswith("tideline fleet up "):
                self.coordinator = command
            if not transcripts.WAIT.match(following):
                self.wait_until_ready(command)
            return command
        if line.startswith("tideline watch ") and ".mp4" not in line:
            command = self.start(line, with_stderr)
            if site := re.search(r"--site (\S+)", line):
                self.wait_for("the dashboard", lambda: "dashboard page at" in command.stderr.read_text())
                before = self.status(site[1])["tasks"][0]["requests"]
                self.wait_for("a result", lambda: self.status(site[1])["tasks"][0]["requests"] >= before + self.frames)
                if following == f"ls {site[1]}":
                    # The listing has the history, whose file is created with the first visit.
                    self.wait_for("a visit", (self.folder / site[1] / "fleet.yaml.state.visits").exists)
            else:
                self.wait_for("an event", lambda: len(command.events()) >= self.frames)
            self.background.remove(command)
            command.process.send_signal(signal.SIGINT)
            return self.finish(command)
        if line.startswith("tideline fleet invite server "):
            self.invitation = self.spawn(line)
            self.wait_for("a token", lambda: "tljoin1." in self.invitation.stdout.read_text())
            return self.invitation
        if line.startswith("tideline trust join "):
            assert line.split("#")[0].strip() in self.invitation.stdout.read_text()
            command = self.run(f"grep tljoin1 {self.invitation.stdout} | XDG_STATE_HOME={self.logs}/server {line}")
            self.finish(self.invitation)
            return command
        if line.startswith("tideline fleet down "):
            self.background.remove(self.coordinator)
            command = self.run(line)
            self.finish(self.coordinator)
            return command
        return self.finish(self.spawn(line, with_stderr))

    def stop(self, command):
        self.background.remove(command)
        command.process.kill()
        command.process.wait()

    def wait_until_ready(self, command):
        line = command.text
        if server := re.match(r"tideline (?:node|detector|serve) .*--listen (?:tcp://)?([\d.]+):(\d+)", line):
            self.wait_for(line, lambda: accepts_connections(server[1], server[2]))
        elif server := re.match(r"ntfy serve .*--listen-http ([\d.]+):(\d+)", line):
            self.wait_for(line, lambda: accepts_connections(server[1], server[2]))
        elif fleet := re.match(r"tideline fleet up (\S+)", line):
            self.wait_for(line, command.lines)
            self.wait_for("running tasks", lambda: all(task["state"] == "running" for task in self.status(fleet[1])["tasks"]))
            self.wait_for("a result", lambda: self.status(fleet[1])["tasks"][0]["requests"] >= self.frames)
        elif topic := re.match(r"mosquitto_sub .*-t (\S+)", line):
            self.wait_for(line, lambda: any(each.endswith(f" {topic[1]}") for each in self.broker.lines))
        else:
            raise AssertionError(f"no rule says when this command is ready: {line}")

    def status(self, fleet):
        return json.loads(self.run(f"tideline fleet status {fleet} -o json").stdout.read_text())

    def spawn(self, text, with_stderr=False):
        stdout, stderr = (self.logs / f"{len(self.commands)}.{stream}" for stream in ("out", "err"))
        stderr = stdout if with_stderr else stderr
        with stdout.open("a") as out, stderr.open("a") as err:
            # bash replaces itself with a simple command, which therefore dies with the test.
            process = Child("bash", "-e", "-o", "pipefail", "-c", text, cwd=self.folder, env=self.environment, stdout=out,
                            stderr=err, start_new_session=True)
        self.callback(self.end, process)
        self.commands.append(Command(text, process, stdout, stderr))
        return self.commands[-1]

    def start(self, text, with_stderr=False):
        self.background.append(self.spawn(text, with_stderr))
        return self.background[-1]

    def run(self, text):
        return self.finish(self.spawn(text))

    def finish(self, command):
        self.wait_for(f"the end of {command.text}", lambda: command.process.poll() is not None)
        if command.process.returncode != 0:
            raise AssertionError(f"exit code {command.process.returncode}: {command}")
        return command

    def wait_for(self, what, condition):
        """Returns the condition's first true value."""
        deadline = time.monotonic() + TIMEOUT_S
        while not (value := condition()):
            for command in self.background:
                if command.process.poll() is not None:
                    raise AssertionError(f"exited with code {command.process.returncode}: {command}")
            if time.monotonic() > deadline:
                raise AssertionError("\n".join(map(str, [f"timeout: {what}", *self.background, self.commands[-1]])))
            time.sleep(0.05)
        return value

    @staticmethod
    def end(process):
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
