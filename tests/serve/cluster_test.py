"""A model on a cluster takes and returns what it does in onnxruntime, also after retraining and without its server.

SEED selects other weights and inputs. With WITH_PACKAGE=1, as in tests/packages/run, the Python package runs each plan too.
"""
import dataclasses
import hashlib
import importlib
import json
import os
import re
import shutil
import unittest
from typing import Any

import numpy as np
import onnx
import onnxruntime
from harness import ROOT, Case, frozen_costs, wait_for, write_json
from open_models import GENERATED, PLAIN, PYRAMID, TEXT, TRAINED, Feed, Subject
from served import Reply, Server, receive

SEED = int(os.environ.get("SEED", "124"))
MODEL = "net.onnx --input sample --cluster site.yaml"
PLAN = f"plan {MODEL} --profile-time 20ms --plan-out plan.json"
FLEET = "fleet up fleet.yaml --profile-time 100ms"
NOISE = {"noise": {"after": "Relu_b", "mechanism": "gaussian", "epsilon": 1, "delta": 1e-5, "clip": 1}}
onnxruntime.set_default_logger_severity(3)


def infer(service: Server, feed: Feed) -> Reply:
    return service.ask("/v2/models/net/infer", {"inputs": [
        {"name": name, "shape": array.shape, "datatype": "INT64" if array.dtype == np.int64 else "FP32",
         "data": array.ravel().tolist()} for name, array in feed.items()]})


class TwoNodes(Case):
    def setUp(self) -> None:
        self.enterContext(frozen_costs())
        self.use_folder()
        gateway, self.server = self.new_node("gateway").start(), self.new_node("server").start()
        write_json(self.folder / "site.yaml", {
            "nodes": [{"name": "gateway", "tier": "edge", "address": gateway.address, "slowdown": 1000},
                      {"name": "server", "tier": "cloud", "address": self.server.address}],
            "links": [{"from": "gateway", "to": "server", "bandwidth": "20Mbit/s", "rtt": "1ms"}]})

    def train(self, subject: Subject, version: int) -> None:
        onnx.save(subject.model(SEED + version), self.folder / "next")
        (self.folder / "next").replace(self.folder / "net.onnx")

    def prepare(self, subject: Subject) -> list[Feed]:
        self.train(subject, 0)
        feeds = subject.feeds(SEED)
        shutil.rmtree(self.folder / "sample", ignore_errors=True)
        (self.folder / "sample").mkdir()
        for name, array in feeds[0].items():
            np.save(self.folder / f"sample/{name}.npy", array)
        return feeds

    def serve(self, line: str) -> Server:
        service = Server(self.folder, *line.split())
        self.addCleanup(service.close)
        return service

    def saved_plan(self) -> Any:
        return json.loads((self.folder / "plan.json").read_text())

    def is_right(self, outputs: list[Any], feed: Feed) -> bool:
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        expected = onnxruntime.InferenceSession(self.folder / "net.onnx", options).run(None, feed)
        return all(found.shape == wanted.shape and np.allclose(found, wanted, rtol=1e-3, atol=1e-4)
                   for found, wanted in zip(outputs, expected, strict=True))

    def outputs(self, service: Server, feed: Feed) -> list[Any]:
        reply = infer(service, feed)
        self.assertEqual(reply.status, 200, reply.body[:400])
        return [np.reshape(output["data"], output["shape"]) for output in reply.json()["outputs"]]

    def assert_serves(self, service: Server, feeds: list[Feed], route: str = "from gateway to server") -> None:
        self.assertRegex(service.output, f"takes tensors on the cluster: .*{route}")
        for feed in feeds:
            self.assertTrue(self.is_right(self.outputs(service, feed), feed), f"SEED={SEED}")


