"""ONNX Runtime's real CUDA provider on stubs of NVIDIA's libraries, after `tools/setup cuda-provider`.

This runs the provider's host code and its calls into the engine. It says nothing about a GPU's results or speed.
"""
import re
import unittest
from pathlib import Path

import onnx
import onnx.parser
from device_fixture import DeviceTest
from harness import BINARY, THIRD_PARTY

PROVIDER = THIRD_PARTY / "cuda-provider/libonnxruntime_providers_cuda.so"
LIBRARIES = ("libcuda.so.1", "libcudart.so.13", "libnvJitLink.so.13", "libnvrtc.so.13", "libcublasLt.so.13", "libcublas.so.13",
             "libcurand.so.10", "libcufft.so.12", "libcudnn.so.9")
# These are found with dlsym.
LOOKED_UP = {"cuInit", "cudnnDestroy", "cudnnSetStream"}
# Operators that call into the engine: the output's shape, constants, and the node. The input is float[2,4] x.
OPERATORS = (
    ("2,2", "<int64[2] starts = {0, 1}, int64[2] ends = {2, 3}>", "Slice(x, starts, ends)"),
    ("4,8", "<int64[2] repeats = {2, 2}>", "Tile(x, repeats)"),
    ("1,4", "<int64[1,4] indices = {0, 1, 1, 0}>", "GatherElements(x, indices)"),
    ("2,2", "", 'Einsum<equation = "ij,kj->ik">(x, x)'),
)


class OnStubs(DeviceTest):
    @classmethod
    def setUpClass(cls):
        cls.stubs = cls.use_folder() / "cuda"
        cls.stubs.mkdir()
        for file in PROVIDER, PROVIDER.with_name("versions.txt"):
            (cls.stubs / file.name).symlink_to(file)
        imports = re.findall(r" U (_*cu\w+)", cls.call("nm", "--dynamic", "--undefined-only", PROVIDER).stdout)
        (cls.folder / "others.c").write_text("".join(f"__attribute__((weak)) long {name}(void) {{ return 0; }}\n"
                                                     for name in {*imports, *LOOKED_UP}))
        cls.call("cc", "-c", "-fPIC", Path(__file__).resolve().with_name("cuda_stubs.c"), "others.c")
        # Each has all functions. A symbol's version is its library's name, as in NVIDIA's.
        for name in LIBRARIES:
            cls.call("cc", "-shared", "cuda_stubs.o", "others.o", f"-Wl,-soname,{name},--default-symver", "-o", cls.stubs / name)

        # The engine looks for GPUs on the PCI bus.
        card = cls.folder / "pci/0000:01:00.0"
        card.mkdir(parents=True)
        for name, value in ("vendor", "0x10de"), ("device", "0x2204"), ("class", "0x030000"):
            (card / name).write_text(value + "\n")
        cls.program = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" /sys/bus/pci/devices && exec "$@"',
                       card.parent, BINARY]

    def setUp(self):
        super().setUp()
        self.environment.update(TIDELINE_DEVICES=str(self.stubs.parent), LD_LIBRARY_PATH=str(self.stubs))

    def test_the_trial_model_passes(self):
        device = self.devices()["cuda:0"]
        self.assertTrue(device["usable"], device)
        self.assertIn("stub GPU", device["engine"])

    def test_a_gpu_without_kernels_is_refused(self):
        self.environment["TIDELINE_TEST_UNSUPPORTED_GPU"] = "1"
        self.assertIn("compute capability", self.devices()["cuda:0"]["fix"])

    def test_a_node_runs_operators_that_call_into_the_engine(self):
        self.describe({"address": self.start("--device", "cuda"), "device": "cuda"})
        for shape, constants, node in OPERATORS:
            with self.subTest(node):
                onnx.save(onnx.parser.parse_model(f'<ir_version: 8, opset_import: ["": 13]> one (float[2,4] x) => '
                                                  f"(float[{shape}] y) {constants} {{ y = {node} }}"), str(self.folder / "one.onnx"))
                self.assertEqual(self.json("run one.onnx --cluster site.yaml --profile-time 0.1 -n 2")["requests"], 2)
        self.assertNotIn("run on the CPU", "\n".join(self.lines))


if __name__ == "__main__":
    unittest.main()
