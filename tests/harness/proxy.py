"""A TCP link on loopback that a test can record, hold and cut."""
import contextlib
import socket
import threading
from typing import Self

from .addresses import split_address


class Proxy:
    """Passes connections from `address` on to `target`, and closes new ones while that is None.

    `sent` and `received` have the bytes of each connection, to and from the target.
    """

    def __init__(self, target: str | None, host: str = "127.0.0.1") -> None:
        self.target = target
        self.sent: list[bytearray] = []
        self.received: list[bytearray] = []
        self._ends: list[socket.socket] = []
        self._listener = socket.create_server((host, 0))
        self.address = f"{host}:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def passes(self, data: bytes, sent_bytes: int) -> bool:
        """Sees each chunk of either direction, and what its connection has sent. An override may block, or end it with False."""
        return True

    def has_seen(self, data: bytes) -> bool:
        return any(data in stream for stream in self.sent)

    def cut(self) -> None:
        """Ends the open connections."""
        shut_down(*self._ends)

    def close(self) -> None:
        shut_down(self._listener, *self._ends)
        self._listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listener.accept()[0],), daemon=True).start()

    def _serve(self, near: socket.socket) -> None:
        with near, socket.socket() as far:
            if not (target := self.target) or far.connect_ex(split_address(target)) != 0:
                return
            self._ends += [near, far]
            self.sent.append(sent := bytearray())
            self.received.append(received := bytearray())
            back = threading.Thread(target=self._copy, args=(far, near, received, sent), daemon=True)
            back.start()
            self._copy(near, far, sent, sent)
            back.join()

    def _copy(self, source: socket.socket, sink: socket.socket, record: bytearray, sent: bytearray) -> None:
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                record += data
                if not self.passes(data, len(sent)):
                    break
                sink.sendall(data)
        shut_down(source, sink)


def shut_down(*ends: socket.socket) -> None:
    for end in ends:
        with contextlib.suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)