class AnySize(TwoNodes):
    def test_a_saved_plan_takes_other_sizes_than_its_sample(self) -> None:
        for name, subject in (GENERATED | TRAINED).items():
            with self.subTest(name):
                feeds = self.prepare(subject)
                self.tideline(f"plan {MODEL} {subject.options} --profile-time 1ms --plan-out plan.json")
                self.assertEqual([segment["node"] for segment in self.saved_plan()["segments"]], ["gateway", "server"])
                service = self.serve(f"{MODEL} --plan plan.json")
                self.assertEqual([given["name"] for given in service.ask("/v2/models/net").json()["inputs"]], list(feeds[0]))
                self.assert_serves(service, feeds)
                # PP-OCR has subnormal weights, but only in layers that take no time.
                self.assertNotIn("subnormal", service.output)
                service.stop()
                if os.environ.get("WITH_PACKAGE"):
                    with self.session(plan=self.folder / "plan.json") as session:
                        for feed in feeds:
                            self.assertTrue(self.is_right(session.run(None, feed), feed))

    def session(self, **options: object) -> Any:
        return importlib.import_module("tideline").InferenceSession(
            self.folder / "net.onnx", cluster=self.folder / "site.yaml", sample=self.folder / "sample", **options)

    def test_a_split_takes_the_blocks_and_profiles_of_plan(self) -> None:
        def profiled_chains() -> set[str]:
            return {json.loads(file.read_text())["chain_sha256"] for file in self.folder.glob("site.yaml.profiles/*.json")}

        feeds = self.prepare(TEXT)
        self.tideline(f"{PLAN} --split")
        self.assert_serves(self.serve(f"{MODEL} --split --profile-time 20ms"), feeds)
        self.assertEqual(profiled_chains(), {self.saved_plan()["chain_sha256"]})

    def test_a_plan_needs_no_sample_and_a_profile_fixes_no_size(self) -> None:
        feeds = self.prepare(TEXT)
        self.tideline(f"{PLAN} --split --profile-out profile.json")
        self.assert_serves(self.serve("net.onnx --cluster site.yaml --plan plan.json"), feeds)
        self.assert_serves(self.serve(f"{MODEL} --split --profile profile.json"), feeds)

    def test_a_plan_for_tensors_runs_beside_a_config(self) -> None:
        feeds = self.prepare(PLAIN)
        write_json(self.folder / "net.yaml", {"input": {"size": [16, 16]}, "output": {"steps": ["sigmoid"]}})
        self.tideline(f"{PLAN} --cuts b")
        service = self.serve(f"{MODEL} --plan plan.json")
        self.assert_serves(service, feeds)
        self.assertIn("takes images on the cluster: split after Relu_b", service.output)

    def test_images_and_tensors_are_profiled_once(self) -> None:
        feeds = self.prepare(PLAIN)
        write_json(self.folder / "net.yaml", {"input": {"size": [16, 16]}, "output": {"steps": ["sigmoid"]}})
        service = self.serve(f"{MODEL} --profile-time 20ms")
        self.assert_serves(service, feeds, route="")
        self.assertEqual(service.output.count("; saved in"), 1, service.output)
        kept = {"inherited" in file.name: json.loads(file.read_text()) for file in self.folder.glob("*.profiles/*-server-*")}
        self.assertEqual(kept[True]["blocks"], kept[False]["blocks"][3:-1])

    def test_an_empty_request_gets_the_result_of_a_sample_folder(self) -> None:
        sample = self.prepare(TEXT)[0]
        service = self.serve(f"{MODEL} --cuts e")
        self.assertTrue(self.is_right(self.outputs(service, {}), sample))
        self.assertIn(b"'ids' is missing", infer(service, {"mask": sample["mask"]}).body)

    def test_an_input_that_all_samples_share_is_optional(self) -> None:
        sample, other, _ = self.prepare(TEXT)
        (self.folder / "sample/ids.npy").rename(self.folder / "sample/first.npy")
        service = self.serve(f"{MODEL} --cuts e")
        self.assert_serves(service, [other])
        self.assertTrue(self.is_right(self.outputs(service, {"ids": sample["ids"]}), sample))
        self.assertIn(b"'ids' is missing", infer(service, {"mask": sample["mask"]}).body)
        if os.environ.get("WITH_PACKAGE"):
            with self.session(cuts="e") as session:
                self.assertTrue(self.is_right(session.run(None, {"ids": sample["ids"]}), sample))


