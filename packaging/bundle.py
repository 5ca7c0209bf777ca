"""Copies the shared libraries that programs need out of Debian's packages, for the archive and the wheel.

Nothing in the packages is run, so this works for any architecture.
"""
import email
import re
import shutil
import sys
from collections.abc import Iterable
from pathlib import Path

import arc4random
import licences
from deb import ENGINE, HERE, output

# The parts of glibc work only with the loader of the same build, and drivers need the system's own C++ runtime.
SYSTEM_PACKAGES = {"libc6", "libgcc-s1", "libstdc++6"}


class Unpacked:
    """The package tideline and its dependencies, unpacked in a folder that keeps the downloads."""

    def __init__(self, package: Path, folder: Path) -> None:
        self.fields = email.message_from_string(output("dpkg-deb", "--field", package))
        # tideline-camera loads this library for USB cameras.
        devices = re.findall(r"libavdevice(\d+)", self.fields.get("Recommends", ""))
        self.loaded = [f"libavdevice.so.{version}" for version in devices]
        output(HERE / "unpack", self.fields["Architecture"], folder, package, arc4random.PACKAGE,
               *(f"libavdevice{version}" for version in devices))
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
        sys.exit(f"bundle: no package has {name}, which {user.name} needs")

    def source(self, package: str) -> str:
        return licences.source_of((self.control / package / "control").read_text())


def search_path_of(binary: Path) -> list[str]:
    return [folder for folder in output("patchelf", "--print-rpath", binary).strip().split(":") if folder]


def needed_libraries(system: Unpacked, programs: list[Path], loaded: list[str]) -> dict[str, Path]:
    """The files to bundle, by the names under which they are loaded. `loaded`: those that the programs open while they run."""
    found = {name: system.find(name, programs[0]) for name in loaded}
    pending = [*programs, *found.values()]
    while pending:
        user = pending.pop()
        names = output("patchelf", "--print-needed", user).split()
        if arc4random.needs_libbsd(user):
            names.append(arc4random.LIBRARY)
        for name in names:
            if name != ENGINE and name not in found and system.owners[file := system.find(name, user)] not in SYSTEM_PACKAGES:
                found[name] = file
                pending.append(file)
    return found


def add_libraries(system: Unpacked, programs: list[Path], folder: Path, notices: Path) -> None:
    """Copies all but the engine to `folder`, and their licences to `notices`. The programs' RPATH must lead to `folder`."""
    libraries = needed_libraries(system, programs, system.loaded)
    with (notices / "INDEX").open("a") as index:
        for name, file in sorted(libraries.items()):
            shutil.copyfile(file, folder / name)
            # A library's own search path would replace the program's.
            if search_path_of(file):
                output("patchelf", "--remove-rpath", folder / name)
            if arc4random.needs_libbsd(file):
                arc4random.link_to_libbsd(folder / name)
            owner = system.owners[file]
            notice = system.root / "usr/share/doc" / owner / "copyright"
            print(licences.add_debian(notices, name, notice, system.source(owner)), file=index)


def needed_glibc(binaries: Iterable[Path]) -> tuple[int, int]:
    """The oldest version of glibc that has all their symbols."""
    versions = re.findall(r"Name: GLIBC_(\d+)\.(\d+)", output("readelf", "--version-info", "--wide", *binaries))
    return max((int(major), int(minor)) for major, minor in versions)
