"""A relay in front of one of the test's nodes that records its frames, and a client that sends single frames."""
import collections
import contextlib
import os
import socket
import struct
import threading

ERROR, CREDIT = 1, 35
OPEN, CIRCUIT, READY, DEAL, FETCH, MATERIAL, BEGIN, ROUND = range(112, 120)
HELLO_BYTES, HEADER_BYTES = 256, 40
TIMEOUT_S = 90

# `caller` and `session` are those of the connection's HELLO, and `connection` is unique to it.
Frame = collections.namedtuple("Frame", "caller session connection is_request type meta payload")


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return struct.pack("<I", crc ^ 0xFFFFFFFF)


def as_of_old_node(hello):
    """Without the capability bits from 44 on."""
    changed = hello[:21] + bytes([hello[21] & 0x0F, 0, 0]) + hello[24:-4]
    return changed + crc32c(changed)


def without_compact_frames(hello):
    """Without capability bit 63, so that read_frame() understands all frames."""
    changed = hello[:23] + bytes([hello[23] & 0x7F]) + hello[24:-4]
    return changed + crc32c(changed)


def read(stream, count):
    data = stream.read(count)
    if len(data) < count:
        raise ConnectionError
    return data


def read_frame(stream):
    """Its type, meta, payload and bytes."""
    header = read(stream, HEADER_BYTES)
    kind, payload_bytes, meta_bytes = struct.unpack_from("<4xH10xQI", header)
    padded = read(stream, meta_bytes + -(HEADER_BYTES + meta_bytes) % 64)
    payload = read(stream, payload_bytes)
    return kind, padded[:meta_bytes], payload, header + padded + payload


class Tap:
    def __init__(self, address, target):
        self.target, self.frames = target, []
        self.on_frame = None  # called before a frame is passed on
        self.looks_old = False
        self.listener = socket.create_server(address)
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=(self.listener.accept()[0],), daemon=True).start()

    def relay(self, client):
        with client, contextlib.suppress(OSError), socket.create_connection(self.target) as node:
            hello = read(client.makefile("rb"), HELLO_BYTES)
            node.sendall(without_compact_frames(hello))
            reply = node.recv(HELLO_BYTES, socket.MSG_WAITALL)
            if len(reply) < HELLO_BYTES:
                return
            client.sendall(as_of_old_node(reply) if self.looks_old else without_compact_frames(reply))
            origin = hello[41:104].rstrip(b"\0").decode(), hello[24:40], object()
            back = threading.Thread(target=self.pump, args=(origin, False, node, client), daemon=True)
            back.start()
            self.pump(origin, True, client, node)
            back.join()

    def pump(self, origin, is_request, source, sink):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError), source.makefile("rb") as stream:
            while True:
                kind, meta, payload, raw = read_frame(stream)
                self.frames.append(frame := Frame(*origin, is_request, kind, meta, payload))
                if on_frame := self.on_frame:
                    on_frame(frame)
                sink.sendall(raw)
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def of(self, *types, **fields):
        return [frame for frame in self.frames
                if frame.type in types and all(getattr(frame, key) == value for key, value in fields.items())]

    def attempts(self):
        """The frames of each attempt at a request, in front of a server."""
        found, latest = [], {}
        for frame in self.of(BEGIN, ROUND):
            if frame.type == BEGIN:
                found.append([])
                latest[frame.connection] = found[-1]
            latest.get(frame.connection, []).append(frame)
        return found


class Client:
    def __init__(self, address, name, is_node=False):
        self.socket = socket.create_connection(address, TIMEOUT_S)
        self.stream = self.socket.makefile("rb")
        hello = struct.pack("<8sHHBBHQ16s64p148x", b"TIDELINE", 1, 1, 1 + is_node, 1, 0, 1 << 17, os.urandom(16), name.encode())
        self.socket.sendall(hello + crc32c(hello))
        read(self.stream, HELLO_BYTES)

    def close(self):
        self.stream.close()
        self.socket.close()

    def call(self, kind, meta=b"", payload=b""):
        """The response's type, meta and payload."""
        padded = meta + bytes(-(HEADER_BYTES + len(meta)) % 64)
        header = struct.pack("<4sHHQQI4s4x", b"TLF1", kind, 0, 1, len(payload), len(meta), crc32c(padded))
        self.socket.sendall(header + crc32c(header) + padded + payload)
        while (response := read_frame(self.stream))[0] == CREDIT:
            pass
        return response[:3]