class Start(TwoNodes):
    def test_the_source_answers_before_a_server_has_the_model(self) -> None:
        feed = self.prepare(PLAIN)[0]
        # No measurement of this length ends during the test.
        service = Server(self.folder, *f"{MODEL} --profile-time 10min".split(), ready="the source answers at")
        self.addCleanup(service.close)
        self.assertEqual(service.ask("/v2/health/ready").status, 200)
        self.assertTrue(self.is_right(self.outputs(service, feed), feed))
        self.assertNotIn("serving at", service.output)
        service.stop()
        late = self.tideline(f"serve {MODEL} --profile-time 20ms --listen 127.0.0.1:0 --deadline 0.001ms", exit_code=None)
        self.assertNotEqual(late.returncode, 0)
        self.assertNotIn("the source answers", late.stdout + late.stderr)


class NewWeights(TwoNodes):
    def favour_codecs(self) -> None:
        site = self.folder / "site.yaml"
        site.write_text(site.read_text().replace('"slowdown": 1000', '"slowdown": 1'))

    def write_fleet(self, **model: str) -> None:
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml",
            "models": [{"name": "net", "file": "net.onnx", "input": "sample/x.npy"} | model],
            "tasks": [{"name": "task", "model": "net", "source": "gateway", "rate": "1/s", "deadline": "30s"}]})

    def test_an_update_and_a_rollback_keep_the_plan_and_fail_no_request(self) -> None:
        feed = self.prepare(TEXT)[1]
        self.tideline(f"{PLAN} --split")
        service = self.serve(f"{MODEL} --plan plan.json")
        for version in (1, 0):
            self.train(TEXT, version)
            self.wait_for(lambda: service.output, lambda: self.is_right(self.outputs(service, feed), feed))

    def test_a_short_run_confirms_the_times_but_not_the_errors_of_codecs(self) -> None:
        self.prepare(PLAIN)
        before = self.tideline(f"{PLAN} -o json").json()
        service = self.serve(MODEL)
        self.assertNotIn("profiled", service.output)
        # It would load the new weights, and write profiles of its own.
        service.stop()
        self.train(PLAIN, 1)
        after = self.tideline(f"{PLAN} -o json")
        self.assertIn("a short run has confirmed", after.stderr)
        self.assertNotIn("profiled", after.stderr)
        self.assertEqual(after.json()["latency_ms"], before["latency_ms"])
        self.assertIn("profiled net", self.tideline(f"{PLAN} --tolerance 0.1").stderr)
        for file in (self.folder / "site.yaml.profiles").iterdir():
            write_json(file, json.loads(file.read_text()) | {"whole_ms": 50})
        self.train(PLAIN, 2)
        self.assertIn("profiled net", self.tideline(PLAN).stderr)

    def test_a_named_profile_gives_its_times_but_not_its_errors(self) -> None:
        self.favour_codecs()
        self.prepare(PLAIN)
        self.tideline("profile net.onnx --input sample --time 20ms --out profile.json")
        profile = json.loads((self.folder / "profile.json").read_text())
        for codec in profile["codecs"]:
            codec["max_rel_error"] = [0] * len(profile["cuts"])
        write_json(self.folder / "profile.json", profile)
        for version, limits in enumerate((["tolerance"], [])):
            self.train(PLAIN, version)
            self.tideline(f"{PLAN} --split --profile profile.json --tolerance 1e-9")
            self.assertEqual(self.saved_plan()["scope"]["weight_limits"], limits)
        self.tideline("plan --cluster site.yaml --profile profile.json --split --plan-out plan.json")
        self.tideline(f"run {MODEL} --plan plan.json -n 1 --verify")

    def test_a_named_profile_is_confirmed_or_replaced_by_its_own_host(self) -> None:
        self.prepare(PLAIN)
        self.tideline("profile net.onnx --input sample --time 20ms --out profile.json")
        profile = json.loads((self.folder / "profile.json").read_text())
        plan = f"{PLAN} --profile profile.json -o json"
        latency = self.tideline(plan).json()["latency_ms"]
        slow = {"whole_ms": 50, "blocks": [block | {"time_ms": 10} for block in profile["blocks"]]}
        self.write_fleet(profiles="profile.json")
        self.train(PLAIN, 1)
        for edit, note in (({}, "a short run has confirmed"), (slow | {"host": "other"}, "no node on its host"),
                           (slow, "using a new one")):
            with self.subTest(note):
                write_json(self.folder / "profile.json", profile | edit)
                planned = self.tideline(plan)
                self.assertIn(note, planned.stderr)
                self.assertEqual(planned.json()["latency_ms"] > latency + 25, "host" in edit)
                fleet = self.new_command(FLEET, ready="1 of 1 tasks run").start()
                self.assertEqual(fleet.stop(), 0)
                self.assertIn(note, fleet.output)

    def test_the_figures_of_a_config_need_its_weights(self) -> None:
        self.prepare(PLAIN)
        measured = {"model_sha256": hashlib.sha256((self.folder / "net.onnx").read_bytes()).hexdigest(), "accuracy": 0.9}
        write_json(self.folder / "plain.yaml", measured)
        write_json(self.folder / "noisy.yaml", measured | NOISE)
        self.write_fleet(config="noisy.yaml")
        lines = (f"{PLAN} --config plain.yaml --limit accuracy=0.5", f"{PLAN} --config noisy.yaml",
                 f"run {MODEL} --config noisy.yaml --cuts noise -n 1")
        for line in lines:
            self.tideline(line)
        self.train(PLAIN, 1)
        for line in (*lines, FLEET):
            self.assertIn("is for other weights", self.tideline(line, exit_code=3).stderr)
        self.tideline(f"{PLAN} --config plain.yaml")
        write_json(self.folder / "plain.yaml", {"model_sha256": "new"})
        self.assertIn("64 hexadecimal", self.tideline(f"{PLAN} --config plain.yaml", exit_code=3).stderr)

    def test_an_exit_curve_needs_its_weights_if_it_names_them(self) -> None:
        for stored in ("exits-9ef209c", "measured-weights-1"):
            shutil.copytree(ROOT / "tests/stored" / stored, self.folder, dirs_exist_ok=True)
        self.tideline("evaluate model.onnx --config model.yaml --data images:images --exits --curve new.json")
        plan = "plan model.onnx --input images/left --cluster site.yaml --profile-time 20ms --limit accuracy=0.5 --config"
        self.tideline(f"{plan} measured.yaml")
        model = onnx.load(self.folder / "model.onnx")
        weights = max(model.graph.initializer, key=lambda tensor: len(tensor.dims))
        weights.CopyFrom(onnx.numpy_helper.from_array(-onnx.numpy_helper.to_array(weights), weights.name))
        onnx.save(model, self.folder / "model.onnx")
        self.assertIn("accuracy in measured.yaml", self.tideline(f"{plan} measured.yaml", exit_code=3).stderr)
        self.tideline(f"{plan} gated.yaml")
        for curve in ("curve.json", "new.json"):
            shutil.copy(self.folder / curve, self.folder / "exits.json")
            self.assertIn("exits.json is for other weights", self.tideline(f"{plan} gated.yaml", exit_code=3).stderr)

    def test_what_depends_on_the_weights_is_refused(self) -> None:
        self.favour_codecs()
        write_json(self.folder / "noisy.yaml", NOISE)
        for limit, question, config in (("tolerance", "--tolerance 0.1", ""), ("accuracy", "--limit accuracy=0.5", ""),
                                        ("noise", "", "--config noisy.yaml")):
            with self.subTest(limit):
                self.prepare(PLAIN)
                self.tideline(f"{PLAN} --split {question} {config}")
                run = f"run {MODEL} {config} --plan plan.json -n 1"
                self.tideline(run)
                self.train(PLAIN, 1)
                self.assertIn(f"may change the {limit}", self.tideline(run, exit_code=3).stderr)

    def test_another_graph_and_a_plan_without_a_scope_are_refused(self) -> None:
        feeds = self.prepare(PLAIN)
        self.tideline(f"{PLAN} --split")
        serve = f"serve {MODEL} --plan plan.json --listen 127.0.0.1:0"
        for old, new in (("Relu(c)", "Tanh(c)"), ("Conv(d", "Conv<strides=[2,2]>(d")):
            self.train(dataclasses.replace(PLAIN, source=str(PLAIN.source).replace(old, new)), 0)
            self.assertIn("graph differs", self.tideline(serve, exit_code=3).stderr)
        write_json(self.folder / "plan.json", {key: value for key, value in self.saved_plan().items() if key != "scope"})
        self.train(PLAIN, 1)
        self.assertIn("needs the same weights", self.tideline(serve, exit_code=3).stderr)
        self.train(PLAIN, 0)
        self.assert_serves(self.serve(f"{MODEL} --plan plan.json"), feeds)

    def test_the_stored_plan_and_profiles_apply(self) -> None:
        shutil.copytree(ROOT / "tests/stored/retrained-1", self.folder, dirs_exist_ok=True)
        planned = self.tideline("plan net.onnx --input x.npy --cluster offline.yaml")
        self.assertEqual(planned.stderr.count("using its last profile\n"), 2, planned.stderr)
        self.train(PLAIN, 5)
        self.assert_serves(self.serve("net.onnx --cluster site.yaml --plan plan.json"), PLAIN.feeds(SEED))

    def test_subnormal_weights_get_a_warning(self) -> None:
        self.prepare(PLAIN)
        self.assertNotIn("subnormal", self.tideline("inspect net.onnx --input sample").stderr)
        model = PLAIN.model(SEED)
        weights = onnx.numpy_helper.to_array(model.graph.initializer[1]).copy()
        weights[-2:] = 1e-40
        model.graph.initializer[1].raw_data = weights.tobytes()
        onnx.save(model, self.folder / "net.onnx")
        for line in ("inspect net.onnx --input sample", PLAN, f"run {MODEL} -n 1 --verify"):
            self.assertEqual(self.tideline(line).stderr.count("25 % of the weights of layer 'Conv_c'"), 1, line)


