"""/metrics of a real fleet and its nodes: the counts equal what was sent, through a reload and a fail-over."""
import http.server
import json
import re
import shutil
import signal
import threading
import unittest
import urllib.error

from harness import BINARY, ROOT, THIRD_PARTY, Case, frozen_costs, own_loopback_address, wait_for, write_json
from scraping import check_with_promtool, fetch, samples

PHOTO = THIRD_PARTY / "photos/page.png"
KEY = "0123456789abcdef0123"
OK = 'requests_total{task="door",outcome="ok"}'
SINK_FILE = 'a "quoted" name.jsonl'


class FleetMetrics(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        self.host, self.counters = own_loopback_address(), {}

    def scrape(self, port):
        return fetch(f"http://{self.host}:{port}/metrics", headers={"Authorization": f"Bearer {KEY}"})

    def fleet(self):
        """Every call checks that no counter has decreased or disappeared."""
        now = samples(self.scrape(7300))
        for series, before in self.counters.items():
            self.assertGreaterEqual(now[series], before, series)
        self.counters = {series: value for series, value in now.items() if re.match(r"\w+_(total|bucket|sum|count)\b", series)}
        return now

    def wait_for_fleet(self, condition):
        return wait_for(lambda: self.scrape(7300), lambda: condition(now := self.fleet()) and now)

    def post(self, count):
        body = (b'--b\r\nContent-Disposition: form-data; name="image"; filename="page.png"\r\n\r\n' + PHOTO.read_bytes()
                + b"\r\n--b--\r\n")
        for _ in range(count):
            reply = fetch(f"http://{self.host}:5000/v1/vision/custom/door", body,
                          {"Content-Type": "multipart/form-data; boundary=b"})
            self.assertTrue(json.loads(reply)["success"], reply)

    def write_site(self):
        """The gateway is slow, so the plan uses the server."""
        shutil.copy(PHOTO, self.folder)
        self.tideline("zoo", "lenet5", "-o", "lenet5.onnx")
        output = "output:\n  steps:\n    - softmax\n    - topk: {k: 2}\n"
        (self.folder / "digits.yaml").write_text((ROOT / "examples/models/lenet5.yaml").read_text() + output)
        self.tideline("profile", "lenet5.onnx", "--config", "digits.yaml", "--input", "page.png", "--time", "0.1s", "--codecs",
                      "none", "--out", "measured.json")
        profile = json.loads((self.folder / "measured.json").read_text())
        for name, time_ms in (("gateway", 20), ("server", 0.1)):
            for block in profile["blocks"]:
                block.update(time_ms=time_ms, spread_ms=0)
            whole = time_ms * len(profile["blocks"])
            write_json(self.folder / f"{name}.json", profile | {"whole_ms": whole, "whole_wall_ms": whole, "whole_spread_ms": 0})
        write_json(self.folder / "site.yaml", {
            "version": 2, "source": "gateway",
            "nodes": [{"name": "gateway", "tier": "edge", "address": f"{self.host}:7411"},
                      {"name": "server", "tier": "cloud", "address": f"{self.host}:7412"}],
            "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "0.1ms", "metered": False}]})

    def write_fleet(self, model_file):
        model = {"name": "digits", "file": model_file, "config": "digits.yaml", "input": "page.png",
                 "profiles": {"gateway": "gateway.json", "server": "server.json"}}
        task = {"name": "door", "model": "digits", "source": "gateway", "rate": "1/s", "deadline": "60s",
                "frames": {"listen": f"{self.host}:5000"}}
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": [model], "tasks": [task],
                                                "answers": [{"file": SINK_FILE}]})

    def test_counts_equal_what_was_sent(self):
        self.write_site()
        self.write_fleet("lenet5.onnx")
        (self.folder / "keys").write_text(KEY + "\n")
        self.new_node("gateway", listen=f"{self.host}:7411").start()
        server = self.new_node("server", "--metrics", f"{self.host}:9412", "--api-key-file", "keys",
                               listen=f"{self.host}:7412").start()
        coordinator = self.new_command(f"fleet up fleet.yaml --dashboard {self.host}:7300", ready="1 of 1 tasks run").start()
        self.wait_for_fleet(lambda now: now['task_state{task="door",state="running"}'] == 1)
        with self.assertRaisesRegex(urllib.error.HTTPError, "401"):
            fetch(f"http://{self.host}:9412/metrics")

        before = samples(self.scrape(9412))
        self.post(5)
        (delivered,) = (series for series in self.fleet() if series.startswith("sink_events_delivered_total"))
        self.assertIn(r'a \"quoted\" name', delivered)
        (link,) = (series for series in self.fleet() if series.startswith("link_bytes_total"))
        now = self.wait_for_fleet(lambda now: now[OK] == now[delivered] == 5 and now[link] == 5 * PHOTO.stat().st_size)
        self.assertEqual(now['request_duration_seconds_count{task="door"}'], 5)
        self.assertEqual(now['deadlines_missed_total{task="door"}'], 0)
        self.assertEqual(now["plan_switches_total"], 0)
        self.assertEqual(now['task_guaranteed_rate_hz{task="door"}'], now['task_wanted_rate_hz{task="door"}'])
        self.assertIn('task_achieved_rate_hz{task="door"}', now)
        # A node counts a request after it has sent the result.
        timed = "node_request_duration_seconds_count"
        wait_for(lambda: self.scrape(9412), lambda: samples(self.scrape(9412))[timed] >= before[timed] + 5)
        node = samples(self.scrape(9412))
        for series, increase in (('node_requests_total{outcome="ok"}', 5), (timed, 5),
                                 ('node_tensor_bytes_total{direction="received"}', now[link])):
            self.assertEqual(node[series] - before[series], increase, series)
        for port in (7300, 9412):
            check_with_promtool(self.scrape(port))

        shutil.copy(self.folder / "lenet5.onnx", self.folder / "renamed.onnx")
        self.write_fleet("renamed.onnx")
        self.tideline("fleet", "reload", "fleet.yaml")
        self.post(2)
        self.wait_for_fleet(lambda now: now[OK] == now[delivered] == 7)

        server.stop(signal.SIGKILL)
        self.wait_for_fleet(lambda now: now["plan_switches_total"] >= 1 and now['fleet_node_unreachable{node="server"}'] == 1)
        self.post(3)
        self.wait_for_fleet(lambda now: now[OK] == now[delivered] == 10)

        coordinator.stop(signal.SIGTERM)
        coordinator.start()
        now = samples(self.scrape(7300))
        self.assertEqual((now[OK], now[delivered], now[link]), (0, 0, 0))

    def test_tasks_beyond_the_limit_of_open_files_leave_sinks_working(self):
        self.write_site()
        self.write_fleet("lenet5.onnx")
        fleet = json.loads((self.folder / "fleet.yaml").read_text())
        # Fifty fit if they do without standbys.
        fleet["tasks"] = [{"name": "t", "model": "digits", "source": "gateway", "rate": "6/min", "deadline": "60s", "count": 120}]
        # Each event takes new descriptors.
        fleet["answers"] = [{"post": f"http://{self.host}:8080/"}]
        write_json(self.folder / "fleet.yaml", fleet)
        for name, port in (("gateway", 7411), ("server", 7412)):
            self.new_node(name, listen=f"{self.host}:{port}").start()
        self.new_command("fleet up fleet.yaml --page off", ready="the limit of 128 open files",
                         program=["prlimit", "--nofile=32:128", BINARY]).start()

        class Webhook(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response(204)
                self.end_headers()

        server = self.enterContext(http.server.HTTPServer((self.host, 8080), Webhook))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)

        def status():
            return self.tideline("fleet", "status", "fleet.yaml", "-o", "json").json()

        wait_for(status, lambda: (now := status())["sinks"][0]["delivered"] >= 3
                 and any(task["state"] == "down" and "limit of 128 open files" in task["why"] for task in now["tasks"]))

    def test_a_key_without_an_endpoint_is_refused(self):
        done = self.tideline("node", "--listen", f"{self.host}:7411", "--api-key-file", "keys", exit_code=3)
        self.assertIn("--api-key-file needs --metrics", done.stderr)


if __name__ == "__main__":
    unittest.main()
