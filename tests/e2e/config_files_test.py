"""`config validate` knows each kind of file in each notation that its reader takes, and shows no secret of it."""
import json
import os
import pathlib
import shutil
import tempfile
import unittest

from harness import ROOT, tideline

FLEET = {
    "version": 1,
    "cluster": "home-cluster.yaml",
    "policy": "price",
    "models": [{"name": "objects", "file": "objects.onnx"}],
    "answers": [{"post": "https://hooks.example/${HOOK}"}],
    "tasks": [{"name": "door", "model": "objects", "source": "gateway", "rate": "1/s", "deadline": "1s",
               "frames": "RTSP://viewer:1234#s3cr3t@192.0.2.30/${TOKEN}"}],
}


class ConfigValidate(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        shutil.copy(ROOT / "examples/fleets/home-cluster.yaml", self.folder)

    def validate(self, text, exit_code=0):
        (self.folder / "file").write_text(text, encoding="utf-8")
        environment = {name: value for name, value in os.environ.items() if name != "HOOK"} | {"TOKEN": "s3cr3t"}
        done = tideline("config validate -o json", self.folder / "file", exit_code=None, env=environment)
        self.assertEqual(done.returncode, exit_code, done.stdout + done.stderr)
        self.assertNotIn("s3cr3t", done.stdout + done.stderr)
        return json.loads(done.stdout) if exit_code == 0 else done.stdout + done.stderr

    def test_the_effective_settings_of_a_task_are_complete(self):
        for keys in ({"node": "server", "via": []}, {"exit": "early"}):
            task = self.validate(json.dumps(FLEET | {"tasks": [FLEET["tasks"][0] | keys]}))["config"]["tasks"][0]
            self.assertEqual({key: task.get(key) for key in keys}, keys)

    def test_a_fleet_in_json_or_in_braces(self):
        for text in (json.dumps(FLEET, indent="\t"), json.dumps(FLEET).replace('"version"', "version")):
            result = self.validate(text)
            self.assertEqual(result["kind"], "fleet")
            self.assertEqual(result["config"]["tasks"][0]["frames"], "RTSP://192.0.2.30/${TOKEN}")
            self.assertEqual(len(result["notes"]), 1)
            self.assertIn("an address uses the environment variable HOOK", result["notes"][0])

    def test_a_wrong_fleet_names_the_key_and_no_password(self):
        wrong = FLEET | {"answers": ["mqtt://me:s3cr3t@192.0.2.7"]}
        self.assertIn("answers[0]", self.validate(json.dumps(wrong), 3))

    def test_an_address_in_the_place_of_a_file_is_not_repeated(self):
        self.assertIn("cannot open", self.validate(json.dumps(FLEET | {"cluster": "http://me:s3cr3t@192.0.2.7/site"}), 3))

    def test_the_cameras_of_a_node(self):
        cameras = {"input": "rtsp://viewer:s3cr3t@192.0.2.30/live", "yard": {"address": "${HOOK}", "key_frames": True}}
        for text in (json.dumps(cameras), "".join(f"{name}: {json.dumps(value)}\n" for name, value in cameras.items())):
            result = self.validate(text)
            self.assertEqual(result["kind"], "cameras")
            self.assertEqual(result["config"], {"input": {"address": "rtsp://192.0.2.30/live", "key_frames": False},
                                                "yard": {"address": "${HOOK}", "key_frames": True}})
        self.assertIn("file:1:7: door: expected rtsp://", self.validate("door: rtsp:/viewer:s3cr3t@192.0.2.30/live\n", 3))

    def test_a_calibration(self):
        calibration = json.loads((ROOT / "tests/stored/calibration-1.json").read_text())
        result = self.validate(json.dumps(calibration))
        self.assertEqual((result["kind"], result["config"]["operators"]), ("calibration", len(calibration["operators"])))
        self.assertIn("operators", self.validate(json.dumps(calibration | {"operators": []}), 3))

    def test_a_model_in_json_with_an_escaped_label(self):
        result = self.validate(json.dumps({"output": {"steps": [{"argmax": {}}], "labels": ["car \U0001F697", "person"]}}))
        self.assertEqual(result["config"]["output"]["labels"], ["car \U0001F697", "person"])


if __name__ == "__main__":
    unittest.main()
