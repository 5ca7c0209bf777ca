"""Disks that a test can fill."""
import errno
import os
import resource
import subprocess
import sys
from pathlib import Path

from .services import Service


def enter_mount_namespace() -> bool:
    """Runs this program again in a mount namespace of its own, if the host allows it. True inside that namespace."""
    if os.environ.pop("TIDELINE_IN_MOUNT_NAMESPACE", None):
        return True
    unshare = ["unshare", "--mount"]
    if subprocess.run([*unshare, "mount", "-t", "tmpfs", "tmpfs", "/tmp"], capture_output=True).returncode == 0:
        os.execvpe(unshare[0], [*unshare, *sys.orig_argv], {**os.environ, "TIDELINE_IN_MOUNT_NAMESPACE": "1"})
    return False


class Disk:
    """A small tmpfs. Without mounts a file size limit of 0 stands in: writes then fail with EFBIG instead of ENOSPC."""

    def __init__(self, folder: Path, is_mounted: bool) -> None:
        self.folder, self.is_mounted = folder, is_mounted
        self.ballast = folder / "ballast"
        folder.mkdir(exist_ok=True)
        if is_mounted:
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", folder], check=True)

    def fill(self, writer: Service) -> None:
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

    def free(self, writer: Service) -> None:
        if self.is_mounted:
            self.ballast.unlink()
        else:
            self.limit(writer, resource.getrlimit(resource.RLIMIT_FSIZE)[0])

    @staticmethod
    def limit(writer: Service, size: int) -> None:
        resource.prlimit(writer.pid, resource.RLIMIT_FSIZE, (size, resource.getrlimit(resource.RLIMIT_FSIZE)[1]))

    def close(self) -> None:
        if self.is_mounted:
            subprocess.run(["umount", "--lazy", self.folder], check=True)
