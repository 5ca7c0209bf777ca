"""`run --adapt` on real nodes that are killed, frozen, restarted and slowed down: every request gets the unsplit model's result."""
import json
import pathlib
import shutil
import signal
import unittest

from harness import Case, own_loopback_address, wait_for
from page_text import text_of

# An address of its own, so that no other test takes the port of a node that is restarted.
HOST = own_loopback_address()
# The camera is so much slower than the server that no load on this machine changes which plan is best.
CAMERA_SLOWDOWN = 25
RUN = "run model.onnx --cluster site.yaml --profile profile.json --verify -o json"


class Adapt(Case):
    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        cls.tideline("zoo shufflenet -o model.onnx")
        (cls.folder / "profile.json").write_text(cls.tideline("profile model.onnx --time 0.3s --codecs none -o json").stdout)

    def setUp(self):
        self.nodes, self.addresses = {}, {}
        (self.folder / "events.jsonl").unlink(missing_ok=True)
        self.start_node("camera", CAMERA_SLOWDOWN)
        self.start_node("server")
        site = {
            "nodes": [{"name": "camera", "tier": "device", "address": self.addresses["camera"], "slowdown": CAMERA_SLOWDOWN},
                      {"name": "server", "tier": "cloud", "address": self.addresses["server"]}],
            "links": [{"from": "camera", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms"}],
        }
        (self.folder / "site.yaml").write_text(json.dumps(site))

    def start_node(self, name, slowdown=1):
        address = self.addresses.get(name, f"{HOST}:0")
        self.nodes[name] = self.new_node(name, "--slowdown", slowdown, listen=address).start()
        self.addresses[name] = self.nodes[name].address

    def stop_server(self, how):
        self.nodes["server"].stop(how)

    def wait_until(self, condition):
        wait_for(self.log, lambda: condition() or self.assertIsNone(self.stream.poll(), self.log()), 200)

    def log(self):
        return (self.folder / "run.log").read_text()

    def wait_until_on(self, node):
        """The latest switch names the node, and results keep arriving."""
        def is_there():
            switches = [line for line in self.log().splitlines() if "ing to '" in line or "over to '" in line]
            return ("server" in switches[-1].split(" to '")[1].split("'")[0] if switches else True) == (node == "server")

        def results():
            path = self.folder / "events.jsonl"
            return len(path.read_bytes().splitlines()) if path.exists() else 0

        self.wait_until(is_there)
        before = results()
        self.wait_until(lambda: results() > before + 2)

    def test_no_request_is_lost(self):
        self.stream = self.spawn(f"{RUN} --adapt --switch-interval 200ms -n 1000000 --rate 10 --in-flight 2 --drop oldest "
                                 "--timeout 120s --answers events.jsonl", log="run.log")
        self.wait_until_on("server")
        for how in (signal.SIGKILL, signal.SIGTERM):
            self.stop_server(how)
            self.wait_until_on("camera")
            self.start_node("server")
            self.wait_until_on("server")
        self.nodes["server"].signal(signal.SIGSTOP)
        self.wait_until_on("camera")
        self.nodes["server"].signal(signal.SIGCONT)
        self.wait_until_on("server")
        self.stream.send_signal(signal.SIGINT)
        report = json.loads(self.stream.stdout.read())
        self.assertEqual((report["failed"], report["verified"]), (0, True), self.log())
        self.assertGreaterEqual(report["retries"] + report["hedges"], 1)
        self.assertGreaterEqual(len(report["switches"]), 6)
        self.assertEqual(set(report["switches"][0]), {"at_ms", "from", "to", "why", "downtime_ms"})
        self.assertEqual(len((self.folder / "events.jsonl").read_bytes().splitlines()), report["requests"])

    def test_a_dead_source_is_not_named_as_the_new_plan(self) -> None:
        # One request, and then only probes: a retry would find the standby plan dead before the controller takes it.
        self.stream = self.spawn(f"{RUN} --adapt -n 2 --rate 0.001 --timeout 120s --answers events.jsonl", log="run.log")
        events = self.folder / "events.jsonl"
        self.wait_until(lambda: events.exists() and events.read_bytes())
        self.nodes["camera"].close()
        self.wait_until(lambda: "source node" in self.log() or "failing over to" in self.log())
        self.assertIn("no plan can run without the source node: cannot reach node 'camera'", self.log())

    def test_a_trace_moves_the_split(self):
        (self.folder / "trace.csv").write_text("time,target,bandwidth,state\n0s,server,,down\n0.5s,server,,up\n"
                                               "0.5s,camera->server,100kbit/s,\n4s,camera->server,1Gbit/s,\n")
        self.stream = self.spawn(f"local {RUN} --trace trace.csv --adapt --switch-interval 200ms -n 1000000 --timeout 120s "
                                 "--answers events.jsonl --report run.html", log="run.log")
        self.wait_until(lambda: "to 'everything on camera'" in self.log())
        self.wait_until_on("server")
        self.stream.send_signal(signal.SIGINT)
        report = json.loads(self.stream.stdout.read())
        self.assertEqual((report["failed"], report["verified"]), (0, True), self.log())
        self.assertGreaterEqual(len(report["switches"]), 2)
        self.assertEqual(len(report["timeline"]), report["requests"])
        page = text_of(self.folder / "run.html")
        for shown in (f"changed the placement {len(report['switches'])} times", "Where the layers ran", "everything on camera"):
            self.assertIn(shown, page)

    def test_a_comparison_outlasts_the_death_of_its_server(self):
        (self.folder / "trace.csv").write_text("time,target,state\n0s,server,down\n")
        report = self.tideline(f"local {RUN} --trace trace.csv --adapt --duration 1s --warmup 0 "
                               "--compare camera --compare server --report run.html").json()
        camera, server = report["compared"]
        self.assertEqual((camera["plan"], server["plan"]), ("everything on camera", "everything on server"))
        self.assertEqual(len(camera["timeline"]), camera["requests"])
        self.assertGreater(min(report["requests"], camera["requests"]), 0)
        self.assertIn("With everything on server,", text_of(self.folder / "run.html"))
        self.assertIn("--duration", self.tideline(f"local {RUN} --compare camera", exit_code=3).stderr)

    def test_a_comparison_takes_a_codec_and_counts_results_within_the_latency_limit(self):
        report = self.tideline(f"local {RUN} --links none --duration 0.3s --warmup 0 --limit latency=100s "
                               "--compare server=fp16 --report run.html").json()
        self.assertIn(f"{report['requests']} (this run), {report['compared'][0]['requests']} (fp16 to server)",
                      text_of(self.folder / "run.html"))
        self.assertIn("is the source", self.tideline(f"local {RUN} --duration 1s --compare camera=fp16", exit_code=3).stderr)

    def test_the_example_traces_fit_their_cluster(self):
        folder = pathlib.Path(__file__).resolve().parents[2] / "examples" / "traces"
        traces = sorted(folder.glob("*.csv"))
        self.assertEqual(len(traces), 5)
        shutil.copy(folder / "cluster.yaml", self.folder)
        for trace in traces:
            shutil.copy(trace, self.folder)
            self.tideline(f"local run cluster.yaml model.onnx --profile profile.json --trace {trace.name} "
                          "--cuts 0,0 -n 1 --warmup 0")

    def test_it_starts_without_the_server(self):
        self.stop_server(signal.SIGKILL)
        self.tideline(f"{RUN} -n 1 --warmup 0", exit_code=5)
        report = self.tideline(f"{RUN} -n 1 --warmup 0 --adapt").json()
        self.assertEqual([stage["node"] for stage in report["stages"]], ["camera"])
        self.assertEqual([switch["to"] for switch in report["switches"]], ["everything on camera"])

    def test_kept_blocks_stay_on_the_source(self):
        report = self.tideline(f"{RUN} -n 1 --warmup 0 --adapt --keep-on-source 3").json()
        self.assertGreaterEqual(report["stages"][0]["blocks"][1], 2)

    def test_settings_that_cannot_work_are_refused(self):
        for options, exit_code, cause in [("--switch-interval 1s", 3, "needs --adapt"),
                                          ("--adapt --switch-interval 1ms", 3, "100ms to 1h"),
                                          ("--adapt --deadline 1s", 2, "--deadline")]:
            self.assertIn(cause, self.tideline(f"{RUN} {options}", exit_code=exit_code).stderr)

    def test_the_simulator_reports_its_seeds(self):
        report = self.tideline("simulate-cluster --seeds 7:10 -o json").json()
        self.assertEqual((report["seeds"], report["violations"]), (3, []))
        for seeds in ("5", "5:5", "a:9", "0:99999999999"):
            self.tideline(f"simulate-cluster --seeds {seeds}", exit_code=3)


if __name__ == "__main__":
    unittest.main()
