"""Results begin on the gateway while the model is on its way to the server. A proxy holds the upload, so nothing is timed."""
import json
import os
import subprocess
import threading
import unittest

from harness import BINARY, Case, Proxy, wait_for


class Uplink(Proxy):
    passed_bytes = 150_000  # of one connection: less than the model, and more than a link probe
    message_bytes_max = 65536  # a larger one ends its connection

    def __init__(self, target):
        self.released = threading.Event()
        # Another host than the gateway's.
        super().__init__(target, "127.0.0.2")

    def passes(self, data, sent_bytes):
        if len(data) > self.message_bytes_max:
            return False
        return sent_bytes <= self.passed_bytes or self.released.wait()


class LocalStart(Case):
    def setUp(self):
        self.use_folder()
        self.tideline("zoo lenet5 -o m.onnx")
        self.gateway, self.server = (self.new_node(name).start() for name in ("gateway", "server"))
        self.proxy = self.enterContext(Uplink(self.server.address))
        self.addCleanup(self.proxy.released.set)
        self.write_site("400kbit/s")

    def replace_server(self):
        """The next one is up at once, so the plan need not change."""
        previous, self.server = self.server, self.new_node("server", store="empty").start()
        self.proxy.target = self.server.address
        previous.close()
        # An upload resumes on each new connection.
        self.proxy.passed_bytes = 50_000
        self.proxy.released.clear()

    def expect_results_during_upload(self, more):
        self.wait_until(lambda: "uploading to node 'server'" in json.dumps(self.task()))
        count = self.text("events.jsonl").count("\n") + more
        self.wait_until(lambda: self.text("events.jsonl").count("\n") > count)

    def expect_local_results(self, more):
        self.expect_results_during_upload(more)
        self.wait_until(lambda: (self.task()["state"], self.task()["nodes"]) == ("running", ["gateway"]))

    def write_site(self, bandwidth, **link):
        self.write("site.yaml", {"version": 2, "source": "gateway", "nodes": [
            {"name": "gateway", "tier": "edge", "address": self.gateway.address, "workers": 1},
            {"name": "server", "tier": "cloud", "address": self.proxy.address, "workers": 1}],
            "links": [{"from": "gateway", "to": "server", "bandwidth": bandwidth, "rtt": "1ms", **link}]})

    def write(self, name, content):
        (self.folder / name).write_text(json.dumps(content))

    def text(self, name):
        return (self.folder / name).read_text() if (self.folder / name).exists() else ""

    def wait_until(self, condition):
        wait_for(lambda: self.text("caller.log"), condition, interval_s=0.3)

    def write_profiles(self, gateway_ms=600, flags=""):
        """By default the gateway meets the deadline, but not the rate."""
        profile = self.tideline("profile m.onnx --time 0.1s --codecs none -o json" + flags).json()
        for name, block_ms in ("server", 0.1), ("gateway", gateway_ms):
            for block in profile["blocks"]:
                block.update(time_ms=block_ms, spread_ms=0)
            whole_ms = block_ms * len(profile["blocks"])
            self.write(f"{name}.json", profile | {"whole_ms": whole_ms, "whole_wall_ms": whole_ms})

    def task(self):
        return self.tideline("fleet status fleet.yaml -o json", exit_code=None).json()["tasks"][0]

    def spawn_fleet(self, task=(), flags="", **model):
        self.write("fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": [{"name": "m", "file": "m.onnx", **model}],
                                  "tasks": [{"name": "t", "model": "m", "source": "gateway", "rate": "2/s", "deadline": "30s",
                                             **dict(task)}],
                                  "events": [{"file": "events.jsonl"}]})
        return self.spawn("fleet up fleet.yaml --dashboard off" + flags, log="caller.log")

    def start_fleet(self, **model):
        self.spawn_fleet(**model)
        self.wait_until(lambda: self.text("events.jsonl") and "uploading to node 'server'" in json.dumps(self.task()))
        self.assertEqual(self.task()["nodes"], ["gateway"])
        self.assertNotIn("cannot be reached", self.text("caller.log"))
        self.proxy.released.set()

    def test_a_server_is_profiled_in_the_background(self):
        self.start_fleet()
        self.wait_until(lambda: "node server has measured" in self.text("caller.log"))

    def test_a_restart_checks_the_servers_profile_only_in_the_background(self):
        def has_measured():
            return "node server has measured a full profile" in self.text("caller.log")

        self.proxy.released.set()
        fleet = self.spawn_fleet(flags=" --profile-time 0.2s")
        self.wait_until(has_measured)
        fleet.terminate()
        fleet.wait(60)
        self.server.stop()
        (self.folder / "events.jsonl").unlink(missing_ok=True)
        self.spawn_fleet(flags=" --profile-time 0.2s")
        self.wait_until(lambda: self.text("events.jsonl").count("\n") > 1)
        self.assertNotIn("profile", self.text("caller.log"))
        self.server.start("--threads", "3")
        self.wait_until(has_measured)

    def test_a_link_that_is_slower_than_declared_does_not_hold_the_start(self):
        # The upload resumes on a second connection, and must not end there.
        self.proxy.passed_bytes = 50_000
        self.write_site("1Gbit/s")
        self.start_fleet()

    def test_results_and_edits_continue_whenever_the_server_lacks_its_segment(self):
        self.write_profiles()
        self.start_fleet(profiles={"gateway": "gateway.json", "server": "server.json"})
        self.wait_until(lambda: self.task()["nodes"] == ["server"])
        self.replace_server()
        self.expect_local_results(2)
        (self.folder / "fleet.yaml").write_text(self.text("fleet.yaml").replace("2/s", "3/s"))
        self.assertEqual(self.tideline("fleet reload fleet.yaml -o json").json()["not_running"], [])
        self.expect_local_results(2)
        self.proxy.released.set()
        self.wait_until(lambda: self.task()["nodes"] == ["server"])
        self.assertEqual(self.task()["failed"], 0)

    def test_a_task_that_waits_for_its_upload_shares_a_full_gateway(self):
        self.write_profiles(gateway_ms=50)
        for name in "gateway.json", "server.json":
            profile = json.loads(self.text(name))
            # No split pays.
            for cut in profile["cuts"][1:-1]:
                cut["bytes"] = 1_000_000
            self.write(name, profile)
        rate = 750 / json.loads(self.text("gateway.json"))["whole_ms"]
        # The link carries one of them, and so does the gateway.
        self.write_site(f"{rate * 45:.0f}kbit/s")
        self.spawn_fleet({"count": 2, "rate": rate}, profiles={"gateway": "gateway.json", "server": "server.json"})

        def places():
            tasks = self.tideline("fleet status fleet.yaml -o json", exit_code=None).json()["tasks"]
            return sorted((task["nodes"][-1:], "until the uploads have ended" in str(task.get("notes"))) for task in tasks)

        self.wait_until(lambda: self.text("events.jsonl") and places() == [(["gateway"], False), (["gateway"], True)])
        self.wait_until(lambda: all(self.text("events.jsonl").count(f'"{task}"') > 3 for task in ("t-1", "t-2")))
        self.proxy.released.set()
        self.wait_until(lambda: places()[1] == (["server"], False) and not places()[0][1])

    @unittest.skipUnless(os.path.exists(f"{BINARY}-camera"), "video needs tideline-camera")
    def test_a_task_with_a_budget_keeps_its_results_across_the_fit(self):
        (self.folder / "frames").mkdir()
        subprocess.run("ffmpeg -nostdin -v error -f lavfi -i testsrc=s=128x128:r=5:d=12 frames/%02d.png".split(), cwd=self.folder,
                       check=True)
        self.write("m.yaml", {"input": {"size": [32, 32], "channels": "grey"}, "output": {"steps": ["softmax"]}})
        self.write_profiles(gateway_ms=10, flags=" --config m.yaml --input frames/01.png")
        # Without loss, the uplink is of no use. The task fills the gateway at a lower rate.
        self.write_site("8kbit/s")
        # The upload resumes on each new connection, and must outlast the fit.
        self.proxy.passed_bytes = 30_000
        self.spawn_fleet({"rate": "12/s", "deadline": "1s", "max_loss": "20%"}, config="m.yaml", input="frames",
                         profiles={"gateway": "gateway.json", "server": "server.json"})
        self.wait_until(lambda: "within the budget" in self.text("caller.log"))
        # It keeps its exact routes, of which one may end on the server.
        self.expect_results_during_upload(15)
        self.assertEqual(self.task()["state"], "running")
        self.assertNotIn("h264", self.text("events.jsonl"))
        self.proxy.released.set()
        self.wait_until(lambda: "h264" in self.text("events.jsonl"))

    def test_a_move_that_keeps_failing_does_not_stop_the_task(self):
        self.write_site("1Gbit/s", metered=False)
        self.write_profiles(gateway_ms=20)
        self.proxy.released.set()
        self.tideline("run m.onnx --cluster site.yaml --profile server.json --cuts 0 -n 1")
        self.proxy.message_bytes_max = 0
        self.spawn_fleet(profiles={"gateway": "gateway.json", "server": "server.json"})
        self.wait_until(lambda: self.text("events.jsonl"))
        # The server has its segment. Probes pass, and the warm-up does not.
        self.proxy.message_bytes_max = 2000
        self.wait_until(lambda: "t on server" in self.text("caller.log"))
        count = self.text("events.jsonl").count("\n") + 12
        self.wait_until(lambda: self.text("events.jsonl").count("\n") > count)
        self.assertEqual(json.loads(self.text("events.jsonl").splitlines()[count])["number"], count)
        self.wait_until(lambda: "node 'server' is unavailable to it" in str(self.task().get("notes")))
        self.proxy.message_bytes_max = Uplink.message_bytes_max
        self.wait_until(lambda: '"server"' in self.text("events.jsonl"))

    def test_a_server_without_room_for_the_model_is_left_out_until_it_has_some(self):
        self.proxy.released.set()
        self.server.stop()
        self.server.start("--store-bytes", "1kB")
        self.write_site("1Gbit/s")
        self.spawn_fleet()
        self.wait_until(lambda: self.text("events.jsonl") and "--store-bytes" in str(self.task().get("notes")))
        self.server.stop()
        self.server.start()
        self.wait_until(lambda: "node server has measured" in self.text("caller.log") and not self.task().get("notes"))

    def test_run_adapt_starts_on_the_source(self):
        self.write_profiles()
        run = self.spawn("run m.onnx --cluster site.yaml --profile gateway=gateway.json --profile server=server.json --adapt "
                         "--requests 5 --verify", log="caller.log")
        self.assertEqual(run.wait(90), 0, self.text("caller.log"))
        self.assertIn("while the model is uploaded", self.text("caller.log"))


if __name__ == "__main__":
    unittest.main()
