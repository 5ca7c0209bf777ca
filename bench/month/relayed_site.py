"""A gateway with its coordinator and issuer, and a server that joins it through a relay. The working directory is its folder."""
import contextlib
import json
import os
import pathlib
import subprocess
import sys
from collections.abc import Sequence
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "adapt"))

from relay import Relay, enter_network_namespace  # noqa: E402
from testbed import BINARY, wait_for  # noqa: E402

__all__ = ["BINARY", "Site", "enter_network_namespace", "tideline", "wait_for"]
ISSUER_PORT = 7410


def tideline(words: str) -> None:
    subprocess.run([BINARY, *words.split()], check=True, stdout=subprocess.DEVNULL)


class Site(contextlib.ExitStack):
    def __init__(self) -> None:
        super().__init__()
        self.relay = self.enter_context(Relay())

    def start_nodes(self, slowdown: int, **link: str) -> None:
        near, far, issuer = "127.0.0.1:7411", f"{self.relay.host}:7411", self.relay.host.removesuffix("2") + f"1:{ISSUER_PORT}"
        for words in ("init ca", "token ca server --role node --out server.token", "issue ca gateway --role node --out gateway",
                      "issue ca coordinator --role caller --out coordinator"):
            tideline(f"-q trust {words}")
        pathlib.Path("cluster.yaml").write_text(json.dumps({
            "version": 2,
            "nodes": [{"name": "gateway", "tier": "edge", "address": near, "slowdown": slowdown},
                      {"name": "server", "tier": "cloud", "address": far}],
            "links": [{"from": "gateway", "to": "server", "bandwidth": "8Mbit/s", "bandwidth_back": "24Mbit/s", "rtt": "50ms",
                       **link}]}))
        self.spawn("issuer", [BINARY, "trust", "serve", "ca", "--listen", issuer], "listening")
        gateway = f"node --name gateway --listen {near} --trust gateway --store gateway.store --slowdown {slowdown}"
        self.spawn("gateway", [BINARY, *gateway.split()], " is ready")
        server = f"node --listen {far} --join {issuer} --token-file server.token --store server.store"
        self.spawn("server", [*self.relay.inside, BINARY, *server.split()], " is ready")

    def up(self, **fleet: object) -> subprocess.Popen[bytes]:
        pathlib.Path("fleet.yaml").write_text(json.dumps({"version": 1, "cluster": "cluster.yaml", **fleet}))
        return self.spawn("up", [BINARY, *"fleet up fleet.yaml --trust coordinator --dashboard off".split()], "control at")

    def spawn(self, name: str, command: Sequence[str], ready: str = "") -> subprocess.Popen[bytes]:
        log = pathlib.Path(f"{name}.log")
        with log.open("w") as output:
            process = self.enter_context(subprocess.Popen(command, stdout=output, stderr=output,
                                                          env=os.environ | {"XDG_CACHE_HOME": os.getcwd()}))
        self.callback(process.kill)
        wait_for(log.read_text, lambda: ready in log.read_text(), 300)
        return process

    def status(self) -> Any:
        return json.loads(subprocess.run([BINARY, *"fleet status fleet.yaml -o json".split()], capture_output=True,
                                         check=True).stdout)

    def carried(self) -> int:
        """IP bytes, both ways."""
        return sum(self.relay.sent_bytes)
