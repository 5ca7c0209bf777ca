"""The node of the arm64 package runs a part of a model beside a native node, over TLS.

Method: the package and only its declared dependencies are unpacked, and run under qemu-user.
"""
import json
import math
import shutil
import unittest

from harness import BINARY, ROOT, run
from support import DETECTOR, DETECTOR_CONFIG, PHOTO, PackageTest, built, write_cluster


class Arm64(PackageTest):
    def test_a_split_between_architectures(self):
        work = ROOT / "build/arm64-runtime"
        run(ROOT / "packaging/unpack", "arm64", work, built("tideline_*_arm64.deb"), "base-files")
        root = work / "root"
        shutil.copy(ROOT / "packaging/arm64/cpuinfo", root / "proc")
        emulator = ["qemu-aarch64", "-cpu", "cortex-a72", "-L", root]
        self.assertIn("tideline-camera", run(*emulator, root / "usr/bin/tideline-camera", "--version").stdout)

        run(BINARY, "trust", "init", "ca", cwd=self.folder)
        for name, role in (("board", "node"), ("server", "node"), ("laptop", "caller")):
            run(BINARY, "trust", "issue", "ca", name, "--role", role, "--out", name, cwd=self.folder)
        nodes = {"board": self.start_node([*emulator, root / "usr/bin/tideline"], "board", "--trust", "board").address,
                 "server": self.start_node([BINARY], "server", "--trust", "server").address}

        def boxes(cluster, *options):
            run(BINARY, "run", DETECTOR, "--config", DETECTOR_CONFIG, "--input", PHOTO, "--trust", "laptop", "-n", "1",
                "--cluster", write_cluster(self.folder / "cluster.yaml", **cluster), "--timeout", "300s", "--save-output", "out",
                *options, cwd=self.folder)
            found = json.loads((self.folder / "out/answer.json").read_text())
            shutil.rmtree(self.folder / "out")
            return found.get("answer", found)["boxes"]

        expected = boxes({"server": nodes["server"]}, "--profile-time", "0.1")
        self.assertGreaterEqual(len(expected), 5)
        # Rounding differs between the architectures, so results are close and not identical.
        for order in (("board", "server"), ("server", "board")):
            found = boxes({name: nodes[name] for name in order}, "--cuts", "5")
            self.assertEqual(len(found), len(expected))
            for box, wanted in zip(found, expected):
                self.assertAlmostEqual(box["score"], wanted["score"], delta=1e-3)
                for corner, wanted_corner in zip(box["corners"], wanted["corners"], strict=True):
                    self.assertLessEqual(math.dist(corner, wanted_corner), 1)


if __name__ == "__main__":
    unittest.main()
