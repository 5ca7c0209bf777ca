#!/usr/bin/env python3
"""Today's programs use the origin and the public pieces of fetched-model-1 (README.md). `--write FOLDER` writes such a sample."""
import os
import pathlib
import shutil
import sys
import unittest

import numpy
import onnx.parser
from harness import Proxy, Workspace, frozen_costs, write_json
from onnx import numpy_helper

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "hub"))

from mock_hub import MockHub

SAMPLE = pathlib.Path(__file__).resolve().parent / "fetched-model-1"
# A file of only one piece is never fetched.
WEIGHTS = numpy.float32(numpy.arange(136 * 136).reshape(136, 136) % 251)


def network(last):
    model = onnx.parser.parse_model(f"""<ir_version: 7, opset_import: ["": 13]> g (float[1, 136] x) => (float[1, 136] y)
                                        {{ a = Neg(x)  b = MatMul(a, w)  y = {last}(b) }}""")
    model.graph.initializer.append(numpy_helper.from_array(WEIGHTS, "w"))
    return model.SerializeToString()


class Site(Workspace):
    def __init__(self):
        super().__init__()
        self.enter_context(frozen_costs())
        self.hub = self.enter_context(MockHub())
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("HF_")}
        self.environment |= {"HF_ENDPOINT": self.hub.url, "XDG_CACHE_HOME": str(self.folder / "cache")}

    def uploads_weights(self, model):
        with self.new_node("gateway") as gateway, self.new_node("server", "--fetch-models", "hub") as server, \
                Proxy(server.address) as link:
            # A fetch may take as long as an upload at this bandwidth.
            write_json(self.folder / "site.yaml", {
                "version": 2, "links": [{"from": "gateway", "to": "server", "bandwidth": "1kbit/s", "rtt": "1ms"}],
                "nodes": [{"name": "gateway", "tier": "edge", "address": gateway.address},
                          {"name": "server", "tier": "cloud", "address": link.address}]})
            self.tideline(f"run {model} --cuts 1 --cluster site.yaml --profile-time 0.1 --warmup 0 -n 1 --verify")
            return link.has_seen(WEIGHTS[-1].tobytes())


def write_sample(target):
    with Site() as site:
        site.hub.publish("acme/net", {"model.onnx": network("Relu")})
        assert not site.uploads_weights("hf:acme/net")
        shutil.copytree(site.folder / "server", target / "server", ignore=shutil.ignore_patterns("streams"))
        for file in site.folder.glob("cache/**/model.onnx*"):
            shutil.copyfile(file, target / file.name)


class StoredFetch(unittest.TestCase):
    def setUp(self):
        self.site = self.enterContext(Site())
        shutil.copytree(SAMPLE, self.site.folder, dirs_exist_ok=True)

    def test_a_new_node_fetches_by_the_origin(self):
        shutil.rmtree(self.site.folder / "server")
        self.site.hub.publish("acme/net", {"model.onnx": (SAMPLE / "model.onnx").read_bytes()})
        self.assertFalse(self.site.uploads_weights("model.onnx"))

    def test_the_public_pieces_serve_another_graph_without_the_hub(self):
        # The caller's own lists would serve too.
        for pieces in self.site.folder.glob("server/pieces/*"):
            if b"(public)" not in pieces.read_bytes():
                pieces.unlink()
        (self.site.folder / "model.onnx").write_bytes(network("Abs"))
        self.assertFalse(self.site.uploads_weights("model.onnx"))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
