"""A Debian guest with systemd under qemu's software emulation, for tests that need a whole machine. It needs root, and amd64.

    with Guest(image("service", ["sudo"]), files) as guest:
        guest.run("systemctl is-system-running")

The guest has no network card unless `options` adds one. Commands arrive over its second serial port. While it computes, its
clock counts instructions, one for each nanosecond, so its timeouts do not depend on the host's load. What it writes is discarded.
"""
import base64
import contextlib
import os
import pathlib
import platform
import select
import shlex
import shutil
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
IMAGES = ROOT / "build/guests"
# This kernel has NVMe and ext4 built in, so it boots without an initial RAM disk. Its package demands a maker of one.
BASE_PACKAGES = ["systemd-sysv", "linux-image-cloud-amd64", "tiny-initramfs", "iproute2"]
KERNEL_OPTIONS = ("root=/dev/nvme0n1 rootwait rw console=ttyS0 panic=-1 quiet mitigations=off cryptomgr.notests "
                  "nvme_core.io_timeout=3600 systemd.mask=getty.target systemd.mask=timers.target")
# In the host's seconds. It only ends a test that hangs.
TIMEOUT_S = 1800

AGENT = """#!/bin/bash
# Each line is a script in base64, and each reply its exit code and its output in base64.
stty raw -echo
echo ready
while read -r line; do
  base64 -d <<<"$line" >/run/agent.sh
  bash -e -o pipefail /run/agent.sh </dev/null >/run/agent.out 2>&1
  echo "$? $(base64 -w0 /run/agent.out)"
done
"""
# Without default dependencies, the target does not wait for the agent, which starts when the boot is complete.
AGENT_UNIT = """[Unit]
After=multi-user.target
DefaultDependencies=no

[Service]
ExecStart=/usr/local/sbin/agent
StandardInput=tty
TTYPath=/dev/ttyS1
"""


def on_host(*command):
    done = subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        raise AssertionError(f"{command[0]}: exit code {done.returncode}\n{done.stdout[-4000:]}")
    return done.stdout


def write_disk(path, folder, size):
    on_host("mke2fs", "-q", "-F", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", folder, path, size)


def image(name, packages):
    """The folder with the kernel and the disk of the host's Debian release and `packages`. It is kept between runs."""
    folder, wanted = IMAGES / name, ",".join(sorted({*BASE_PACKAGES, *packages}))
    suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
    recipe = "\n".join([suite, wanted, AGENT, AGENT_UNIT])
    if (folder / "ok").exists() and (folder / "ok").read_text() == recipe:
        return folder
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    root = folder / "root"
    mirror = on_host("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Codename: {suite}", "Origin: Debian").split()[0]
    on_host("unshare", "--mount", "mmdebstrap", "--variant=apt", f"--include={wanted}", suite, root, f"deb {mirror} {suite} main")
    (root / "usr/local/sbin/agent").write_text(AGENT)
    (root / "usr/local/sbin/agent").chmod(0o755)
    units = root / "etc/systemd/system"
    (units / "agent.service").write_text(AGENT_UNIT)
    (units / "multi-user.target.wants").mkdir(exist_ok=True)
    (units / "multi-user.target.wants/agent.service").symlink_to("../agent.service")
    (root / "etc/hostname").write_text("guest\n")
    (root / "etc/hosts").write_text("127.0.0.1 localhost guest\n")
    (root / "etc/resolv.conf").write_text("")
    (root / "etc/apt/sources.list").write_text("")
    (kernel,) = root.glob("boot/vmlinuz-*")
    shutil.copy(kernel, folder / "kernel")
    write_disk(folder / "disk", root, "4G")
    shutil.rmtree(root)
    (folder / "ok").write_text(recipe)
    return folder


class Guest(contextlib.ExitStack):
    """Entering it boots the guest, which has a copy of the folder `files` at /mnt. `options` are further arguments of qemu."""

    def __init__(self, image_folder, files, memory="1G", options=()):
        super().__init__()
        self.image, self.files, self.memory, self.options = image_folder, files, memory, options

    def __enter__(self):
        try:
            self.boot()
        except BaseException:
            self.close()
            raise
        return self

    def boot(self):
        folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="tideline-guest-")))
        self.console = folder / "console"
        write_disk(folder / "files", self.files, "2G")
        disks = ["-device", "nvme,serial=guest"]
        for number, path in enumerate((self.image / "disk", folder / "files"), 1):
            disks += ["-drive", f"file={path},format=raw,if=none,snapshot=on,id=disk{number}",
                      "-device", f"nvme-ns,drive=disk{number},nsid={number}"]
        # Emulated AVX is slower than SSE, and Nehalem has none. RDRAND seeds the kernel's random numbers at once.
        self.qemu = self.enter_context(subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64", "-nodefaults", "-display", "none", "-accel", "tcg",
             "-icount", "shift=0", "-cpu", "Nehalem,+rdrand", "-m", self.memory, "-kernel", self.image / "kernel",
             "-append", KERNEL_OPTIONS, *disks, "-serial", f"file:{self.console}", "-serial", "stdio", *self.options],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.callback(self.qemu.kill)
        self.wait_for_agent()

    def wait_for_agent(self):
        if not (line := self.read_line()).endswith("ready"):
            raise AssertionError(f"expected the guest's agent, found {line!r}")
        self.run("mount /dev/nvme0n2 /mnt")

    def read_line(self):
        line = b""
        while not line.endswith(b"\n"):
            is_readable = select.select([self.qemu.stdout], [], [], TIMEOUT_S)[0]
            if not is_readable or not (piece := os.read(self.qemu.stdout.fileno(), 1 << 16)):
                console = self.console.read_text(errors="replace")[-4000:] if self.console.exists() else ""
                raise AssertionError(f"the guest does not reply; its console:\n{console}")
            line += piece
        return line.decode(errors="replace").rstrip("\r\n")

    def send(self, script):
        self.qemu.stdin.write(base64.b64encode(script.encode()) + b"\n")
        self.qemu.stdin.flush()

    def attempt(self, script):
        """Runs a bash script as root until a command fails. Returns its exit code, and both outputs as one text."""
        self.send(script)
        code, _, output = self.read_line().partition(" ")
        return int(code), base64.b64decode(output).decode(errors="replace")

    def run(self, script):
        code, output = self.attempt(script)
        if code != 0:
            journal = self.attempt("journalctl --no-pager --no-hostname -o short-monotonic -n 40")[1]
            raise AssertionError(f"exit code {code}: {script}\n{output}\nThe guest's journal ends with:\n{journal}")
        return output

    def wait_for(self, condition, timeout_s=90):
        """Waits until a shell command succeeds. The timeout is in the guest's seconds."""
        self.run(f"until {condition}; do [ $SECONDS -lt {timeout_s} ]; sleep 1; done")

    def write(self, path, text):
        self.run(f"printf %s {shlex.quote(text)} >{path}")

    def reboot(self):
        self.send("systemctl reboot; sleep infinity")
        self.wait_for_agent()
