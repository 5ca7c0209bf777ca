#!/usr/bin/env python3
"""Strips, neurons and private inference on a node's own camera, and tasks submitted for a spare model. NumPy judges them."""
import json
import signal
import socket
import subprocess
import unittest
from typing import Any

import numpy as np
import onnx
import onnx.parser
from harness import BINARY, TIMEOUT_S, Child, Failure, Service
from node_tasks_test import COORDINATOR, NODE, READINGS, Site, SiteTest, sensors
from PIL import Image

# isort: split

SIDE = 16
RANDOM = np.random.default_rng(1)
PIXELS = RANDOM.integers(0, 256, (SIDE, SIDE), np.uint8)
WEIGHTS = {"wa": RANDOM.normal(0, 0.5, (2, 1, 3, 3)), "wb": RANDOM.normal(0, 0.5, (2, 2, 3, 3)),
           "wy": RANDOM.normal(0, 0.1, (2 * SIDE * SIDE, 3)), "swap": np.eye(3)[::-1]}
STRIPS = {"model": "net", "rate": "4/s", "tiles": "strips"}
NEURONS = STRIPS | {"tiles": "neurons"}
PRIVATE = {"model": "net", "rate": "2/s", "private": True}


def expected_scores() -> list[float]:
    value = PIXELS[None] / 255
    for kernel in (WEIGHTS["wa"], WEIGHTS["wb"]):
        windows = np.lib.stride_tricks.sliding_window_view(np.pad(value, ((0, 0), (1, 1), (1, 1))), (1, 3, 3))
        value = np.maximum(np.einsum("cyxkij,ocij->oyx", windows, kernel), 0)
    return sorted(value.ravel() @ WEIGHTS["wy"], reverse=True)


def write_camera(site: Site) -> None:
    Image.fromarray(PIXELS).convert("RGB").save(site.folder / "frame.png")
    subprocess.run("ffmpeg -v error -loop 1 -r 4 -i frame.png -frames 1200 -c copy door.avi".split(), cwd=site.folder, check=True)
    site.write("cameras.yaml", {"door": "door.avi"})


def write_network(site: Site) -> None:
    """Two convolutions, so that strips exchange their borders. By its profile all layers are worth dividing."""
    model = onnx.parser.parse_model(f"""<ir_version: 8, opset_import: ["": 13]>
        net (float[1, 1, {SIDE}, {SIDE}] x) => (float[1, 3] y) {{
            a = Conv<pads = [1, 1, 1, 1]>(x, wa)  ra = Relu(a)  b = Conv<pads = [1, 1, 1, 1]>(ra, wb)  rb = Relu(b)
            flat = Flatten(rb)  c = MatMul(flat, wy)  row = Flatten(c)  y = MatMul(row, swap) }}""")
    model.graph.initializer.extend(onnx.numpy_helper.from_array(value.astype("f"), name) for name, value in WEIGHTS.items())
    onnx.save(model, str(site.folder / "net.onnx"))
    site.write("net.yaml", {"input": {"size": [SIDE, SIDE], "channels": "grey"}, "output": {"steps": [{"topk": {"k": 3}}]}})
    write_camera(site)
    profile = json.loads(site.run(*"profile net.onnx --input frame.png --codecs none --time 0.05s -o json".split()))
    for block in profile["blocks"]:
        block.update(time_ms=20 if block.get("reach") or block.get("dense") else 0.1, spread_ms=0)
    for cut in profile["cuts"]:
        cut.update(start_ms=0, end_ms=0)
    whole = sum(block["time_ms"] for block in profile["blocks"])
    site.write("net.json", profile | {"whole_ms": whole, "whole_wall_ms": whole, "segment_overhead_ms": 0})
    site.models = [{"name": "net", "file": "net.onnx", "input": "frame.png", "profiles": "net.json"}]


def add_branches(site: Site, **config: Any) -> None:
    """A classifier whose exit is sure of `early`, and whose end says `late`."""
    nodes = [("Flatten", ["x"], ["f"]), ("MatMul", ["f", "a"], ["early"]), ("Exp", ["f"], ["h"]), ("MatMul", ["h", "b"], ["y"])]
    site.write_graph("branches", nodes, {"x": [1, 3, 8, 8]}, {"early": [1, 2], "y": [1, 2]}, a=[[1, 0]] * 192, b=[[0, 1]] * 192)
    site.write("branches.yaml", {"input": {"size": [8, 8]}, **config,
                                 "output": {"tensors": ["y"], "steps": [{"topk": {"k": 1}}], "labels": ["early", "late"]}})
    site.add_model("branches", "--input", "frame.png")


def add_dealer(site: Site) -> Service:
    address = f"{site.host}:27421"
    dealer = site.add_node("dealer", 27421, "--dealer")
    cluster = json.loads((site.folder / "site.yaml").read_text())
    cluster["nodes"].append({"name": "dealer", "tier": "cloud", "address": address})
    cluster["links"] += [cluster["links"][0] | {"from": start, "to": "dealer"} for start in ("gateway", "server")]
    site.write("site.yaml", cluster)
    return dealer


