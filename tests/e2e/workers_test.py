"""A node's workers: the default, the flags, and how they reach status, profiles and plans."""
import json
import os
import tempfile
import unittest

from harness import BINARY, Case


class Workers(Case):
    def setUp(self):
        self.use_folder()
        self.address = "127.0.0.1:1"

    def start(self, *options, before=()):
        store = tempfile.mkdtemp(dir=self.folder)
        self.address = self.new_node("node", *options, store=store, is_named=False, program=[*before, BINARY]).start().address
        self.describe()

    def describe(self, **keys):
        nodes = [{"name": "node", "tier": "edge", "address": self.address, **keys}]
        (self.folder / "site.yaml").write_text(json.dumps({"version": 2, "nodes": nodes}), encoding="utf-8")

    def status(self):
        return self.tideline("status", "site.yaml", "-o", "json").json()["nodes"][0]

    def planned_workers(self):
        done = self.tideline("plan", "m.onnx", "--cluster", "site.yaml", "--profile-time", "0.1", "-o", "json")
        values = json.loads(done.stdout)
        return round(values["latency_ms"] / values["period_ms"]), done.stderr

    def test_the_default_follows_the_affinity_and_flags_override_it(self):
        one = ("taskset", "-c", str(min(os.sched_getaffinity(0))))
        for options, before, workers, threads in (
                ((), one, 1, 1), (("--threads", "2"), (), 1, 2), (("--slowdown", "2"), (), 1, 1),
                (("--workers", "3"), one, 3, 1), (("--workers", "2", "--threads", "2"), (), 2, 2)):
            with self.subTest(options=options):
                self.start(*options, before=before)
                status = self.status()
                self.assertEqual((status["workers"], status["threads"]), (workers, threads))
                self.assertEqual(["--slowdown 2" in note for note in status["notes"]], [True] * ("--slowdown" in options))

    def test_impossible_counts_are_refused(self):
        self.assertIn("--workers", self.tideline("node", "--workers", "0", exit_code=2).stderr)
        too_many = self.tideline("node", "--workers", "64", "--threads", "64", exit_code=3)
        self.assertIn("workers times threads", too_many.stderr)
        self.describe(workers=0)
        self.assertIn("expected 1 to 1024 workers", self.tideline("config", "validate", "site.yaml", exit_code=3).stderr)

    def test_plans_count_the_workers_of_the_running_node(self):
        self.tideline("zoo", "lenet5", "-o", "m.onnx")
        self.start("--workers", "4")
        self.assertEqual(self.planned_workers()[0], 4)
        for stated, planned in ((2, 2), (8, 4)):
            self.describe(workers=stated, threads=2)
            workers, notes = self.planned_workers()
            self.assertEqual(workers, planned)
            self.assertIn(f"runs with --workers 4, but the cluster file says workers: {stated}", notes)
            self.assertIn("runs with --threads 1, but the cluster file says threads: 2", notes)
            self.assertEqual(len(self.status()["notes"]), 2)
        self.start("--workers", "1")
        workers, notes = self.planned_workers()
        self.assertEqual(workers, 1)
        self.assertNotIn("profiled", notes)

    def test_cached_speeds_follow_the_node_and_idle_cores_change_no_result(self):
        def speeds_after_a_run():
            self.tideline("run", "m.onnx", "--cluster", "site.yaml", "--profile-time", "0.1", "-n", "6", "--verify")
            (file,) = (self.folder / "site.yaml.profiles").glob("*.profile.json")
            return json.loads(file.read_text()).get("speeds")

        self.tideline("zoo", "squeezenet", "-o", "m.onnx")
        self.start("--workers", "2")
        self.assertEqual(speeds_after_a_run()["cores"], 2)
        self.start("--workers", "2", "--threads", "1")
        self.assertEqual(speeds_after_a_run(), {"cores": 2, "lone": 1, "busy": 1, "provisional": True})

    def test_a_plan_says_when_it_has_timed_more_threads_than_cores(self):
        self.tideline("zoo", "lenet5", "-o", "m.onnx")
        one_core = ["taskset", "-c", str(min(os.sched_getaffinity(0))), BINARY]
        for threads in 1, 2:
            done = self.tideline(f"plan m.onnx --bandwidth 20Mbit/s --profile-time 0.1 --threads {threads}", program=one_core)
            self.assertEqual("threads were timed on this host's 1 core(s)" in " ".join(done.output.split()), threads > 1)

    def test_local_nodes_have_the_workers_of_the_file(self):
        self.tideline("zoo", "lenet5", "-o", "m.onnx")
        for keys, workers in (({}, 1), ({"workers": 3}, 3)):
            self.describe(**keys)
            self.tideline("local", "run", "site.yaml", "m.onnx", "--profile-time", "0.1", "--links", "none",
                          "--logs", str(workers), "-n", "20", "--in-flight", "4", "--verify")
            log = (self.folder / f"{workers}/node.log").read_text(encoding="utf-8")
            self.assertIn(f"{workers} worker(s) of 1 thread(s)", log)


if __name__ == "__main__":
    unittest.main()
