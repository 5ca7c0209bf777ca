#!/usr/bin/env python3
"""Makes a relocatable archive of the package tideline and the libraries that it needs, beside the package. Prints its path.

Nothing in the package is run, so this works for any architecture.
"""
import argparse
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from bundle import Unpacked, add_libraries
from deb import HERE, SERVICES, output, write

LIBRARIES = "lib/tideline"


def add_services(package_root: Path, folder: Path) -> None:
    """The units start the link that `install` makes, so they do not depend on where the archive is."""
    for service in SERVICES:
        unit = (package_root / f"lib/systemd/system/{service}.service").read_text()
        write(folder / f"{service}.service", unit.replace("=/usr/bin/", "=/usr/local/bin/")
              .replace("man:tideline(1) file:/usr/", "file:/usr/local/"))
        write(folder / f"{service}.default", (package_root / "etc/default" / service).read_text())
    write(folder / "install", (HERE / "systemd/install").read_text(), 0o755)


def stage(system: Unpacked, package: Path, prefix: Path) -> None:
    """The package's /usr becomes `prefix`."""
    package_root = prefix.parent / "package"
    output("dpkg-deb", "--extract", package, package_root)
    (package_root / "usr").rename(prefix)
    shutil.rmtree(prefix / "share/lintian")
    add_services(package_root, prefix / "share/tideline/systemd")

    programs = sorted((prefix / "bin").iterdir())
    add_libraries(system, programs, prefix / LIBRARIES, prefix / "share/doc/tideline/third-party")
    for program in programs:
        # Unlike RUNPATH, RPATH also applies to the libraries' own dependencies.
        output("patchelf", "--force-rpath", "--set-rpath", f"$ORIGIN/../{LIBRARIES}", program)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package", type=Path, help="earlier archives of its architecture in its folder are deleted")
    parser.add_argument("work", type=Path, help="a folder that keeps the downloaded dependencies")
    arguments = parser.parse_args()
    os.umask(0o022)
    package, work = arguments.package.resolve(), arguments.work.resolve()
    system = Unpacked(package, work)

    for earlier in package.parent.glob(f"tideline_*_{system.fields['Architecture']}.tar.gz"):
        earlier.unlink()
    archive = package.with_suffix(".tar.gz")
    with tempfile.TemporaryDirectory(dir=work) as folder:
        prefix = Path(folder, f"tideline-{system.fields['Version'].partition('+')[0]}")
        stage(system, package, prefix)
        # A minimal system has no other decompressor than gzip. The package's files have the time of its commit.
        time = int((prefix / "share/doc/tideline/copyright").stat().st_mtime)
        subprocess.run(["tar", "--create", "--gzip", "--file", archive, "--sort=name", "--owner=0", "--group=0",
                        "--numeric-owner", f"--mtime=@{time}", "--directory", folder, prefix.name], check=True)
    shutil.rmtree(system.root)
    print(archive)


if __name__ == "__main__":
    main()
