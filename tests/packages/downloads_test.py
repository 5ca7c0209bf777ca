"""What a release adds to `make package`: a wheel that carries its libraries, and the sources of all that is bundled."""
import hashlib
import platform
import re
import sys
import tarfile
import unittest

from harness import ROOT, THIRD_PARTY, run
from support import DETECTOR, PACKAGES, BundleTest, PackageTest, built, write_cluster

PREFIX = "lib/python3.14/site-packages/tideline"
SOURCES = "tideline-third-party-sources_*.tar"
SPLIT = """
import numpy, tideline
feed = {"x": numpy.random.default_rng(0).random((1, 3, 48, 192), numpy.float32)}
with tideline.InferenceSession("cls.onnx", cluster="site.yaml", shapes={"x": [1, 3, 48, 192]}, cuts=[20]) as session:
    print(*(stage.node for stage in session.placement))
    numpy.testing.assert_allclose(session.run(None, feed), tideline.InferenceSession("cls.onnx").run(None, feed), rtol=1e-5)
"""


class WheelOnDebian13(BundleTest):
    """It has other versions of most libraries than the system that builds a release."""
    system = ("trixie",)

    def install(self):
        run(sys.executable, "-m", "venv", self.folder / "host")
        run(self.folder / "host/bin/pip", "download", "--only-binary=:all:", "--dest", self.folder,
            built("*.whl"), "numpy==2.6.0", "nanobind-backend==1.0.0", umask=0o022)
        run("cp", "-r", THIRD_PARTY / "portable/python", self.folder, umask=0o022)
        self.shell("python/bin/python3 -m venv .; pip install --no-index --no-compile --find-links . ./tideline-*.whl")

    def check_split(self):
        run("install", "--mode=644", DETECTOR.with_name("ch_ppocr_mobile_v2.0_cls_infer.onnx"), self.folder / "cls.onnx")
        write_cluster(self.folder / "site.yaml", gateway="127.0.0.1:7411", server="127.0.0.1:7412")
        said = self.shell(f"""tideline node --name gateway --listen 127.0.0.1:7411 --store gateway >&2 &
                              tideline node --name server --listen 127.0.0.1:7412 --store server >&2 &
                              until tideline status site.yaml >&2; do sleep 1; done
                              python -c '{SPLIT}'""")
        self.assertEqual(said, "gateway server\n")

    def check_that_python_keeps_its_libraries(self):
        versions = {self.shell(f"python -c 'import {modules}; print(ssl.OPENSSL_VERSION, sqlite3.sqlite_version)'")
                    for modules in ("ssl, sqlite3", "tideline, ssl, sqlite3", "ssl, sqlite3, tideline")}
        self.assertEqual(len(versions), 1, versions)

    def test_a_user_installs_it_splits_a_model_and_watches_a_video(self):
        if platform.freedesktop_os_release()["VERSION_CODENAME"] == "bookworm":
            self.assertIn("-cp314-abi3-manylinux_2_35_", built("*.whl").name)
        self.install()
        self.assertIn(" GPL-2.0-or-later", self.shell(f"grep ^License-Expression: {PREFIX}-*.dist-info/METADATA"))
        self.check_libraries(PREFIX, "lib")
        self.check_split()
        self.check_that_python_keeps_its_libraries()
        run("install", "--mode=644", DETECTOR, self.folder / "text.onnx")
        run("install", "--mode=644", *(ROOT / "examples/demo").glob("detector.*"), self.folder)
        self.check_video()


@unittest.skipUnless(any(PACKAGES.glob(SOURCES)), "needs `make sources`")
class Sources(PackageTest):
    def test_each_bundled_library_has_its_complete_source_in_its_version(self):
        with tarfile.open(built(SOURCES)) as archive:
            files = {entry.name.partition("/")[2]: archive.extractfile(entry) for entry in archive}
            sources = set()
            for description in (file.read().decode() for name, file in files.items() if name.endswith(".dsc")):
                sources.add(tuple(re.search(rf"^{key}: (.*)$", description, re.M)[1] for key in ("Source", "Version")))
                for digest, name in re.findall(r"^ ([0-9a-f]{64}) \d+ (\S+)$", description, re.M):
                    files[name].seek(0)
                    self.assertEqual(hashlib.file_digest(files[name], "sha256").hexdigest(), digest, name)
        # Only the image has the last two.
        self.assertLess({"ffmpeg", "x264", "x265", "xvidcore", "glibc", "coreutils"}, {name for name, _ in sources})
        for download in PACKAGES.glob("tideline_*.tar.gz"):
            index = run("tar", "-xOf", download, "--wildcards", "*/third-party/INDEX").stdout
            bundled = set(re.findall(r"^lib.* source package (\S+) (\S+)\)$", index, re.M))
            self.assertIn("ffmpeg", dict(bundled))
            self.assertEqual(bundled - sources, set())


if __name__ == "__main__":
    unittest.main()
