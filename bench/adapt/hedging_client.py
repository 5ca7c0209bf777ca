"""The rival on a bad link: a client that hedges by hand. It uses real TCP, and sleeps for the computing times.

As a program it is the server: hedging_client.py HOST REQUEST_BYTES
"""
import contextlib
import socket
import sys
import threading
import time

PORT, LOCAL_S, REMOTE_S, HEDGE_S, RESULT_BYTES = 7411, 0.3, 0.03, 0.2, 200


class HedgingClient:
    """Starts the local model after HEDGE_S, and at once while an earlier request to the server has no result."""

    def __init__(self, host: str, request_bytes: int) -> None:
        self.host, self.request_bytes = host, request_bytes
        self.connection: socket.socket | None = None
        self.link, self.gateway = threading.Lock(), threading.Lock()
        self.results: list[tuple[float, float]] = []  # the request's time, and its latency in ms

    def call_server(self, done: threading.Event) -> None:
        try:
            if not self.connection:
                self.connection = socket.create_connection((self.host, PORT), 2)
                self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.connection.sendall(bytes(self.request_bytes))
            if self.connection.recv(RESULT_BYTES):
                done.set()
        except OSError:
            self.connection = None
        self.link.release()

    def request(self, at: float) -> None:
        done = threading.Event()
        if self.link.acquire(blocking=False):
            threading.Thread(target=self.call_server, args=(done,), daemon=True).start()
            done.wait(HEDGE_S)
        if not done.is_set():
            with self.gateway:
                done.wait(LOCAL_S)
        self.results.append((at, 1e3 * (time.time() - at)))

    def send(self, rate: int, duration_s: int) -> None:
        start = time.time()
        for number in range(rate * duration_s):
            at = start + number / rate
            time.sleep(max(0, at - time.time()))
            threading.Thread(target=self.request, args=(at,), daemon=True).start()


def respond(connection: socket.socket, request_bytes: int) -> None:
    with connection, contextlib.suppress(OSError):
        while connection.recv(request_bytes, socket.MSG_WAITALL):
            time.sleep(REMOTE_S)
            connection.sendall(bytes(RESULT_BYTES))


if __name__ == "__main__":
    listener = socket.create_server((sys.argv[1], PORT))
    print("listening on", PORT, flush=True)
    while True:
        threading.Thread(target=respond, args=(listener.accept()[0], int(sys.argv[2]))).start()
