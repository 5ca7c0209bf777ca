#!/usr/bin/env python3
"""Today's nodes resume node-{strips,neurons,private,exit}-1 (README.md). `--write FOLDER` writes such samples."""
import json
import pathlib
import shutil
import sys
import tempfile
import unittest

import onnx
from node_tiles_sample_test import SAMPLES, Site, save_stores

# isort: split
from node_routes_test import NEURONS, PRIVATE, STRIPS, add_dealer, expect_result, write_camera, write_network

# Part of the samples: their plans name it.
HOST = "127.77.0.61"


def end_in_exit(site: Site) -> None:
    """The network's output becomes an exit, behind which the model has other results."""
    model = onnx.load(str(site.folder / "net.onnx"))
    model.graph.node.extend([onnx.helper.make_node("Neg", ["flat"], ["minus"]),
                             onnx.helper.make_node("MatMul", ["minus", "wy"], ["last"])])
    model.graph.output.append(onnx.helper.make_tensor_value_info("last", onnx.TensorProto.FLOAT, [1, 3]))
    onnx.save(model, str(site.folder / "net.onnx"))
    config = json.loads((site.folder / "net.yaml").read_text())
    site.write("net.yaml", config | {"accuracy": 0.9, "exits": [{"output": "y", "accuracy": 0.8}]})
    site.run(*"profile net.onnx --input frame.png --codecs none --time 0.05s --out net.json".split())


def write_samples(target: pathlib.Path) -> None:
    for name, task in {"strips": STRIPS, "neurons": NEURONS, "private": PRIVATE,
                       "exit": {"model": "net", "rate": "4/s", "exit": "y"}}.items():
        with tempfile.TemporaryDirectory() as folder, Site(pathlib.Path(folder), HOST) as site:
            write_network(site)
            if name == "private":
                add_dealer(site).start()
            if name == "exit":
                end_in_exit(site)
            site.write_tasks(door=task)
            save_stores(site, target / f"node-{name}-1", "door.avi")


class StoredRoutes(unittest.TestCase):
    def resume(self, sample: str) -> Site:
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SAMPLES / sample, folder, dirs_exist_ok=True)
        site = self.enterContext(Site(folder, HOST))
        write_camera(site)
        for service in (add_dealer(site), site.server, site.gateway):
            service.start()
        return site

    def test_strips(self) -> None:
        expect_result(self.resume("node-strips-1"), {"gateway", "server"})

    def test_neurons(self) -> None:
        expect_result(self.resume("node-neurons-1"), {"gateway", "server"})

    def test_private_inference(self) -> None:
        expect_result(self.resume("node-private-1"), {"gateway", "server", "dealer"})

    def test_the_signature_names_a_fixed_exit(self) -> None:
        self.assertEqual(expect_result(self.resume("node-exit-1"), set())["exit"], "y")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_samples(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
