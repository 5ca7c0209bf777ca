"""HELLO and frames as docs/internals/protocol.md specifies them, for tests that speak to a node or listen in."""
import os
import struct
from collections.abc import Iterator
from typing import BinaryIO

VERSION = 2
HELLO_BYTES, HEADER_BYTES = 256, 40
ERROR, CREDIT = 1, 35


def crc32c(data: bytes) -> bytes:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return struct.pack("<I", crc ^ 0xFFFFFFFF)


def hello(name: str, is_node: bool = False, session: bytes = b"") -> bytes:
    """Of a DATA connection."""
    body = struct.pack("<8sHHBB10x16s64p148x", b"TIDELINE", VERSION, VERSION, 1 + is_node, 1, session or os.urandom(16),
                       name.encode())
    return body + crc32c(body)


def frame(kind: int, meta: bytes = b"", payload: bytes = b"") -> bytes:
    """In the standard form, with the request id 1."""
    padded = meta + bytes(-(HEADER_BYTES + len(meta)) % 64)
    header = struct.pack("<4sH2xQQI4s4x", b"TLF1", kind, 1, len(payload), len(meta), crc32c(padded))
    return header + crc32c(header) + padded + payload


def read(stream: BinaryIO, count: int) -> bytes:
    data = stream.read(count)
    if len(data) < count:
        raise ConnectionError
    return data


def frames(stream: BinaryIO) -> Iterator[tuple[int, bytes, bytes, bytes]]:
    """The type, meta, payload and bytes of each frame after HELLO. Raises ConnectionError at the end."""
    previous: dict[int, bytearray] = {}  # by type: the request id and meta of the last compact frame
    while True:
        head = read(stream, 7)
        if head[0] & 0x80:
            kind = head[0] & 0x7F
            meta_bytes, changed, payload_bytes = struct.unpack_from("<HHH", head, 1)
            size = 8 + meta_bytes
            mask, changes = read(stream, (size + 7) // 8), read(stream, changed)
            head += mask + changes + read(stream, 4)
            fields = previous[kind] = previous.get(kind, bytearray())[:size].ljust(size, b"\0")
            for at, byte in zip((at for at in range(size) if mask[at // 8] >> at % 8 & 1), changes, strict=True):
                fields[at] = byte
            meta = bytes(fields[8:])
        else:
            head += read(stream, HEADER_BYTES - 7)
            kind, payload_bytes, meta_bytes = struct.unpack_from("<4xH10xQI", head)
            head += read(stream, meta_bytes + -(HEADER_BYTES + meta_bytes) % 64)
            meta = head[HEADER_BYTES:][:meta_bytes]
        payload = read(stream, payload_bytes)
        yield kind, meta, payload, head + payload


def response(received: Iterator[tuple[int, bytes, bytes, bytes]]) -> tuple[int, bytes, bytes]:
    """The type, meta and payload of the next of these frames that is no CREDIT."""
    return next(each[:3] for each in received if each[0] != CREDIT)