def expect_result(site: Site, nodes: set[str], destination: str = NODE) -> dict[str, Any]:
    """A new one that these nodes have computed. All so far are right."""
    before = len(site.events(destination, "door"))
    event: dict[str, Any] = site.wait_for(lambda: site.events(destination, "door")[-1:], lambda: next(
        (each for each in site.events(destination, "door")[before:] if nodes <= set(each["nodes"])), None))
    for each in site.events(destination, "door"):
        np.testing.assert_allclose([one["score"] for one in each["answer"]["classes"]], expected_scores(), atol=0.01)
    return event


class Routes(SiteTest):
    def setUp(self) -> None:
        super().setUp()
        write_network(self.site)

    def test_strips_and_neurons_outlast_the_coordinator_and_a_peer(self) -> None:
        self.outlast_the_coordinator_and_a_peer(STRIPS | {"tiles": "strips+neurons"})
        self.assertEqual(len(list(self.folder.glob("server/*.segment"))), 4)  # two steps, and its neurons of two layers

    def test_neurons_outlast_the_coordinator_and_a_peer(self) -> None:
        self.outlast_the_coordinator_and_a_peer(NEURONS)

    def outlast_the_coordinator_and_a_peer(self, task: dict[str, str]) -> None:
        site = self.site
        site.write_tasks(door=task)
        site.start()
        expect_result(site, {"gateway", "server"})
        self.assert_coordinator_agrees("door")
        site.coordinator.stop(signal.SIGKILL)
        site.server.stop(signal.SIGKILL)
        site.wait_for("no peer is missed", lambda: expect_result(site, {"gateway"}).get("missing"))
        site.server.start()
        expect_result(site, {"gateway", "server"})

    def test_a_node_is_the_device_of_a_public_file_over_tls(self) -> None:
        site, dealer = self.site, add_dealer(self.site)
        (self.folder / "weights").mkdir()
        site.run(*"plan net.onnx --input frame.png --private --cuts 4 --public-out net.public --weights-out weights/net".split())
        site.server.command += ["--private-models", "weights", "--private-dealer", f"dealer={site.host}:27421"]
        site.run("trust", "init", "authority")
        for name, role in {"gateway": "node", "server": "node", "dealer": "node", "coordinator": "caller"}.items():
            site.run("trust", "issue", "authority", name, "--role", role, "--out", f"{name}.trust")
            site.services[name].command += ["--trust", f"{name}.trust"]
        site.coordinator.command += ["--profile-time", "0.1"]
        site.models = [{"name": "net", "file": "net.public", "config": "net.yaml", "input": "frame.png"}]
        site.write_tasks(door=PRIVATE)
        dealer.start()
        site.start()
        expect_result(site, {"gateway", "server", "dealer"})
        self.assert_coordinator_agrees("door")
        site.coordinator.stop(signal.SIGKILL)
        dealer.stop(signal.SIGKILL)
        site.wait_for("no retry", lambda: any("gateway: " in line and "new material" in line for line in site.lines))
        dealer.start()
        expect_result(site, {"gateway", "server", "dealer"})
        self.assertEqual(list(self.folder.glob("server/*.segment")), [])

        site.gateway.stop(signal.SIGTERM)
        site.gateway.start("--allow-next", site.address("server"))
        site.wait_for("no refusal", lambda: any("may not call 'dealer'" in line for line in site.lines))

    def test_private_readings_keep_their_state(self) -> None:
        site, rows = self.site, sensors.rows_from(0, 8)
        site.add_running_sum("sum", READINGS)
        (self.folder / "rows.log").write_text("".join(f"{a},{b}\n" for a, b in rows))
        site.write("cameras.yaml", {"door": {"command": "exec tail -n +1 -f rows.log", "gap": "never"}})
        site.write_tasks(door=PRIVATE | {"model": "sum"})
        add_dealer(site).start()
        site.start()
        expected = np.cumsum(sensors.expected(rows))
        np.testing.assert_allclose(sensors.results(site.wait_for_events(NODE, "door", len(expected))), expected, rtol=0.01)

    def test_a_spare_model_is_configured_and_profiled_for_a_submitted_task(self) -> None:
        site = self.site
        (self.folder / "other.onnx").write_bytes((self.folder / "net.onnx").read_bytes())
        site.write("other.yaml", {"input": {"tensor": "absent", "size": [SIDE, SIDE]}})
        spares = [{"name": "spare", "file": "net.onnx"}, {"name": "named", "file": "net.onnx", "config": "net.yaml"},
                  {"name": "other", "file": "other.onnx"}]
        site.write("fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "models": site.models + spares, "events": [site.sink(COORDINATOR)],
            "tasks": [{"name": "first", "model": "net", "source": "gateway", "rate": 1, "deadline": "30s"}]})
        site.coordinator.command += ["--profile-time", "0.1"]
        site.start()
        self.assertIn("model 'other' does not use other.yaml", "".join(site.lines))
        # A frame that left the gateway as an image would be a lossy JPEG.
        site.run(*"fleet submit fleet.yaml door --model spare --source gateway --camera door --rate 4 --deadline 30s".split(),
                 "--keep-on-source", "3")
        expect_result(site, set(), COORDINATOR)
        site.run("fleet", "reload", "fleet.yaml")
        self.assertEqual(site.task("door")["state"], "running")
        self.assertNotIn("no profile", "".join(site.lines))
        site.coordinator.stop(signal.SIGTERM)
        site.coordinator.start()
        site.wait_for_task("door", lambda task: task["state"] == "running")
        expect_result(site, set(), COORDINATOR)

    def test_submit_profiles_a_model_with_an_exit_and_reports_one_that_fails(self) -> None:
        site = self.site
        add_branches(site, accuracy=0.9, exits=[{"output": "early", "accuracy": 0.8}])
        site.models = [site.models[-1], {"name": "gone", "file": "net.onnx"}]
        del site.models[0]["profiles"]
        site.write_tasks(door={"model": "branches", "exit": "early", "node": "gateway", "rate": 1, "frames": "door.avi",
                               "events": []})
        site.coordinator.command += ["--profile-time", "0.1"]
        site.start()
        submit = "fleet submit fleet.yaml --source gateway --rate 1 --deadline 30s".split()
        self.assertIn("runs on server", site.run(*submit, *"far --model branches --exit early --node server --frames".split(),
                                                 str(self.folder / "door.avi")))
        (self.folder / "net.onnx").unlink()
        with self.assertRaisesRegex(Failure, "model 'gone'.*net.onnx"):
            site.run(*submit, "never", "--model", "gone")

    def test_a_signal_ends_the_wait_for_a_coordinator(self) -> None:
        with socket.create_server(str(self.folder / "mute.sock"), family=socket.AF_UNIX) as mute:
            mute.settimeout(TIMEOUT_S)
            with Child(BINARY, "fleet", "remove", "fleet.yaml", "door", "--socket", "mute.sock", cwd=self.folder,
                       stderr=subprocess.PIPE) as client, mute.accept()[0]:
                client.terminate()
                self.assertIn("may still carry out", client.communicate(timeout=TIMEOUT_S)[1])

    def test_private_crops_take_an_exit_in_the_coordinator(self) -> None:
        site = self.site
        add_dealer(site).start()
        add_branches(site, gates=[{"exit": "early", "entropy": 0.1}, {"cache": "features", "at": "h"}])
        site.write_graph("box", [("Flatten", ["x"], ["f"]), ("Gemm", ["f", "w", "b"], ["y"])], {"x": [1, 3, 8, 8]}, {"y": [1, 6]},
                         w=np.zeros((192, 6)), b=[0, 0, 8, 8, 0.9, 0])
        site.write("box.yaml", {"input": {"size": [8, 8]},
                                "output": {"steps": [{"boxes": {"format": "detections", "score": 0.1}}]}})
        site.models.append({"name": "box", "file": "box.onnx", "input": "frame.png"})
        site.coordinator.command += ["--profile-time", "0.1"]
        site.write_tasks(door=PRIVATE | {"model": "box", "frames": "door.avi", "then": {"model": "branches", "rate": 4},
                                         "events": [site.sink(COORDINATOR)]})
        site.start()
        seconds = site.wait_for("no crop has a result", lambda: [
            box["then"] for event in site.events(COORDINATOR, "door") for box in event["answer"]["boxes"]
            if "classes" in box.get("then", {})])
        self.assertEqual(seconds[0]["classes"][0]["label"], "early")
        self.assertEqual(list(self.folder.glob("*/*.segment")), [])
        self.assertIn("runs privately", site.run(
            *"fleet submit fleet.yaml more --model box --source gateway --rate 1 --deadline 30s --private".split()))

    def test_a_destination_gets_no_warm_up_unasked(self) -> None:
        site = self.site
        site.write("site.yaml", json.loads((self.folder / "site.yaml").read_text()) | {"result_to": "server"})
        site.server.command += ["--results", "results"]
        site.write_tasks(door={"model": "net", "rate": 1, "frames": {"listen": f"{site.host}:27422"}, "events": []})
        site.start()
        site.wait_for_task("door", lambda task: task["state"] == "running")
        for options, total in (("", 2), ("--warmup 1", 5)):
            site.run(*f"run net.onnx site.yaml --input frame.png --cuts 3 -n 2 {options}".split())
            self.assertEqual(len(list(self.folder.glob("results/*/event.json"))), total)


if __name__ == "__main__":
    unittest.main()
