"""A stand-in for a container runtime: the OCI image under bubblewrap, and a network namespace for each pod."""
import contextlib
import fcntl
import ipaddress
import json
import os
import pathlib
import shutil
import subprocess
import threading

from control_plane import HOST
from harness.network import Host
from harness import ROOT, Failure, run

# Reserved for benchmarks (RFC 2544).
POD_ADDRESSES = ipaddress.ip_network("198.18.0.0/16")
# The soft limit of a systemd service, which containers may inherit from their runtime.
DESCRIPTORS = 1024


class Image:
    """What `make package` has built, unpacked once. TIDELINE_PROGRAMS names a folder whose programs replace the image's."""

    def __init__(self, folder):
        archives = list((ROOT / "build/packages").glob("tideline_*_amd64.oci.tar"))
        if len(archives) != 1:
            raise Failure(f"expected one image in build/packages, found {len(archives)}; run `make package`")
        # The tests and the benchmark share the unpacked image.
        with open(archives[0], "rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            bundle = self.unpack(archives[0], ROOT / "build/kubernetes")
        config = json.loads((bundle.parent / "image.json").read_text())["config"]
        self.entrypoint, self.arguments, self.folder = config["Entrypoint"], config["Cmd"], config["WorkingDir"]
        self.environment = dict(variable.split("=", 1) for variable in config["Env"])
        self.user, self.group = map(int, config["User"].split(":"))
        # The pods' user may be unable to enter the repository.
        self.root = folder
        folder.mkdir()
        run("mount", "--bind", bundle / "rootfs", folder)
        if programs := os.environ.get("TIDELINE_PROGRAMS"):
            for name in ("tideline", "tideline-camera"):
                run("mount", "--bind", pathlib.Path(programs, name), folder / "usr/bin" / name)
            self.environment["LD_LIBRARY_PATH"] = "/usr/lib/tideline"

    @staticmethod
    def unpack(archive, cache):
        stamp, version = cache / "ok", f"{archive.name} {archive.stat().st_mtime_ns}"
        if not stamp.exists() or stamp.read_text() != version:
            shutil.rmtree(cache, ignore_errors=True)
            layout = cache / "layout"
            layout.mkdir(parents=True)
            run("tar", "-xf", archive, "-C", layout)
            run("umoci", "unpack", "--image", f"{layout}:tideline:latest", cache / "bundle")

            def blob(descriptor):
                return (layout / "blobs" / descriptor["digest"].replace(":", "/")).read_text()

            manifest = blob(json.loads((layout / "index.json").read_text())["manifests"][0])
            (cache / "image.json").write_text(blob(json.loads(manifest)["config"]))
            shutil.rmtree(layout)
            stamp.write_text(version)
        return cache / "bundle"

    def add_mount_point(self, path, is_folder):
        point = self.root / path.lstrip("/")
        if point.resolve() != point:
            raise Failure(f"the mount point {path} leads through a link of the image")
        (point if is_folder else point.parent).mkdir(parents=True, exist_ok=True)
        if not point.exists():
            point.touch()

    def close(self):
        run("umount", "--recursive", "--lazy", self.root)


class Network:
    """Routes between the pods and the test's namespace. An address is never used twice."""

    def __init__(self):
        pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        self.addresses, self.lock = enumerate(POD_ADDRESSES.hosts()), threading.Lock()

    @contextlib.contextmanager
    def attach(self):
        """Yields a namespace and its address."""
        with self.lock:
            number, address = next(self.addresses)
        pod, link = Host(), f"pod{number}"
        try:
            run("ip", "-batch", "-", input=f"link add name {link} type veth peer name eth0 netns /proc/1/fd/{pod.descriptor}\n"
                                           f"link set {link} up\nroute add {address} dev {link} src {HOST}\n")
            pod.run("ip -batch -", f"link set eth0 up\naddress add {address}/32 dev eth0\n"
                                   f"route add default via {HOST} dev eth0 onlink\n")
            yield pod, str(address)
        finally:
            os.close(pod.descriptor)


class Container:
    """A command as process 1 on the image's read-only root. It runs as the given user on the host too, so file modes count."""

    def __init__(self, image, namespace, command, environment, mounts, user, group, groups, log):
        """`mounts`: source, target and whether it is read-only."""
        binds = []
        for source, target, is_read_only in mounts:
            image.add_mount_point(target, source.is_dir())
            binds += ["--ro-bind" if is_read_only else "--bind", source, target]
        variables = [word for item in {**image.environment, **environment}.items() for word in ("--setenv", *item)]
        info, info_input = os.pipe()
        words = ["prlimit", f"--nofile={DESCRIPTORS}:", "setpriv", f"--reuid={user}", f"--regid={group}",
                 f"--groups={','.join(map(str, [group, *groups]))}",
                 "bwrap", "--unshare-user", "--unshare-pid", "--as-pid-1", "--info-fd", info_input, "--ro-bind", image.root, "/",
                 "--dev", "/dev", "--proc", "/proc", "--ro-bind", "/sys", "/sys", *binds, "--clearenv", *variables, "--chdir",
                 image.folder, *command]
        with namespace.entered():
            self.process = subprocess.Popen(list(map(str, words)), pass_fds=[info_input], cwd="/", stdin=subprocess.DEVNULL,
                                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
        os.close(info_input)
        with open(info) as file:
            text = file.read()
        if not text:
            raise Failure(f"bubblewrap does not start: {self.process.communicate()[0]}")
        self.pid = json.loads(text)["child-pid"]
        threading.Thread(target=self.read, args=(log,), daemon=True).start()

    def read(self, log):
        with self.process.stdout as output:
            for line in output:
                log(line.rstrip("\n"))

    def signal(self, number):
        if self.process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def cpu_seconds(self):
        fields = pathlib.Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def status(self, key):
        """A number from /proc/PID/status, such as VmHWM in KiB."""
        lines = pathlib.Path(f"/proc/{self.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(key + ":"))
