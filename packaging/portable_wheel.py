#!/usr/bin/python3 -B
"""Replaces a wheel from pip, which uses the system's libraries, by a manylinux wheel with the archive's. Prints its path."""
import argparse
import os
import shutil
import sys
import tempfile
import zipfile
from pathlib import Path

from bundle import Unpacked, add_libraries, needed_glibc, needed_libraries
from deb import output

# The notices in the wheel have the other licences of its libraries.
LICENCES = "Apache-2.0 AND GPL-2.0-or-later AND LGPL-2.1-or-later AND LicenseRef-third-party"


def extract(wheel: Path, folder: Path) -> None:
    """Keeps the programs executable, which `extractall` does not."""
    with zipfile.ZipFile(wheel) as files:
        for entry in files.infolist():
            Path(files.extract(entry, folder)).chmod(0o755 if entry.is_dir() or (entry.external_attr >> 16) & 0o100 else 0o644)


def rename_libraries(names: list[str], folder: Path, programs: list[Path]) -> dict[str, str]:
    """Returns the new names. A process loads one library of each name, so Python's `ssl` would otherwise get our OpenSSL."""
    renamed = {name: name.replace(".so", "-tideline.so", 1) for name in names}
    for old, new in renamed.items():
        output("patchelf", "--set-soname", new, (folder / old).rename(folder / new))
    for binary in [*programs, *folder.iterdir()]:
        needed = [name for name in output("patchelf", "--print-needed", binary).split() if name in renamed]
        if needed:
            output("patchelf", *(word for name in needed for word in ("--replace-needed", name, renamed[name])), binary)
    return renamed


def stage(system: Unpacked, root: Path) -> None:
    (module,) = root.glob("tideline/_native.*.so")
    programs = [module, *sorted(root.glob("tideline/bin/*"))]
    libraries, notices = root / "tideline/lib", root / "tideline/share/doc/tideline/third-party"
    add_libraries(system, programs, libraries, notices)
    renamed = rename_libraries(list(needed_libraries(system, [module], [])), libraries, programs)
    lines = [line.split(":", 1) for line in (notices / "INDEX").read_text().splitlines()]
    (notices / "INDEX").write_text("".join(f"{renamed.get(name, name)}:{rest}\n" for name, rest in lines))

    major, minor = needed_glibc([*programs, *libraries.iterdir()])
    (tags,) = root.glob("*.dist-info/WHEEL")
    tags.write_text(tags.read_text().replace("-linux_", f"-manylinux_{major}_{minor}_"))
    metadata = tags.with_name("METADATA")
    metadata.write_text(metadata.read_text().replace("License-Expression: Apache-2.0", f"License-Expression: {LICENCES}", 1))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("wheel", type=Path)
    parser.add_argument("package", type=Path, help="the package tideline of the same architecture, for its dependencies")
    parser.add_argument("work", type=Path, help="a folder that keeps the downloaded dependencies")
    arguments = parser.parse_args()
    os.umask(0o022)
    if "-linux_" not in arguments.wheel.name:
        parser.error(f"expected a wheel from pip, with -linux_ in its name; found {arguments.wheel.name}")
    system = Unpacked(arguments.package.resolve(), arguments.work.resolve())
    with tempfile.TemporaryDirectory(dir=arguments.work) as folder:
        root = Path(folder, "wheel")
        extract(arguments.wheel, root)
        stage(system, root)
        output(sys.executable, "-m", "wheel", "pack", root, "--dest-dir", folder)
        (packed,) = Path(folder).glob("*.whl")
        print(shutil.move(packed, arguments.wheel.with_name(packed.name)))
    arguments.wheel.unlink()
    shutil.rmtree(system.root)


if __name__ == "__main__":
    main()
