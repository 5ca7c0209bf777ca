#!/usr/bin/env python3
"""Callers move layers to their gateways while the server is full. All nodes take made-up times, far above the real ones."""
import json
import re
import shutil
import signal
import unittest
import urllib.request

from harness import BINARY, ROOT, Case, free_port, own_loopback_address, wait_for, write_json

WHOLE_MS = 300
ANNOUNCEMENT = "while server is busy, requests may take 'split gateway"
HAS_CAMERAS = BINARY.with_name("tideline-camera").exists()


class SharedServer(Case):
    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        cls.tideline("zoo lenet5 -o net.onnx")
        write_json(cls.folder / "net.yaml", {"input": {"size": [32, 32], "channels": "grey"}})
        shutil.copy(ROOT / "examples/demo/reader.jpg", cls.folder / "line.jpg")
        profile = cls.tideline("profile net.onnx --input line.jpg --time 0.1s --codecs none -o json").json()
        blocks = [block | {"time_ms": WHOLE_MS / len(profile["blocks"])} for block in profile["blocks"]]
        write_json(cls.folder / "net.json", profile | {"blocks": blocks, "whole_ms": WHOLE_MS, "whole_wall_ms": WHOLE_MS})

    def start_site(self, gateway_slowdown, gateway_workers):
        camera = self.new_camera("http", "line.jpg").start()
        write_json(self.folder / "cameras.yaml", {"door": {"address": camera.address + "/mjpeg", "timeout": "1h"}})
        cameras = ["--cameras", "cameras.yaml"] * HAS_CAMERAS
        slowdowns = {"gateway": gateway_slowdown, "server": 1.01}
        workers = {"gateway": gateway_workers, "server": 1}
        self.nodes = {name: self.new_node(name, "--workers", workers[name], "--slowdown", slowdown, "--slowdown-profile",
                                          self.folder / "net.json", "--emulation-input", *cameras).start(has_input=True)
                      for name, slowdown in slowdowns.items()}
        write_json(self.folder / "site.yaml", {
            "version": 2, "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms", "metered": False}],
            "nodes": [{"name": name, "tier": tier, "address": self.nodes[name].address, "slowdown": slowdowns[name],
                       "workers": workers[name]} for name, tier in (("gateway", "edge"), ("server", "cloud"))]})

    def test_deeper_cuts_give_the_same_results_and_lose_none_with_their_server(self):
        self.start_site(gateway_slowdown=4, gateway_workers=4)
        log, events = self.folder / "run.log", self.folder / "events.jsonl"
        run = self.spawn("run net.onnx --cluster site.yaml --profile net.json --verify -o json --adapt --switch-interval 1h "
                         "--input line.jpg -n 1000000 --in-flight 3 --timeout 120s --events events.jsonl --log-level debug",
                         log="run.log")
        wait_for(log.read_text, lambda: log.read_text().count(", cut ") > 4)
        self.assertIn(ANNOUNCEMENT, log.read_text())
        self.assertGreater(self.tideline("status site.yaml -o json").json()["nodes"][1]["load"], 0)
        self.nodes["server"].stop(signal.SIGKILL)
        before = events.read_text().count("\n")
        wait_for(log.read_text, lambda: events.read_text().count("\n") > before + 3)
        run.send_signal(signal.SIGINT)
        report = json.loads(run.stdout.read())
        self.assertEqual((report["failed"], report["verified"]), (0, True))

    def test_a_fleet_goes_deeper_on_a_slow_server_and_shows_it(self):
        self.assertIn(ANNOUNCEMENT, self.run_fleet_until_it_goes_deeper().output)

    @unittest.skipUnless(HAS_CAMERAS, "built without cameras")
    def test_a_camera_that_its_node_reads_goes_deeper_too(self):
        self.run_fleet_until_it_goes_deeper(frames={"node_source": "door"})
        self.assertIn(ANNOUNCEMENT, self.nodes["gateway"].output)

    def run_fleet_until_it_goes_deeper(self, **keys):
        # The whole model misses the deadline on this gateway, so its standby cannot take the place of a cut.
        self.start_site(gateway_slowdown=20, gateway_workers=8)
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml",
            "models": [{"name": "net", "file": "net.onnx", "input": "line.jpg", "profiles": "net.json"}],
            "tasks": [{"name": "door", "model": "net", "source": "gateway", "rate": "2/s", "deadline": "5s", "tiles": "off",
                       "allowed_cuts": list(range(6)), **keys}]})
        host = own_loopback_address()
        address = f"{host}:{free_port(host)}"
        fleet = self.new_command(f"fleet up fleet.yaml --dashboard {address}", ready="control at").start()
        self.nodes["server"].send_line("load 3")

        def routes():
            with urllib.request.urlopen(f"http://{address}/metrics") as page:
                return re.findall(r'route_results_total{task="door",route="split gateway 0-(\d+)', page.read().decode())

        self.assertLess(max(map(int, wait_for(lambda: fleet.output, routes))), 5)
        return fleet


if __name__ == "__main__":
    unittest.main()
