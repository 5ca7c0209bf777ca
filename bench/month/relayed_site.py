"""A gateway with its coordinator and issuer, and a server that joins it through a relay. The working directory is its folder."""
import json
import os
import pathlib
from typing import Any

from harness import BINARY, Service, Workspace, tideline
from harness.relay import Relay

ISSUER_PORT = 7410


class Site(Workspace):
    def __init__(self) -> None:
        super().__init__(pathlib.Path.cwd())
        self.environment = os.environ | {"XDG_CACHE_HOME": str(self.folder)}
        self.callback(lambda: (self.folder / "site.log").write_text("\n".join(self.lines)))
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
        self.new_command(f"trust serve ca --listen {issuer}", ready="listening").start()
        self.new_node("gateway", "--trust", "gateway", "--slowdown", slowdown, listen=near, store="gateway.store").start()
        self.new_node("server", "--join", issuer, "--token-file", "server.token", listen=far, store="server.store",
                      program=[*self.relay.inside, BINARY]).start()

    def up(self, **fleet: object) -> Service:
        pathlib.Path("fleet.yaml").write_text(json.dumps({"version": 1, "cluster": "cluster.yaml", **fleet}))
        return self.new_command("fleet up fleet.yaml --trust coordinator --dashboard off", ready="control at").start()

    def status(self) -> Any:
        return tideline("fleet status fleet.yaml -o json").json()

    def carried(self) -> int:
        """IP bytes, both ways."""
        return sum(self.relay.sent_bytes)
