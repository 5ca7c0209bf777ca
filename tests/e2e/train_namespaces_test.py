"""Jobs on long-running parameter servers: namespaces isolate them, and jobs that share one train the same weights."""
import contextlib
import itertools
import json
import os
import signal
import subprocess
import time
import unittest

import numpy
import onnx
import onnx.numpy_helper
from harness import BINARY, Case
from train_trust_test import write_model

ENDLESS = 1_000_000
# Steps that depend only on the weights, so that one job can continue another.
FULL_BATCH = {"strategy": {"name": "sync-sgd", "batch": "all"}}


def on(servers, namespace, **keys):
    return {"name": "parameter-server", "servers": [server.address for server in servers], "namespace": namespace, **keys}


class Namespaces(Case):
    def setUp(self):
        self.use_folder()
        self.numbers = itertools.count()
        random = numpy.random.default_rng(1)
        write_model(self.folder / "m.onnx", random)
        (self.folder / "data").mkdir()
        numpy.save(self.folder / "data/x.npy", random.normal(0, 1, (120, 6)).astype("float32"))
        numpy.save(self.folder / "data/y.npy", numpy.arange(120, dtype="int64") % 3)

    def kill(self, process):
        if process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def worker(self, *options):
        process = self.spawn("worker", *options, program=f"{BINARY}-train", stderr=subprocess.PIPE, start_new_session=True)
        process.address = process.stdout.readline().split()[-1]
        return process

    def server(self, *options):
        return self.worker("--serve", "127.0.0.1:0", *options)

    def start(self, exchange, *options, **keys):
        name = f"job{next(self.numbers)}"
        job = {"version": 1, "model": "m.onnx", "data": {"train": "npy:data"}, "workers": 2, "strategy": {"name": "sync-sgd"},
               "optimiser": {"name": "sgd", "rate": 0.1}, "rounds": 4, "seed": 1, "exchange": exchange,
               "checkpoint": {"folder": f"{name}-kept", "every": 50}, **keys}
        (self.folder / f"{name}.yaml").write_text(json.dumps(job), encoding="utf-8")
        process = self.spawn(f"-q train {name}.yaml --out {name}", *options, stderr=subprocess.PIPE, start_new_session=True)
        process.name = name
        return process

    def under_way(self, job):
        deadline = time.monotonic() + 120
        while not (self.folder / f"{job.name}-kept/checkpoint.tlc").exists():
            if job.poll():
                self.fail(job.stderr.read())
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.005)
        return job

    def weights(self, job, exit_code=0):
        _, errors = job.communicate(timeout=200)
        self.assertEqual(job.returncode, exit_code, errors)
        tensors = onnx.load(str(self.folder / job.name / "trained.onnx")).graph.initializer
        return [float(number) for tensor in tensors for number in onnx.numpy_helper.to_array(tensor).flat]

    def train(self, *arguments, **keys):
        return self.weights(self.start(*arguments, **keys))

    def refuses(self, reason, *arguments):
        job = self.start(*arguments)
        self.assertIn(reason, job.communicate(timeout=200)[1])
        self.assertGreater(job.returncode, 0)

    def test_simultaneous_jobs_end_with_their_solitary_weights(self):
        servers = [self.server(), self.server()]
        keys = {"a": {"rounds": 400}, "b": {"rounds": 400, "workers": 3, "seed": 2, "optimiser": {"name": "adam", "rate": 0.01}}}
        alone = {name: self.train("parameter-server", **keys[name]) for name in keys}
        self.assertNotEqual(alone["a"], alone["b"])
        for victim in (None, "job", "server"):
            with self.subTest(killed=victim):
                jobs = {}
                for name in ("b", "a"):
                    jobs[name] = self.under_way(self.start(on(servers, name), **keys[name]))
                    jobs[name].send_signal(signal.SIGSTOP)
                for job in jobs.values():
                    job.send_signal(signal.SIGCONT)
                if victim:
                    self.kill(jobs.pop("b") if victim == "job" else servers[0])
                for name, job in jobs.items():
                    self.assertEqual(self.weights(job), alone[name])

    def test_groups_that_share_a_namespace_lose_no_update(self):
        shared = on([self.server(), self.server()], "both", shared=True)
        # This group writes the weights back all the time, with steps too small to change them.
        idle = self.under_way(self.start(shared, rounds=ENDLESS, workers=1, optimiser={"name": "sgd", "rate": 1e-12}))
        alone = self.train("parameter-server", rounds=100)
        numpy.testing.assert_allclose(self.train(shared, rounds=100), alone, atol=1e-6)
        idle.send_signal(signal.SIGINT)
        numpy.testing.assert_allclose(self.weights(idle, exit_code=130), alone, atol=1e-6)

    def test_shared_weights_outlive_a_job(self):
        servers = [self.server("--max-jobs", "1"), self.server()]
        shared = on(servers, "kept", shared=True)
        self.train(shared, **FULL_BATCH)
        self.refuses("order of servers", on(servers[::-1], "kept", shared=True))
        self.refuses("--max-jobs", on(servers, "other"))
        self.refuses("server 1 has lost its part", on([servers[0], self.server()], "kept", shared=True))
        numpy.testing.assert_allclose(self.train(shared, **FULL_BATCH), self.train("parameter-server", rounds=8, **FULL_BATCH),
                                      atol=1e-6)

    def test_expired_weights_release_their_memory(self):
        # A job reserves 15 times the model's 372 bytes.
        shared = on([self.server("--keep", "0s", "--memory", "5580B")], "brief", shared=True)
        self.assertEqual(self.train(shared), self.train(shared))
        self.refuses("--memory", on([self.server("--memory", "5579B")], "brief", shared=True))

    def test_a_namespace_is_exclusive_and_a_busy_server_stops(self):
        server = self.server()
        job = self.under_way(self.start(on([server], "mine"), rounds=ENDLESS))
        self.refuses("'mine' is in use", on([server], "mine", shared=True))
        server.terminate()
        self.assertEqual(server.wait(timeout=120), 0)
        self.assertIn("is lost", job.communicate(timeout=200)[1])

    def test_a_plain_worker_is_refused_as_a_server(self):
        worker = self.worker("--data", "npy:data")
        self.refuses("does not support `namespace`", on([worker], "a"))

    def test_callers_have_separate_namespaces(self):
        self.tideline("trust init authority")
        for name, role in {"store": "node", "gw": "node", "alice": "caller", "bob": "caller"}.items():
            self.tideline(f"trust issue authority {name} --role {role} --out {name}")
        node = self.new_node("gw", "--trust", "gw", "--train", ".", store="s", is_named=False).start()
        site = {"version": 2, "nodes": [{"name": "gw", "tier": "edge", "address": node.address}], "links": []}
        (self.folder / "site.yaml").write_text(json.dumps(site), encoding="utf-8")
        server = self.server("--trust", "store")
        options = ("--cluster", "site.yaml", "--trust")
        self.refuses("NAME@HOST:PORT", on([server], "model"), *options, "alice")
        server.address = "store@" + server.address
        first, other, second = (self.train(on([server], "model", shared=True), *options, caller, **FULL_BATCH)
                                for caller in ("alice", "bob", "alice"))
        self.assertEqual(other, first)
        numpy.testing.assert_allclose(second, self.train("parameter-server", rounds=8, **FULL_BATCH), atol=1e-6)


if __name__ == "__main__":
    unittest.main()
