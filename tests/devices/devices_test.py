"""--device and `tideline devices` on a host without the accelerators' libraries: clear errors, and never the CPU instead."""
import unittest

from device_fixture import MODEL, DeviceTest


class WithoutLibraries(DeviceTest):
    def setUp(self):
        super().setUp()
        self.environment.update(TIDELINE_DEVICES=str(self.folder / "devices"), CUDA_VISIBLE_DEVICES="")

    def test_the_list_has_a_reason_and_a_fix_for_each_unusable_device(self):
        devices = self.devices()
        self.assertEqual({name: entry["usable"] for name, entry in devices.items()},
                         {"cpu": True, "openvino:CPU": False, "webgpu": False, "cuda:0": False})
        self.assertIn("ONNX Runtime", devices["cpu"]["engine"])
        self.assertRegex(devices["openvino:CPU"]["fix"], "tools/setup openvino.* copy build/third_party/devices/openvino into /")
        self.assertIn("tools/setup webgpu", devices["webgpu"]["fix"])
        self.assertIn("NVIDIA", devices["cuda:0"]["reason"])
        text = self.tideline("devices").stdout
        for entry in devices.values():
            for key in ("engine",) if entry["usable"] else ("reason", "fix"):
                self.assertIn(entry[key], text)

    def test_a_damaged_library_is_named(self):
        library = self.folder / "devices/webgpu/libonnxruntime_providers_webgpu.so"
        library.parent.mkdir(parents=True)
        library.write_bytes(b"damaged")
        self.assertIn(f"cannot load {library}", self.devices()["webgpu"]["reason"])

    def test_the_cuda_provider_of_another_release_is_refused(self):
        versions = self.folder / "devices/cuda/versions.txt"
        versions.parent.mkdir(parents=True)
        for version, reason in ("1.23.0", "are not for ONNX Runtime"), (self.devices()["cpu"]["engine"].split()[-1], "NVIDIA"):
            versions.write_text(f"onnxruntime-gpu=={version} --hash=sha256:0\n")
            self.assertIn(reason, self.devices()["cuda:0"]["reason"])

    def test_no_command_falls_back_to_the_cpu(self):
        for device in ("openvino:GPU", "webgpu", "cuda:1"):
            self.describe({"device": device})
            for words in (("node", "--listen", "127.0.0.1:0", "--device", device), ("profile", *MODEL, "--device", device),
                          ("plan", "--cluster", "site.yaml", *MODEL, "--measure-here"),
                          ("run", *MODEL, "--device", device),
                          ("local", "run", "site.yaml", *MODEL, "--links", "none")):
                with self.subTest(words=words):
                    self.assertRegex(self.tideline(*words, exit_code=3).stderr, f"cannot use device {device}: .*; ")
            failed = self.tideline("local", "up", "site.yaml", "--links", "none", exit_code=5)
            self.assertIn(f"cannot use device {device}", failed.stderr)

    def test_unknown_names_and_combinations_are_refused(self):
        self.assertIn("expected cpu, openvino", self.tideline("node", "--device", "openvino:AUTO", exit_code=2).stderr)
        self.describe({"device": "gpu"})
        self.assertIn("expected cpu, openvino", self.tideline("config", "validate", "site.yaml", exit_code=3).stderr)
        for option in ("--cluster", "--predict"):
            self.assertIn("--device", self.tideline("profile", *MODEL, "--device", "cpu", option, "file", exit_code=2).stderr)

    def test_a_node_or_a_profile_of_another_device_gets_a_note(self):
        self.describe({"address": self.start("--device", "cpu"), "device": "cuda"})
        self.assertIn("runs with --device cpu, but the cluster file says device: cuda:0",
                      self.json("status", "site.yaml")["nodes"][0]["notes"][0])
        self.tideline("profile", *MODEL, "--time", "100ms", "--out", "cpu.json")
        self.assertIn("cpu.json was measured on cpu, but n0 has cuda:0",
                      self.tideline("plan", "--cluster", "site.yaml", "--profile", "cpu.json").stderr)


if __name__ == "__main__":
    unittest.main()