class Routes(TwoNodes):
    def test_split_takes_the_row_of_plan_and_runs_forwards(self) -> None:
        self.prepare(PLAIN)
        # The input is smaller than any cut, and the output is larger.
        plan = "plan net.onnx --input sample --bandwidth 1Mbit/s --profile-time 20ms"
        command = self.tideline(f"{plan} --split --plan-out plan.json")
        self.assertEqual([segment["node"] for segment in self.saved_plan()["segments"]], ["gateway", "server"])
        rows = [[line.lstrip("*> ").split()[:9] for line in text.splitlines() if "split after" in line and " ms" in line]
                for text in (self.tideline(plan).stdout, command.stdout)]
        self.assertIn(rows[0][0], rows[1])

    def test_names_find_their_cut_width(self) -> None:
        self.prepare(PYRAMID)
        for blocks, first, last in (("0:Conv_a", "x", "a"), ("x:b", "x", "b"), ("e:y", "e", "y")):
            self.tideline(f"inspect net.onnx --input sample --extract {blocks} --out part.onnx")
            graph = onnx.load(self.folder / "part.onnx").graph
            self.assertEqual([value.name for value in graph.input], [first])
            self.assertIn(last, [value.name for value in graph.output])
        self.prepare(dataclasses.replace(PLAIN, source="(float[n,3,h,k] x) => (float[n,3,h,k] y) { a = Relu(x)  y = Add(a, x) }"))
        self.assertIn("--cut-width", self.tideline(f"{PLAN} --split --cut-width 1", exit_code=4).stderr)

    def test_a_quantised_layer_names_the_cut_behind_its_quantiser(self) -> None:
        feeds = self.prepare(dataclasses.replace(PLAIN, source="""(float[n,3,h,k] x) => (float[n,3,h,k] y)
            <float scale = {0.01}, uint8 zero = {0}> {
            p = QuantizeLinear(x, scale, zero)  a = DequantizeLinear(p, scale, zero)  b = Add(a, a)
            q = QuantizeLinear(b, scale, zero)  c = DequantizeLinear(q, scale, zero)  size = Shape(a)  y = Reshape(c, size) }"""))
        for name in ("Add_b", "b", "q", "c"):
            self.assertIn("after QuantizeLinear_q", self.tideline(f"{PLAN} --cuts {name}").stdout)
        self.assert_serves(self.serve(f"{MODEL} --plan plan.json"), feeds)

    def test_a_service_starts_without_a_server_that_refuses_and_returns_to_it(self) -> None:
        feeds = self.prepare(PLAIN)
        self.tideline(PLAN)
        self.server.stop()
        self.server.start("--store-bytes", "1kB")
        services = [self.serve(f"{MODEL} --switch-interval 500ms {route}") for route in ("--cuts b", "")]
        for service in services:
            self.assert_serves(service, feeds, "everything on gateway")
            self.assertRegex(service.output, "failing over to .*server.*store")
        self.server.stop()
        self.server.start()
        self.wait_for("no return to the server", lambda: all("switching to" in service.output for service in services))


