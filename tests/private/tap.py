"""A relay in front of one of the test's nodes that records its frames, and a client that sends single frames."""
import collections
import contextlib
import socket
import threading

from harness import wire
from harness.wire import HELLO_BYTES, read

OPEN, CIRCUIT, READY, DEAL, FETCH, MATERIAL, BEGIN, ROUND = range(112, 120)
TIMEOUT_S = 90

# `caller` and `session` are those of the connection's HELLO, and `connection` is unique to it.
Frame = collections.namedtuple("Frame", "caller session connection is_request type meta payload")


class Tap:
    def __init__(self, address, target):
        self.target, self.frames = target, []
        self.on_frame = None  # called before a frame is passed on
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
            node.sendall(hello)
            reply = node.recv(HELLO_BYTES, socket.MSG_WAITALL)
            if len(reply) < HELLO_BYTES:
                return
            client.sendall(reply)
            origin = hello[41:104].rstrip(b"\0").decode(), hello[24:40], object()
            back = threading.Thread(target=self.pump, args=(origin, False, node, client), daemon=True)
            back.start()
            self.pump(origin, True, client, node)
            back.join()

    def pump(self, origin, is_request, source, sink):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError), source.makefile("rb") as stream:
            for kind, meta, payload, raw in wire.frames(stream):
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
        self.frames = wire.frames(self.stream)
        self.socket.sendall(wire.hello(name, is_node))
        read(self.stream, HELLO_BYTES)

    def close(self):
        self.stream.close()
        self.socket.close()

    def call(self, kind, meta=b"", payload=b""):
        """The response's type, meta and payload."""
        self.socket.sendall(wire.frame(kind, meta, payload))
        return wire.response(self.frames)
