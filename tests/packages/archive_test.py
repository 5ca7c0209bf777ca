"""The relocatable archive works for an ordinary user, from a path with spaces and through a link.

Method: the classes for Debian enter a read-only root from debootstrap with bubblewrap, without a network, and need root.
ThisSystem runs on the host, and needs only Python and ffmpeg there. The model and the picture come from the archive's demo.
"""
import json
import os
import re
import unittest

from harness import ROOT, run
from support import PATH, PackageTest, bare_debian, built, native_architecture

NOBODY = 65534
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
PREFIX = f"my programs/tideline-{(ROOT / 'VERSION').read_text().strip()}"
SYSTEM_LIBRARIES = r"lib(c|m|mvec|dl|rt|pthread|resolv|stdc\+\+|gcc_s)\.so"


class Archive:
    """A subclass has `enter()`, the words that start a command in its system, where `self.folder` is the current folder."""

    def shell(self, script):
        user = AS_NOBODY if os.geteuid() == 0 else []
        return run(*self.enter(), *user, "env", "-i", f"PATH={PATH}", "sh", "-ec",
                   f'export HOME="$PWD" PATH="$PWD/bin:$PATH"\n{script}', cwd=self.folder).stdout

    def unpack(self):
        if os.geteuid() == 0:
            os.chown(self.folder, NOBODY, NOBODY)
        run("install", "--mode=644", built(f"tideline_*_{native_architecture()}.tar.gz"), self.folder / "archive.tar.gz")
        self.shell(f"""mkdir 'my programs' bin
                       tar -xf archive.tar.gz -C 'my programs'
                       ln -s '../{PREFIX}/bin/tideline' bin/
                       cp '{PREFIX}/share/tideline/demo/models/ch_PP-OCRv4_det_infer.onnx' text.onnx
                       cp '{PREFIX}'/share/tideline/demo/detector.* .""")

    def check_libraries(self):
        """Each comes from the archive, with a licence, even where the system has one of the same name."""
        bundled = [path.name for path in (self.folder / PREFIX / "lib/tideline").iterdir()]
        # tideline-camera loads this one only for a USB camera.
        (devices,) = (name for name in bundled if name.startswith("libavdevice."))
        listing = self.shell(f"""LD_TRACE_LOADED_OBJECTS=1 tideline
                                 LD_TRACE_LOADED_OBJECTS=1 LD_PRELOAD={devices} "{PREFIX}"/bin/tideline-camera""")
        libraries = dict(re.findall(r"^\t(lib\S+) => (.*)$", listing, re.M))
        self.assertCountEqual([name for name, place in libraries.items() if PREFIX in place], bundled)
        self.assertEqual([name for name in libraries if not re.match(SYSTEM_LIBRARIES, name) and name not in bundled], [])
        self.assertEqual([name for name in bundled if re.match(SYSTEM_LIBRARIES, name)], [])
        licences = self.folder / PREFIX / "share/doc/tideline/third-party"
        index = dict(re.findall(r"^(\S+): (\S+)/", (licences / "INDEX").read_text(), re.M))
        for name in bundled:
            self.assertTrue(any((licences / index[name]).iterdir()), name)

    def check_model(self):
        self.shell("tideline init text.onnx --input detector.jpg")
        self.assertTrue((self.folder / "text.yaml").exists())
        said = self.shell(f"""tideline local run '{PREFIX}/share/doc/tideline/examples/clusters/demo.yaml' text.onnx \\
                                --config detector.yaml --input detector.jpg --cuts 3,5 -n 2 --verify""")
        self.assertIn("identical", said)

    def check_video(self):
        run("ffmpeg", "-nostdin", "-loglevel", "error", "-loop", "1", "-framerate", "1", "-i", "detector.jpg", "-t", "3",
            "-pix_fmt", "yuv420p", "-codec:v", "libx264", "clip.mp4", cwd=self.folder, umask=0o022)
        said = self.shell("""tideline watch text.onnx clip.mp4 --config detector.yaml --site home --drop none --dashboard off \\
                               --profile-time 1s --events -""")
        events = [json.loads(line) for line in said.splitlines()]
        self.assertEqual([bool(event["answer"]["boxes"]) for event in events], [True] * 3)
        self.assertIn("Checked 1 model(s), 1 source(s)", self.shell("tideline doctor home"))

    def test_a_user_unpacks_it_splits_a_model_and_watches_a_video(self):
        self.unpack()
        self.check_libraries()
        self.assertIn(f"{PREFIX}/share/doc/tideline", self.shell("tideline plan --help"))
        self.check_model()
        self.check_video()
        self.assertIn("training is not installed", self.shell("touch job.yaml; ! tideline train job.yaml 2>&1"))


class BareDebian(Archive):
    def enter(self):
        return ["bwrap", "--ro-bind", bare_debian(self.suite) / "root", "/", "--dev", "/dev", "--proc", "/proc", "--ro-bind",
                "/sys", "/sys", "--perms", "1777", "--tmpfs", "/tmp", "--bind", self.folder, "/home", "--chdir", "/home",
                "--unshare-pid", "--unshare-net", "--die-with-parent"]


class Debian12(BareDebian, PackageTest):
    suite = "bookworm"


class Debian13(BareDebian, PackageTest):
    suite = "trixie"


class ThisSystem(Archive, PackageTest):
    def enter(self):
        return []


if __name__ == "__main__":
    unittest.main()
