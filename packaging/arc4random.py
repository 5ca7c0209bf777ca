"""Lets a library of Debian 12 load with glibc 2.35, as in Ubuntu 22.04.

libcrypt and libexpat need glibc 2.36 only for arc4random_buf, which libbsd has too. Without its version, the symbol binds to
glibc's function where that exists, and otherwise to libbsd's.
"""
import re
import struct
from pathlib import Path

from deb import output

PACKAGE, LIBRARY = "libbsd0", "libbsd.so.0"
SYMBOL, VERSION = "arc4random_buf", "GLIBC_2.36"
# Elf64_Vernaux: hash, flags, index, name, and the distance to the next entry.
NEEDED_VERSION = struct.Struct("<IHHII")


def needs_libbsd(library: Path) -> bool:
    """Whether that symbol is all that it takes from glibc 2.36."""
    return re.findall(rf" UND (\w+)@{VERSION}\b", output("readelf", "--dyn-syms", "--wide", library)) == [SYMBOL]


def drop_needed_version(library: Path) -> None:
    """The loader checks each listed version, even an unused one, and patchelf removes none. So the entry repeats another."""
    section = output("readelf", "--version-info", "--wide", library).partition("'.gnu.version_r'")[2]
    start = int(re.findall(r"Offset: (\w+)", section)[0], 16)
    of_libc = section.partition("File: libc.so.6")[2].partition("File: ")[0]
    offsets = {name: start + int(offset, 16) for offset, name in re.findall(r"(\w+): +Name: (\S+)", of_libc)}
    content, offset = bytearray(library.read_bytes()), offsets.pop(VERSION)
    _, flags, index, _, distance = NEEDED_VERSION.unpack_from(content, offset)
    name_hash, _, _, name, _ = NEEDED_VERSION.unpack_from(content, min(offsets.values()))
    NEEDED_VERSION.pack_into(content, offset, name_hash, flags, index, name, distance)
    library.write_bytes(content)


def link_to_libbsd(library: Path) -> None:
    drop_needed_version(library)
    output("patchelf", "--clear-symbol-version", SYMBOL, library)
    output("patchelf", "--add-needed", LIBRARY, library)
