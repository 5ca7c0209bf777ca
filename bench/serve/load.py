"""An HTTP load generator for loopback. It sends one prepared request again and again, so that it takes little processor time."""
import collections
import dataclasses
import itertools
import math
import re
import selectors
import socket
import time
from collections.abc import Iterable

CONNECTIONS_MAX = 400
GRACE_S = 60


@dataclasses.dataclass
class Outcome:
    seconds: float = 0
    statuses: collections.Counter[int] = dataclasses.field(default_factory=collections.Counter)  # 0: the connection broke
    latencies_ms: list[float] = dataclasses.field(default_factory=list)  # of status 200
    last_body: bytes = b""  # the same

    @property
    def rate(self) -> float:
        return self.statuses[200] / self.seconds


@dataclasses.dataclass
class Call:
    began: float
    unsent: memoryview
    received: bytes = b""

    def advance(self, connection: socket.socket) -> tuple[int, bytes] | None:
        """The status and the body, once they are complete."""
        if self.unsent:
            self.unsent = self.unsent[connection.send(self.unsent):]
            return None
        if not (piece := connection.recv(1 << 20)):
            raise ConnectionError
        self.received += piece
        head, separator, body = self.received.partition(b"\r\n\r\n")
        length = re.search(rb"(?i)\ncontent-length: (\d+)", head)
        return (int(head[9:12]), body) if separator and length and len(body) >= int(length[1]) else None


def post(path: str, body: bytes, *headers: str) -> bytes:
    lines = [f"POST {path} HTTP/1.1", "Host: 127.0.0.1", f"Content-Length: {len(body)}", *headers, "", ""]
    return "\r\n".join(lines).encode() + body


def run(ports: tuple[int, ...], request: bytes, seconds: float, connections: int = CONNECTIONS_MAX,
        arrivals: Iterable[float] | None = None) -> Outcome:
    """Keeps `connections` busy. With `arrivals`, requests start at those seconds, whether earlier ones are answered or not."""
    outcome = Outcome()
    times = itertools.repeat(0.0) if arrivals is None else iter(arrivals)
    due = next(times, math.inf)
    addresses = itertools.cycle(("127.0.0.1", port) for port in ports)
    idle: list[socket.socket] = []
    with selectors.DefaultSelector() as selector:
        began = time.perf_counter()
        while (elapsed := time.perf_counter() - began) < seconds or selector.get_map():
            if elapsed > seconds + GRACE_S:
                raise TimeoutError(f"{len(selector.get_map())} requests got no response")
            while elapsed < seconds and len(selector.get_map()) < connections and due <= elapsed:
                connection = idle.pop() if idle else socket.create_connection(next(addresses))
                connection.setblocking(False)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                selector.register(connection, selectors.EVENT_WRITE, Call(time.perf_counter(), memoryview(request)))
                due = next(times, math.inf)
            can_start = elapsed < seconds and len(selector.get_map()) < connections
            for key, events in selector.select(min(due, seconds) - elapsed if can_start else 1):
                assert isinstance(key.fileobj, socket.socket)
                connection, call = key.fileobj, key.data
                try:
                    response = call.advance(connection)
                except ConnectionError:
                    response = 0, b""
                if events == selectors.EVENT_WRITE and not call.unsent:
                    selector.modify(connection, selectors.EVENT_READ, call)
                if response is None:
                    continue
                selector.unregister(connection)
                outcome.statuses[response[0]] += 1
                if response[0] == 0:
                    connection.close()
                    continue
                idle.append(connection)
                if response[0] == 200:
                    outcome.latencies_ms.append((time.perf_counter() - call.began) * 1e3)
                    outcome.last_body = response[1]
        outcome.seconds = time.perf_counter() - began
    for connection in idle:
        connection.close()
    return outcome
