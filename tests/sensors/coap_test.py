"""The CoAP recipes of the sensor guide, in a fleet, against libcoap's server on loopback."""
import json
import re
import socket
import subprocess
import time
import unittest

import onnx
import yaml
from harness import ROOT, Case, run, write_json
from onnx import helper

GUIDE = ROOT / "docs/guides/sensors.md"


class Coap(Case):
    def request(self, resource, *options):
        return run("coap-client-notls", "-B", 2, *options, f"coap://{self.address}/{resource}", exit_code=None).stdout.strip()

    def write_fleet(self):
        x, y = (helper.make_tensor_value_info(name, 1, [1, 1, 3]) for name in "xy")
        graph = helper.make_graph([helper.make_node("Neg", ["x"], ["y"])], "negate", [x], [y])
        onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8), f"{self.folder}/m.onnx")
        recipes = "".join(re.findall(r"```yaml\n([^`]*coap-client[^`]*)```", GUIDE.read_text()))
        task = yaml.safe_load(re.sub(r"coap://[^/]+", f"coap://{self.address}", recipes))
        self.assertEqual(set(task), {"frames", "events"})
        files = {"m": {"version": 1, "input": {"window": {"length": 1, "hop": 1}, "fields": list("xyz")},
                       "values": [{"name": name, "index": i} for i, name in enumerate("abc")]},
                 "site": {"version": 2, "nodes": [{"name": "gateway", "tier": "edge", "address": "127.0.0.1:1"}]},
                 "fleet": {"version": 1, "cluster": "site.yaml", "models": [{"name": "m", "file": "m.onnx", "config": "m.yaml"}],
                           "tasks": [{"name": "t", "model": "m", "source": "gateway", "rate": "10/s", "deadline": "20s", **task}]}}
        for name, content in files.items():
            write_json(self.folder / f"{name}.yaml", content)

    def test_observed_readings_become_events_at_another_resource(self):
        self.use_folder()
        with socket.socket(type=socket.SOCK_DGRAM) as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        self.address = f"127.0.0.1:{port}"
        self.new_service("server", ["coap-server-notls", "-A", "127.0.0.1", "-p", port, "-d", 2]).start()
        deadline = time.monotonic() + 120
        while not self.request("vibration").startswith("{"):
            self.assertLess(time.monotonic(), deadline)
            self.request("vibration", "-m", "put", "-e", '{"x": 0, "y": 0, "z": 0}')
        self.write_fleet()
        fleet = self.spawn("local fleet fleet.yaml --duration 120s --links none --dashboard off --profile-time 0.1",
                           stdout=subprocess.DEVNULL)
        for x in range(1, 5):
            self.request("vibration", "-m", "put", "-e", json.dumps({"x": x, "y": 0.5, "z": -7}))
            while not (event := self.request("alert")).startswith("{") or json.loads(event)["answer"]["values"]["a"] != -x:
                self.assertIsNone(fleet.poll(), event)
                time.sleep(0.1)
            self.assertEqual(json.loads(event)["answer"]["values"], {"a": -x, "b": -0.5, "c": 7})


if __name__ == "__main__":
    unittest.main()
