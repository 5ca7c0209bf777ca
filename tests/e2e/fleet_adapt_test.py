#!/usr/bin/env python3
"""A fleet follows its site: it leaves a slow gateway and returns, and loses no request when its server dies or freezes."""
import json
import pathlib
import signal
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
from deployment import Deployment, Fleet, Task
from harness import BINARY, own_loopback_address, wait_for, write_json


class FleetAdapt(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = site = self.enterContext(Deployment(BINARY, self.folder, own_loopback_address()))
        site.write_site()
        self.gateway, self.server, self.coordinator = (site.services[name] for name in ("gateway", "server", "coordinator"))
        self.coordinator.command += ["--switch-interval", "500ms"]
        self.server.start()
        self.gateway.start()

    def wait_for_task(self, what, condition):
        def task():
            found = self.site.status()["tasks"][0]
            return found["state"] == "running" and condition(found) and found

        return wait_for(lambda: "\n".join([what, *self.site.lines[-40:]]), task)

    def wait_for_results_on(self, node):
        before = self.wait_for_task(f"not on {node}", lambda task: task["nodes"][-1] == node)["requests"]
        return self.wait_for_task(f"no results on {node}", lambda task: task["requests"] > before + 2)

    def test_no_request_is_lost_with_the_server(self):
        self.site.write_model(swapped=False)
        self.site.write_fleet(Fleet(sinks=("file",), tasks=(Task("hall", 1, "coordinator"),)))
        self.coordinator.start()
        self.wait_for_results_on("server")
        self.server.signal(signal.SIGSTOP)
        self.wait_for_results_on("gateway")
        self.server.signal(signal.SIGCONT)
        self.wait_for_results_on("server")
        self.server.stop(signal.SIGKILL)
        self.wait_for_results_on("gateway")
        self.server.start()
        task = self.wait_for_results_on("server")
        self.assertEqual(task["failed"], 0, self.site.lines)
        self.assertGreater(task["retries"] + task["hedges"], 0)
        switches = self.site.status()["switches"]
        self.assertIn("node 'server' is down", switches[0]["why"])
        self.assertEqual([(move["task"], move["to"]) for move in switches[0]["tasks"]], [("hall", "on gateway")])
        self.site.file.poll()
        numbers = [frames.frame_of(arrival.event) for arrival in self.site.arrivals.all]
        self.assertEqual(numbers, sorted(set(numbers)))

    def test_frames_return_to_a_server_before_the_plan_does(self):
        self.coordinator.command[-1] = "600s"
        self.site.run("zoo", "lenet5", "-o", "model.onnx")
        self.site.write_profiles("", "model.onnx")
        # The gateway alone cannot keep up.
        self.gateway.stop()
        self.gateway.start("--slowdown", "3000")
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "events": [{"file": "out.jsonl"}],
            "models": [{"name": "net", "file": "model.onnx", "profiles": self.site.profiles("")}],
            "tasks": [{"name": "door", "model": "net", "source": "gateway", "rate": "30/s", "deadline": "3s", "drop": "oldest"}]})
        self.coordinator.start()
        self.wait_for_results_on("server")
        self.server.signal(signal.SIGSTOP)
        self.wait_for_results_on("gateway")
        with open(self.folder / "out.jsonl") as events:
            events.read()
            self.server.signal(signal.SIGCONT)
            wait_for(lambda: "\n".join(self.site.lines[-40:]), lambda: '"server"' in events.read())
        self.assertEqual(len(self.site.status()["switches"]), 1)

    def test_a_server_on_which_every_request_times_out_is_left(self):
        self.site.write_model(swapped=False)
        self.site.write_fleet(Fleet(sinks=("file",), tasks=(Task("hall", 1, "coordinator"),)))
        fleet = json.loads((self.folder / "fleet.yaml").read_text())
        fleet["tasks"][0]["deadline"] = "1s"
        write_json(self.folder / "fleet.yaml", fleet)
        self.coordinator.start()
        self.wait_for_results_on("server")
        self.server.stop(signal.SIGKILL)
        self.server.start("--slowdown", "1000000")
        # Not only for the moment in which it was down.
        wait_for(lambda: "\n".join(self.site.lines[-40:]), lambda: any("'server' is" in line and "slower" in line for line in self.site.lines))
        self.wait_for_results_on("gateway")

    def test_a_slow_gateway_is_relieved(self):
        self.site.run("zoo", "shufflenet", "-o", "model.onnx")
        self.site.run("profile", "model.onnx", "--codecs", "none", "--time", "0.3s", "--out", "profile.json")
        whole_ms = json.loads((self.folder / "profile.json").read_text())["whole_ms"]
        site = json.loads((self.folder / "site.yaml").read_text())
        site["links"][0]["rtt"] = "300ms"  # by the file, so that the task starts on the gateway
        write_json(self.folder / "site.yaml", site)
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "models": [{"name": "net", "file": "model.onnx", "profiles": "profile.json"}],
            "tasks": [{"name": "door", "model": "net", "source": "gateway", "rate": "2/s", "deadline": "800ms", "drop": "oldest"}]})
        self.coordinator.start()
        self.wait_for_results_on("gateway")
        healthy = list(self.gateway.command)
        for command, node in ((healthy + ["--slowdown", str(round(1000 / whole_ms))], "server"), (healthy, "gateway")):
            self.gateway.stop(signal.SIGKILL)
            self.gateway.command = command
            self.gateway.start()
            self.wait_for_results_on(node)
        self.assertTrue(any("times slower than its profile" in switch["why"] for switch in self.site.status()["switches"]))


if __name__ == "__main__":
    unittest.main()
