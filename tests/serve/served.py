"""Starts `tideline serve` and nodes on loopback, and sends plain HTTP requests."""
import http.client
import json
import pathlib
import ssl
import typing

from harness import BINARY, TIMEOUT_S, Service


class Reply(typing.NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def json(self) -> typing.Any:
        return json.loads(self.body)


class Program(Service):
    """A running `tideline` command. `address` is the HOST:PORT on its line that contains `ready`."""

    def __init__(self, folder: pathlib.Path, ready: str, *arguments: object) -> None:
        super().__init__(str(arguments[0]), [BINARY, *arguments], ready, folder=folder)
        self.start()

    @property
    def address(self) -> str:
        return next(line for line in self.lines if line.startswith(self.ready)).split()[-1].split("//")[-1]


class Server(Program):
    def __init__(self, folder: pathlib.Path, *arguments: object, tls: ssl.SSLContext | None = None,
                 ready: str = "serving at") -> None:
        super().__init__(folder, ready, "serve", "--listen", "127.0.0.1:0", *arguments)
        self.tls = tls

    def send(self, path: str, body: object = None, headers: dict[str, str] | None = None) -> http.client.HTTPConnection:
        """POST if there is a body. One that is not bytes is sent as JSON."""
        connection = (http.client.HTTPSConnection(self.address, timeout=TIMEOUT_S, context=self.tls) if self.tls
                      else http.client.HTTPConnection(self.address, timeout=TIMEOUT_S))
        encoded = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        connection.request("GET" if body is None else "POST", path, encoded, headers or {})
        return connection

    def ask(self, path: str, body: object = None, headers: dict[str, str] | None = None) -> Reply:
        return receive(self.send(path, body, headers))

    def metric(self, series: str) -> float:
        """The sum of the series that start so."""
        lines = self.ask("/metrics").body.decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(series))


def receive(connection: http.client.HTTPConnection) -> Reply:
    try:
        response = connection.getresponse()
        return Reply(response.status, response.headers, response.read())
    finally:
        connection.close()
