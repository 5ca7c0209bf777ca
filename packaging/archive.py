#!/usr/bin/env python3
"""Makes a relocatable archive of the package tideline and the libraries that it needs, beside the package. Prints its path.

Nothing in the package is run, so this works for any architecture.
"""
import argparse
import email
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import licences
from deb import ENGINE, HERE, output

# The parts of glibc work only with the loader of the same build, and drivers need the system's own C++ runtime.
SYSTEM_PACKAGES = {"libc6", "libgcc-s1", "libstdc++6"}
LIBRARIES = "lib/tideline"


class Unpacked:
    """A folder that `unpack` has filled."""

    def __init__(self, folder: Path) -> None:
        self.root, self.control = folder / "root", folder / "control"
        self.owners = {self.root / line.split(maxsplit=1)[1]: sums.parent.name
                       for sums in self.control.glob("*/md5sums") for line in sums.read_text().splitlines()}
        self.search_path = [*self.root.glob("lib/*-linux-gnu"), *self.root.glob("usr/lib/*-linux-gnu"), self.root / "usr/lib"]

    def find(self, name: str, user: Path) -> Path:
        """The file that the loader would take for the library `name`, which the binary `user` needs."""
        own = [self.root / folder[1:] for folder in search_path_of(user) if folder.startswith("/")]
        for folder in (*own, *self.search_path):
            if (file := (folder / name).resolve()) in self.owners:
                return file
        sys.exit(f"archive: no package has {name}, which {user.name} needs")

    def source(self, package: str) -> str:
        """The name and version of its source package. The field Source states only what differs from the binary package."""
        fields = email.message_from_string((self.control / package / "control").read_text())
        name, _, version = fields.get("Source", package).partition(" ")
        return f"{name} {version.strip('()') or fields['Version']}"


def search_path_of(binary: Path) -> list[str]:
    return [folder for folder in output("patchelf", "--print-rpath", binary).strip().split(":") if folder]


def needed_libraries(system: Unpacked, programs: list[Path], loaded: list[str]) -> dict[str, Path]:
    """The files to bundle, by the names under which they are loaded. `loaded`: those that the programs open while they run."""
    found = {name: system.find(name, programs[0]) for name in loaded}
    pending = [*programs, *found.values()]
    while pending:
        user = pending.pop()
        for name in output("patchelf", "--print-needed", user).split():
            if name not in found and system.owners[file := system.find(name, user)] not in SYSTEM_PACKAGES:
                found[name] = file
                pending.append(file)
    return found


def stage(system: Unpacked, package: Path, loaded: list[str], prefix: Path) -> None:
    """The package's /usr becomes `prefix`. Its services stay out, since they need its users and paths."""
    output("dpkg-deb", "--extract", package, prefix.parent / "package")
    (prefix.parent / "package/usr").rename(prefix)
    shutil.rmtree(prefix / "share/lintian")

    programs = sorted((prefix / "bin").iterdir())
    libraries = needed_libraries(system, programs, loaded)
    del libraries[ENGINE]
    for program in programs:
        # Unlike RUNPATH, RPATH also applies to the libraries' own dependencies.
        output("patchelf", "--force-rpath", "--set-rpath", f"$ORIGIN/../{LIBRARIES}", program)

    notices = prefix / "share/doc/tideline/third-party"
    with (notices / "INDEX").open("a") as index:
        for name, file in sorted(libraries.items()):
            shutil.copyfile(file, prefix / LIBRARIES / name)
            # A library's own search path would replace the program's.
            if search_path_of(file):
                output("patchelf", "--remove-rpath", prefix / LIBRARIES / name)
            owner = system.owners[file]
            notice = system.root / "usr/share/doc" / owner / "copyright"
            print(licences.add_debian(notices, name, notice, system.source(owner)), file=index)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package", type=Path, help="earlier archives of its architecture in its folder are deleted")
    parser.add_argument("work", type=Path, help="a folder that keeps the downloaded dependencies")
    arguments = parser.parse_args()
    os.umask(0o022)
    package, work = arguments.package.resolve(), arguments.work.resolve()
    fields = email.message_from_string(output("dpkg-deb", "--field", package))
    architecture = fields["Architecture"]
    # tideline-camera loads this library for USB cameras.
    devices = re.findall(r"libavdevice(\d+)", fields.get("Recommends", ""))
    output(HERE / "unpack", architecture, work, package, *(f"libavdevice{version}" for version in devices))

    for earlier in package.parent.glob(f"tideline_*_{architecture}.tar.gz"):
        earlier.unlink()
    archive = package.with_suffix(".tar.gz")
    with tempfile.TemporaryDirectory(dir=work) as folder:
        prefix = Path(folder, f"tideline-{fields['Version'].partition('+')[0]}")
        stage(Unpacked(work), package, [f"libavdevice.so.{version}" for version in devices], prefix)
        # A minimal system has no other decompressor than gzip. The package's files have the time of its commit.
        time = int((prefix / "share/doc/tideline/copyright").stat().st_mtime)
        subprocess.run(["tar", "--create", "--gzip", "--file", archive, "--sort=name", "--owner=0", "--group=0",
                        "--numeric-owner", f"--mtime=@{time}", "--directory", folder, prefix.name], check=True)
    shutil.rmtree(work / "root")
    print(archive)


if __name__ == "__main__":
    main()
