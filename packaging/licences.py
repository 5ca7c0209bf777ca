#!/usr/bin/env python3
"""Collects the licences of the third-party code in a distribution, one folder for each project, and lists them in INDEX.

Always included: the engine, and the libraries that are compiled into the programs. Texts come from Debian's copyright files.
"""
import argparse
import email
import re
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

# A file of each package whose code or data is inside our programs: headers, static libraries and the font.
COMPILED_IN = [
    "/usr/include/CLI/CLI.hpp",
    "/usr/include/SQLiteCpp/SQLiteCpp.h",
    "/usr/include/boost/version.hpp",
    "/usr/include/eigen3/Eigen/Core",
    "/usr/include/fmt/format.h",
    "/usr/include/google/protobuf/message.h",
    "/usr/include/nlohmann/json.hpp",
    "/usr/include/onnx/onnx_pb.h",
    "/usr/include/spdlog/spdlog.h",
    "/usr/include/stb/stb_truetype.h",
    "/usr/include/utf8cpp/utf8.h",
    "/usr/include/yaml-cpp/yaml.h",
    "/usr/share/fonts/truetype/dejavu/DejaVuSans-Bold.ttf",
]
ENGINE_FILES = ["LICENSE", "ThirdPartyNotices.txt"]
COMMON = Path("/usr/share/common-licenses")
# conda-forge's GCC brings its own runtime libraries, which no Debian package owns.
GCC_RUNTIME = r"lib(gomp|gcc_s|stdc\+\+)\.so"
GCC_EXCEPTION = "share/licenses/gcc-libs/RUNTIME.LIBRARY.EXCEPTION"


def owners(files: Iterable[str]) -> dict[str, str]:
    """The Debian package of each file that has one. dpkg may know /usr/lib/X as /lib/X."""
    names = {name: file for file in files for real in [str(Path(file).resolve())] for name in (real, real.removeprefix("/usr"))}
    if not names or not shutil.which("dpkg-query"):
        return {}
    listing = subprocess.run(["dpkg-query", "--search", *names], capture_output=True, text=True).stdout
    return {names[path]: package for package, path in re.findall(r"^([^\s,]+): (/.*)$", listing, re.M) if path in names}


def copy(files: Iterable[Path], folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for file in files:
        shutil.copyfile(file, folder / file.name)


def source_of(control: str) -> str:
    """The name and version of a package's source package. The field Source states only what differs from the binary package."""
    fields = email.message_from_string(control)
    name, _, version = fields.get("Source", fields["Package"]).partition(" ")
    return f"{name} {version.strip('()') or fields['Version']}"


def add_debian(folder: Path, file: str, notice: Path, source: str) -> str:
    """Copies a package's copyright file. Returns the index's line for `file`. `source`: the source package and its version."""
    copy([notice], folder / notice.parent.name)
    # Debian's files refer to these instead of repeating them.
    referenced = re.findall(rf"{COMMON}/([\w.+-]*\w)", notice.read_text(errors="replace"))
    copy((COMMON / text for text in referenced if (COMMON / text).is_file()), folder / "common-licenses")
    return f"{file}: {notice.parent.name}/ (Debian source package {source})"


def collect(folder: Path, engine: Path, libraries: Iterable[str] = (), python_packages: Iterable[Path] = ()) -> list[str]:
    """Returns the files for which no licence was found. `python_packages`: .dist-info folders."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    index, missing = [], []
    if all((engine / name).exists() for name in ENGINE_FILES):
        copy((engine / name for name in ENGINE_FILES), folder / "onnxruntime")
        index += ["libonnxruntime.so.1: onnxruntime/", "libonnxruntime_providers_shared.so: onnxruntime/"]
    else:
        missing.append(f"libonnxruntime.so.1 (no {' and '.join(ENGINE_FILES)} in {engine})")

    files = [*COMPILED_IN, *(library for library in libraries if not Path(library).name.startswith("libonnxruntime"))]
    packages = owners(files)
    for file in files:
        name = packages.get(file, "").partition(":")[0]
        notice = Path("/usr/share/doc", name, "copyright")
        if not name and re.match(GCC_RUNTIME, Path(file).name) and (terms := Path(file).parents[1] / GCC_EXCEPTION).exists():
            copy(filter(Path.exists, [terms, COMMON / "GPL-3"]), folder / "gcc")
            index.append(f"{Path(file).name}: gcc/")
            continue
        if not name or not notice.exists():
            missing.append(file)
            continue
        source = subprocess.check_output(
            ["dpkg-query", "--show", "--showformat=${source:Package} ${source:Version}", packages[file]], text=True)
        index.append(add_debian(folder, Path(file).name, notice, source))

    for package in python_packages:
        name = package.name.partition("-")[0]
        if texts := list(package.rglob("LICENSE*")):
            copy(texts, folder / name)
            index.append(f"{name}: {name}/")
        else:
            missing.append(str(package))
    (folder / "INDEX").write_text("".join(f"{line}\n" for line in index))
    return missing


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--engine", type=Path, required=True, help="the folder with ONNX Runtime's licence and notices")
    parser.add_argument("--libraries", nargs="*", default=[], help="shared libraries that are bundled")
    parser.add_argument("--python-packages", nargs="*", type=Path, default=[], help=".dist-info of packages that are compiled in")
    arguments = parser.parse_args()
    # Not an error: other distributions keep licences elsewhere, and most installations are not passed on.
    if missing := collect(arguments.folder, arguments.engine, arguments.libraries, arguments.python_packages):
        print(f"licences: before you distribute this build, add to {arguments.folder} the licences of:", *missing,
              sep="\n  ", file=sys.stderr)


if __name__ == "__main__":
    main()
