"""The relocatable archive works for an ordinary user, from a path with spaces and through a link.

Method: the classes for Debian enter a read-only root from debootstrap with bubblewrap, without a network, and need root.
ThisSystem runs on the host, and needs only Python and ffmpeg there. The model and the picture come from the archive's demo.
"""
import platform
import re
import unittest

from harness import ROOT, run
from support import PACKAGES, BundleTest, PackageTest, built, native_architecture

PREFIX = f"my programs/tideline-{(ROOT / 'VERSION').read_text().strip()}"
# The newest symbol versions of Ubuntu 22.04, which has glibc 2.35 and the runtime of GCC 12.
UBUNTU_22_04 = {"GLIBC": (2, 35), "GLIBCXX": (3, 4, 30), "CXXABI": (1, 3, 13), "GCC": (12, 0, 0)}


class Archive:
    def unpack(self):
        run("install", "--mode=644", built(f"tideline_*_{native_architecture()}.tar.gz"), self.folder / "archive.tar.gz")
        self.shell(f"""mkdir 'my programs' bin
                       tar -xf archive.tar.gz -C 'my programs'
                       ln -s '../{PREFIX}/bin/tideline' bin/
                       cp '{PREFIX}/share/tideline/demo/models/ch_PP-OCRv4_det_infer.onnx' text.onnx
                       cp '{PREFIX}'/share/tideline/demo/detector.* .""")

    def check_model(self):
        self.shell("tideline init text.onnx --input detector.jpg")
        self.assertTrue((self.folder / "text.yaml").exists())
        said = self.shell(f"""tideline local run '{PREFIX}/share/doc/tideline/examples/clusters/demo.yaml' text.onnx \\
                                --config detector.yaml --input detector.jpg --cuts 3,5 -n 2 --verify""")
        self.assertIn("identical", said)

    def test_a_user_unpacks_it_splits_a_model_and_watches_a_video(self):
        self.unpack()
        self.check_libraries(PREFIX, "lib/tideline")
        self.assertIn(f"{PREFIX}/share/doc/tideline", self.shell("tideline plan --help"))
        self.check_model()
        self.check_video()
        self.assertIn("training is not installed", self.shell("touch job.yaml; ! tideline train job.yaml 2>&1"))


class Debian12(Archive, BundleTest):
    system = ("bookworm",)


class Debian13(Archive, BundleTest):
    system = ("trixie",)


class ThisSystem(Archive, BundleTest):
    pass


@unittest.skipUnless(platform.freedesktop_os_release().get("VERSION_CODENAME") == "bookworm", "releases are built on Debian 12")
class SymbolVersions(PackageTest):
    def test_every_architecture_fits_ubuntu_22_04(self):
        built(f"tideline_*_{native_architecture()}.tar.gz")
        for archive in PACKAGES.glob("tideline_*.tar.gz"):
            run("tar", "-xf", archive, "--one-top-level", cwd=self.folder)
        needs = [(str(binary.relative_to(self.folder)), family, version)
                 for pattern in ("*/*/bin/*", "*/*/lib/tideline/*") for binary in self.folder.glob(pattern)
                 for family, version in re.findall(r"Name: ([A-Z]+)_(\S+) +Flags", run("readelf", "-VW", binary).stdout)
                 if family in UBUNTU_22_04]
        self.assertEqual({family for _, family, _ in needs}, set(UBUNTU_22_04))
        # A version without a number, such as GLIBC_ABI_DT_RELR, counts as too new.
        self.assertEqual([(binary, family, version) for binary, family, version in needs
                          if not version[0].isdigit() or tuple(map(int, version.split("."))) > UBUNTU_22_04[family]], [])


if __name__ == "__main__":
    unittest.main()
