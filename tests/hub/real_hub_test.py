"""Downloads a small model (23 MB) from the real hub, and uses it again offline."""
import json
import os
import pathlib
import tempfile
import unittest

from harness import tideline

COMMIT = "751bff37182d3f1213fa05d7196b954e230abad9"
MODEL = f"hf:Xenova/all-MiniLM-L6-v2/onnx/model_quantized.onnx@{COMMIT}"
SHA256 = "afdb6f1a0e45b715d0bb9b11772f032c399babd23bfc31fed1c170afc848bdb1"
SHAPES = [f"--shape={name}=1,16" for name in ("input_ids", "attention_mask", "token_type_ids")]


class RealHub(unittest.TestCase):
    def test_download(self):
        cache = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

        def inspect(model, **variables):
            done = tideline("inspect", model, *SHAPES, "-o", "json", exit_code=None, timeout=900,
                            env=os.environ | {"XDG_CACHE_HOME": str(cache), **variables})
            self.assertEqual(done.returncode, 0, done.stderr)
            return done.stdout

        self.assertIn(SHA256, inspect(MODEL))
        self.assertIn(SHA256, inspect(MODEL, HF_HUB_OFFLINE="1"))
        config = cache / "tideline/hub/Xenova/all-MiniLM-L6-v2" / COMMIT / "config.json"
        self.assertEqual(json.loads(config.read_text())["model_type"], "bert")
        # Looks up the branch, whose content may have changed.
        self.assertIn("input_ids", inspect(MODEL.replace(COMMIT, "main")))


if __name__ == "__main__":
    unittest.main()
