"""Child processes that can be stopped, frozen and started again, and disks that can be filled."""
import errno
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from unittest import mock

# For anything that must happen eventually. It covers the longest back-off (30 s) twice, and is no measure of speed.
TIMEOUT_S = 90


class Failure(Exception):
    pass


def wait_for(what, condition, timeout_s=TIMEOUT_S):
    """Returns the condition's first true value. `what` may be a function, which is called on a timeout."""
    deadline = time.monotonic() + timeout_s
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"timeout after {timeout_s} s: {what() if callable(what) else what}")
        time.sleep(0.1)
    return value


def frozen_costs():
    """A context in which the programs that start plan with nominal costs (docs/internals/test-timing.md)."""
    return mock.patch.dict(os.environ, TIDELINE_FROZEN_COSTS="1")


class Service:
    """Output is read through a pipe, so a full disk does not cost log lines."""

    def __init__(self, name, command, ready, log, folder):
        self.name, self.command, self.ready, self.log, self.folder = name, command, ready, log, folder
        self.process, self.reader, self.last_line = None, None, ""

    def start(self, *options, has_input=False):
        """Waits for the `ready` text, if there is one."""
        # setpriv: the child dies with the test. restore_signals: SIGXFSZ stays ignored, as Disk needs it.
        self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *map(str, self.command), *options], cwd=self.folder,
                                        stdin=subprocess.PIPE if has_input else subprocess.DEVNULL, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True, errors="replace", restore_signals=False)
        is_ready = threading.Event()

        def read(output):
            with output:
                for line in output:
                    self.last_line = line.rstrip("\n")
                    self.log(self.name, self.last_line)
                    if self.ready in line:
                        is_ready.set()

        self.reader = threading.Thread(target=read, args=(self.process.stdout,), daemon=True)
        self.reader.start()
        wait_for(f"{self.name} does not start", lambda: not self.ready or self.check_alive() or is_ready.is_set())

    def check_alive(self):
        if self.process and self.process.poll() is not None:
            self.reader.join(1)
            raise Failure(f"{self.name} exited by itself with code {self.process.returncode}: {self.last_line}")

    def signal(self, number):
        self.check_alive()
        self.process.send_signal(number)

    def stop(self, number):
        self.signal(number)
        wait_for(f"{self.name} does not exit on {signal.Signals(number).name}", lambda: self.process.poll() is not None)
        self.process = None

    def close(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None


def enter_mount_namespace():
    """Runs this program again in a mount namespace of its own, if the host allows it. True inside that namespace."""
    if os.environ.pop("TIDELINE_IN_MOUNT_NAMESPACE", None):
        return True
    unshare = ["unshare", "--mount"]
    if subprocess.run([*unshare, "mount", "-t", "tmpfs", "tmpfs", "/tmp"], capture_output=True).returncode == 0:
        os.execvpe(unshare[0], [*unshare, *sys.orig_argv], {**os.environ, "TIDELINE_IN_MOUNT_NAMESPACE": "1"})
    return False


class Disk:
    """A small tmpfs. Without mounts a file size limit of 0 stands in: writes then fail with EFBIG instead of ENOSPC."""

    def __init__(self, folder, is_mounted):
        self.folder, self.is_mounted = folder, is_mounted
        self.ballast = folder / "ballast"
        folder.mkdir(exist_ok=True)
        if is_mounted:
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", folder], check=True)

    def fill(self, writer):
        if not self.is_mounted:
            self.limit(writer, 0)
            return
        with open(self.ballast, "ab", buffering=0) as ballast:
            try:
                while True:
                    ballast.write(bytes(1 << 20))
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise

    def free(self, writer):
        if self.is_mounted:
            self.ballast.unlink()
        else:
            self.limit(writer, resource.getrlimit(resource.RLIMIT_FSIZE)[0])

    @staticmethod
    def limit(writer, size):
        writer.check_alive()
        resource.prlimit(writer.process.pid, resource.RLIMIT_FSIZE, (size, resource.getrlimit(resource.RLIMIT_FSIZE)[1]))

    def close(self):
        if self.is_mounted:
            subprocess.run(["umount", "--lazy", self.folder], check=True)
