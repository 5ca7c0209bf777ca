"""A trained model on OpenVINO and WebGPU, through the command line. Start it with ./run, which provides the libraries."""
import json
import os
import re
import unittest

import numpy
import onnx
from device_fixture import MODEL, DeviceTest
from harness import ROOT, frozen_costs

RUN = ("--verify", "-n", "2", "--warmup", "1", "--timeout", "600s", "--profile-time", "0.1")


class Accelerators(DeviceTest):
    def profiled_engines(self):
        return sorted(json.loads(file.read_text())["engine"] for file in self.folder.glob("site.yaml.profiles/*.json"))

    def test_the_list_names_the_hardware(self):
        devices = self.devices()
        self.assertRegex(devices["openvino:CPU"]["engine"], r"^OpenVINO \S+ on openvino:CPU \(.+\)$")
        self.assertRegex(devices["webgpu"]["engine"], r"^ONNX Runtime \S+ on webgpu \(llvmpipe.+\)$")

    def test_missing_hardware_and_software_drivers_are_refused(self):
        self.assertIn("finds no GPU.99", self.tideline("node", "--device", "openvino:GPU.99", exit_code=3).stderr)
        del self.environment["ORT_WEBGPU_EP_ALLOW_SOFTWARE_ADAPTER"]
        self.assertIn("computes on the CPU", self.tideline("node", "--device", "webgpu", exit_code=3).stderr)
        self.environment["VK_ICD_FILENAMES"] = str(self.folder / "none.json")
        self.assertIn("no Vulkan driver", self.tideline("node", "--device", "webgpu", exit_code=3).stderr)

    def test_a_split_over_three_engines_is_verified_with_a_stated_tolerance(self):
        self.describe({"device": "openvino"}, {"device": "webgpu"}, {})
        run = self.json("local", "run", "site.yaml", *MODEL, "--links", "none", "--cuts", "20,30", *RUN)
        self.assertEqual((run["verified"], run["tolerance"]), (True, 1e-3))
        self.assertEqual([engine.split(":")[0] for engine in run["other_engines"]], ["n0", "n1"])

    def test_the_example_divides_one_model_over_two_processors(self):
        (self.folder / "examples/clusters").mkdir(parents=True)
        page = (ROOT / "docs/guides/clusters.md").read_text()
        cluster, options = re.search(r"^tideline local run (\S+) model.onnx (.*) --verify$", page, re.M).groups()
        (self.folder / cluster).write_text((ROOT / cluster).read_text())
        run = self.json("local", "run", cluster, *MODEL, *options.split(), *RUN)
        self.assertTrue(run["verified"])
        self.assertEqual([engine.split(":")[0] for engine in run["other_engines"]], ["accelerator"])
        self.tideline("plan", "--cluster", cluster, *MODEL, "--objective", "period", "--measure-here", "--profile-time", "0.1",
                      "--plan-out", "plan.json")
        planned = self.json("local", "run", cluster, *MODEL, "--links", "none", "--plan", "plan.json", "--in-flight", "2", *RUN)
        self.assertTrue(planned["verified"])

    def test_an_accelerator_that_computes_nothing_does_not_widen_the_tolerance(self):
        self.describe({"address": self.start()}, {"address": self.start("--device", "webgpu", name="n1")})
        run = self.json("run", "--cluster", "site.yaml", *MODEL, "--cuts", "63", *RUN)
        self.assertEqual([stage["node"] for stage in run["stages"]], ["n0"])
        self.assertEqual((run["verified"], run["tolerance"], run["other_engines"]), (True, 1e-4, []))

    def test_plans_follow_the_profile_of_each_device(self):
        # Lavapipe is many times slower than the CPU, so the model leaves the source only if that is its device.
        for first, second, chosen in (("webgpu", "openvino", "n1"), ("openvino", "webgpu", "n0")):
            self.describe({"device": first}, {"device": second})
            self.tideline("plan", "--cluster", "site.yaml", *MODEL, "--measure-here", "--profile-time", "0.1", "--plan-out", "plan.json")
            segments = json.loads((self.folder / "plan.json").read_text())["segments"]
            self.assertEqual(max(segments, key=lambda one: one["last_block"] - one["first_block"])["node"], chosen)

    def test_a_node_restarted_with_another_device_is_profiled_again(self):
        for device, engine in (("cpu", "ONNX Runtime"), ("openvino", "OpenVINO")):
            self.describe({"address": self.start("--device", device)})
            self.tideline("plan", "--cluster", "site.yaml", *MODEL, "--profile-time", "2")
            self.assertEqual([text[:len(engine)] for text in self.profiled_engines()], [engine])

    def test_an_accelerator_has_one_worker_unless_told_otherwise(self):
        self.describe({"address": self.start("--device", "openvino")},
                      {"address": self.start("--device", "openvino", "--workers", "3", name="n1")})
        self.assertEqual([node["workers"] for node in self.json("status", "site.yaml")["nodes"]], [1, 3])
        self.assertTrue(self.json("run", "--cluster", "site.yaml", *MODEL, "--cuts", "10", "--verify", "--in-flight", "6", "-n", "60",
                                  "--profile-time", "0.1")["verified"])

    def test_a_device_needs_no_cluster_and_takes_all_cores(self):
        found, wanted = (self.json("run", *MODEL, "--verify", "--device", device) for device in ("openvino", "cpu"))
        self.assertTrue(found["verified"])
        self.assertGreater(found["max_rel_diff"], wanted["max_rel_diff"])
        profile = self.json("profile", *MODEL, "--device", "openvino", "--time", "0.1s")
        self.assertEqual(profile["threads"], os.process_cpu_count())

    def test_a_budget_takes_bfloat16_where_int8_cannot_keep_it(self):
        """One input is so large that int8 has no steps left for the others. Costs are frozen, so any processor will do."""
        self.enterContext(frozen_costs())
        self.environment = os.environ | {"TIDELINE_BUDGET_SETTINGS": "frozen_quick_time=0.3",
                                         "XDG_CACHE_HOME": str(self.folder / "cache")}
        random = numpy.random.default_rng(1)
        scales = numpy.float32([1e4] + [1] * 255)
        weights = numpy.float32(random.normal(size=(256, 10))) / scales[:, None]
        model = onnx.parser.parse_model('<ir_version: 8, opset_import: ["": 17]> net (float[1,256] x) => (float[1,10] logits) '
                                        "{positive = Relu(x) logits = MatMul(positive, weights)}")
        model.graph.initializer.append(onnx.numpy_helper.from_array(weights, "weights"))
        onnx.save(model, self.folder / "net.onnx")
        samples = numpy.float32(random.normal(size=(400, 256))) * scales
        (self.folder / "samples").mkdir()
        for number, sample in enumerate(samples):
            numpy.save(self.folder / f"samples/{number:03}.npy", sample[None])

        self.tideline("run", "net.onnx", "--input", "samples", "--device", "openvino", "--max-loss", "3%", "--events", "events.jsonl")
        events = [json.loads(line) for line in (self.folder / "events.jsonl").read_text().splitlines()]
        self.assertGreater([event.get("variant") for event in events].count("bfloat16"), len(samples) / 2)
        found = numpy.argmax([event["answer"]["outputs"][0]["values"] for event in events], axis=1)
        self.assertGreaterEqual(numpy.mean(found == (samples.clip(0) @ weights).argmax(axis=1)), 0.97)


if __name__ == "__main__":
    unittest.main()
