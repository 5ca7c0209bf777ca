"""Two nodes from the OCI image run a split model, as the image's user and on a read-only root. Method: umoci and bubblewrap."""
import json
import os
import unittest

from harness import run
from support import DETECTOR, DETECTOR_CONFIG, PHOTO, PackageTest, built, native_architecture, write_cluster


class Image(PackageTest):
    def test_a_split_runs_without_root(self):
        layout, bundle = self.folder / "layout", self.folder / "bundle"
        layout.mkdir()
        run("tar", "-xf", built(f"tideline_*_{native_architecture()}.oci.tar"), "-C", layout)
        run("umoci", "unpack", "--image", f"{layout}:tideline:latest", bundle)
        [manifest] = json.loads((layout / "index.json").read_text())["manifests"]
        self.assertEqual(manifest["annotations"]["io.containerd.image.name"], "localhost/tideline:latest")
        process = json.loads((bundle / "config.json").read_text())["process"]
        user, home, root = process["user"], process["cwd"], bundle / "rootfs"
        self.assertNotIn(0, (user["uid"], user["gid"]))
        self.assertEqual(os.stat(f"{root}{home}").st_uid, user["uid"])
        self.assertEqual(run("find", root, "-type", "f", "-perm", "/6000").stdout, "")

        inputs = [word for file in (DETECTOR, DETECTOR_CONFIG, PHOTO) for word in ("--ro-bind", file, f"/tmp/{file.name}")]
        environment = [word for variable in process["env"] for word in ("--setenv", *variable.split("=", 1))]
        container = ["bwrap", "--ro-bind", root, "/", "--bind", f"{root}{home}", home, "--dev", "/dev", "--proc", "/proc",
                     "--tmpfs", "/tmp", *inputs, "--unshare-user", "--uid", user["uid"], "--gid", user["gid"], "--unshare-pid",
                     "--cap-drop", "ALL", "--die-with-parent", "--clearenv", *environment, "--chdir", home]
        # In the user namespace, the image's user is the host's root.
        os.chown(f"{root}{home}", 0, 0)
        program = [*container, process["args"][0]]
        nodes = {name: self.start_node(program, name).address for name in ("gateway", "server")}
        write_cluster(root / home[1:] / "cluster.yaml", **nodes)
        said = run(*program, "run", f"/tmp/{DETECTOR.name}", "--config", f"/tmp/{DETECTOR_CONFIG.name}", "--input",
                   f"/tmp/{PHOTO.name}", "--cluster", "cluster.yaml", "--cuts", "5", "-n", "2", "--verify").stdout
        self.assertIn("identical", said)
        self.assertIn("tideline-camera", run(*container, "tideline-camera", "--version").stdout)
        self.assertEqual(run(*container, "sh", "-c", "id -un; test -s /etc/ssl/certs/ca-certificates.crt").stdout, "tideline\n")


if __name__ == "__main__":
    unittest.main()