class Overload(Case):
    """Two equal nodes, and a model whose four layers take 2, 2, 1 and 1 ms by its profile."""

    def setUp(self) -> None:
        self.enterContext(frozen_costs())
        self.use_folder()
        layers = [onnx.helper.make_node("Sin", [f"x{n}"], [f"x{n + 1}"], f"layer{n}") for n in range(4)]
        ends = ([onnx.helper.make_tensor_value_info(f"x{n}", onnx.TensorProto.FLOAT, [1])] for n in (0, 4))
        onnx.save(onnx.helper.make_model(onnx.helper.make_graph(layers, "net", *ends), ir_version=8,
                                         opset_imports=[onnx.helper.make_opsetid("", 17)]), self.folder / "net.onnx")
        self.tideline("profile net.onnx --time 20ms --threads 1 --codecs none --out profile.json")
        profile = json.loads((self.folder / "profile.json").read_text())
        for block, ms in zip(profile["blocks"], (2, 2, 1, 1), strict=True):
            block.update(time_ms=ms, spread_ms=0)
        for cut in profile["cuts"]:
            cut.update(start_ms=0, end_ms=0)
        profile.update(whole_ms=6, whole_wall_ms=6, whole_spread_ms=0, segment_overhead_ms=0)
        write_json(self.folder / "profile.json", {key: profile[key] for key in profile if key not in ("speeds", "short")})
        emulation = "--workers 1 --slowdown 1 --slowdown-profile profile.json --emulation-input".split()
        self.nodes = [self.new_node(name, *emulation).start(has_input=True) for name in ("gateway", "server")]
        write_json(self.folder / "site.yaml", {
            "nodes": [{"name": node.name, "tier": tier, "address": node.address, "workers": 1}
                      for node, tier in zip(self.nodes, ("edge", "cloud"), strict=True)],
            "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "0.01ms"}]})

    def serve(self, options: str) -> Server:
        service = Server(self.folder, *f"net.onnx --cluster site.yaml --profile profile.json {options}".split())
        self.addCleanup(service.close)
        return service

    def test_the_deadline_bounds_the_queue(self) -> None:
        service = self.serve("--deadline 100ms --timeout 1h --workers 1")
        for node in self.nodes:
            node.send_line("load 100")
        request = "/v2/models/net/infer", {"inputs": [{"name": "x0", "shape": [1], "datatype": "FP32", "data": [0]}]}

        def refusal() -> bytes:
            replies = [receive(connection) for connection in [service.send(*request), service.send(*request)]]
            return b"".join(reply.body for reply in replies if reply.status == 503)

        self.assertIn(b"would not finish in time", wait_for("no request is refused", refusal))

    def test_the_deadline_is_the_default_timeout(self) -> None:
        service = self.serve("--deadline 100ms")
        for node in self.nodes:
            node.send_line("load 100")
        self.wait_for("no request times out", lambda: infer(service, {"x0": np.zeros(1, np.float32)}).status in (503, 504))

    def test_a_rate_is_no_reason_to_alternate_between_nodes(self) -> None:
        service = self.serve("--rate 1000 --switch-interval 100ms")
        self.assertEqual(infer(service, {"x0": np.zeros(1, np.float32)}).status, 200)
        routes = re.findall(r'route="([^"]*)"', service.ask("/metrics").body.decode())
        self.assertEqual([route.count("|") for route in routes], [1], routes)


if __name__ == "__main__":
    unittest.main()
