#!/usr/bin/env python3
"""Collects the Debian source packages of all that the archives, images and wheels of a folder bundle. Prints the new file's path.

The GPL also covers the libraries that FFmpeg links, whatever their own licence, so none is left out.
"""
import argparse
import json
import re
import shutil
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path
from typing import IO

import licences
from deb import ROOT, output, write

INDEX = "share/doc/tideline/third-party/INDEX"
README = """These are the Debian source packages of the libraries and programs that Tideline's archives, images and wheel bundle.
`dpkg-source -x NAME_VERSION.dsc` unpacks one, with Debian's patches and build rules.
Tideline changes only the names and search paths of Debian's binaries, with the scripts in `packaging` of its own source.

"""


def member(archive: tarfile.TarFile, ending: str) -> IO[bytes]:
    for entry in archive:
        if entry.name.endswith(ending) and (file := archive.extractfile(entry)):
            return file
    sys.exit(f"sources: a download has no {ending}")


def in_index(index: bytes) -> set[str]:
    return set(re.findall(r"^\S+\.so\S*: .*\(Debian source package (.+)\)$", index.decode(), re.M))


def in_archive(path: Path) -> set[str]:
    with tarfile.open(path) as archive:
        return in_index(member(archive, INDEX).read())


def in_wheel(path: Path) -> set[str]:
    with zipfile.ZipFile(path) as wheel:
        return in_index(wheel.read(f"tideline/{INDEX}"))


def in_image(path: Path) -> set[str]:
    with tarfile.open(path) as image:
        (manifest,) = json.load(member(image, "index.json"))["manifests"]
        (layer,) = json.load(member(image, manifest["digest"].replace(":", "/")))["layers"]
        with tarfile.open(fileobj=member(image, layer["digest"].replace(":", "/"))) as root:
            status = member(root, "var/lib/dpkg/status").read().decode()
    return {licences.source_of(control) for control in status.strip().split("\n\n")
            if not control.startswith("Package: tideline\n")}


def download(sources: list[str], work: Path) -> list[str]:
    """Fills work/files from the host's Debian mirrors, and returns the files' names. apt checks their signed hashes."""
    mirrors = output("apt-get", "indextargets", "--format", "deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)", "Origin: Debian")
    write(work / "sources.list", "".join(sorted(set(mirrors.splitlines(keepends=True)))))
    for folder in ("lists/partial", "empty", "files"):
        (work / folder).mkdir(parents=True, exist_ok=True)

    def apt(folder: str, *words: str) -> str:
        done = subprocess.run(["apt-get", "-qq", f"-oDir::Etc::SourceList={work}/sources.list",
                               f"-oDir::Etc::SourceParts={work}/empty", f"-oDir::State::lists={work}/lists",
                               f"-oDir::Cache={work}", *words], cwd=work / folder, capture_output=True, text=True)
        if done.returncode != 0:
            sys.exit(f"{done.stderr}sources: apt-get {words[0]} failed, so no file was written. It needs a mirror with all "
                     "source packages. If Debian has replaced a version since the build, run `make downloads` again")
        return done.stdout

    apt("empty", "update", "--error-on=any")
    request = ["source", "--only-source", "--download-only", *(source.replace(" ", "=") for source in sources)]
    apt("files", *request)
    # `files` may also hold older versions. In an empty folder, apt lists the right ones.
    return sorted(set(re.findall(r"^'\S+' (\S+) ", apt("empty", *request, "--print-uris"), re.M)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("work", type=Path, help="a folder that keeps the downloaded sources")
    arguments = parser.parse_args()
    readers = {"tideline_*.tar.gz": in_archive, "tideline_*.oci.tar": in_image, "tideline-*.whl": in_wheel}
    sources = sorted({source for pattern, read in readers.items() for path in arguments.folder.glob(pattern)
                      for source in read(path)})
    if not sources:
        sys.exit(f"sources: nothing in {arguments.folder} bundles a library; run `make package`")
    work = arguments.work.resolve()
    files = download(sources, work)
    write(work / "files/README", README + "".join(f"{source}\n" for source in sources))
    name = f"tideline-third-party-sources_{(ROOT / 'VERSION').read_text().strip()}"
    output("tar", "--create", "--file", work / "sources.tar", "--owner=0", "--group=0", "--numeric-owner", "--mode=644",
           f"--transform=s|^|{name}/|", "README", *files, cwd=work / "files")
    print(shutil.move(work / "sources.tar", arguments.folder / f"{name}.tar"))


if __name__ == "__main__":
    main()
