"""A model with an exit as 9ef209c trained and ran it (README.md): today's programs resume its checkpoint, and write its results
with the same keys and values.

`exits_test.py --write FOLDER` writes the results of TIDELINE_BINARY there.
"""
import contextlib
import json
import pathlib
import shutil
import struct
import sys
import tempfile
import unittest

from harness import Workspace, tideline, write_json

SAMPLE = pathlib.Path(__file__).resolve().parent / "exits-9ef209c"
# They differ from run to run.
VOLATILE = {"id", "time"}


@contextlib.contextmanager
def copy_of_sample():
    with tempfile.TemporaryDirectory(prefix="tideline-stored-") as folder:
        yield pathlib.Path(shutil.copytree(SAMPLE, f"{folder}/copy"))


def results():
    """By file name: answer.json of a request that leaves by the exit, and event.json of one whose result stays on a node."""
    with copy_of_sample() as folder, Workspace(folder) as work:
        nodes = [{"name": name, "tier": tier, "address": work.new_node(name, "--answers", f"{name}-results").start().address}
                 for name, tier in (("gateway", "edge"), ("server", "cloud"))]
        write_json(folder / "site.yaml", {"version": 2, "nodes": nodes, "source": "gateway",
                                          "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms"}]})
        run = ["run", "model.onnx", "--cluster", "site.yaml", "--input", "images/left/0.png", "-n", "1", "--cuts", "5"]
        work.tideline(*run, "--config", "exit.yaml", "--save-output", "saved")
        work.tideline(*run, "--config", "model.yaml", "--result-to", "server")
        return {path.name: path.read_text() for path in (folder / "saved/answer.json", min(folder.glob("server-results/*/event.json")))}


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def moved(checkpoint, folder):
    """A checkpoint holds its job with absolute paths (docs/internals/stored-formats.md)."""
    (size,) = struct.unpack_from("<Q", checkpoint, 16)
    job = checkpoint[24:24 + size].replace(b"/tmp/job", bytes(folder.resolve()))
    content = checkpoint[:16] + struct.pack("<Q", len(job)) + job + checkpoint[24 + size:-4]
    return content + struct.pack("<I", crc32c(content))


class Results(unittest.TestCase):
    def assert_contains(self, now, before, path):
        if isinstance(before, dict):
            self.assertLessEqual(before.keys(), now.keys(), path)
            for key in before.keys() - VOLATILE:
                self.assert_contains(now[key], before[key], f"{path}.{key}")
        elif isinstance(before, list):
            for each_now, each_before in zip(now, before, strict=True):
                self.assert_contains(each_now, each_before, path)
        else:
            self.assertAlmostEqual(now, before, 4, path)

    def test_keep_their_keys_and_values(self):
        for name, text in results().items():
            self.assert_contains(json.loads(text), json.loads((SAMPLE / name).read_text()), name)


class Checkpoint(unittest.TestCase):
    def test_training_resumes(self):
        with copy_of_sample() as folder:
            (folder / "kept").mkdir()
            (folder / "kept/checkpoint.tlc").write_bytes(moved((SAMPLE / "round-5.checkpoint").read_bytes(), folder))
            (folder / "job.yaml").write_text((SAMPLE / "job.yaml").read_text().replace("rounds: 5", "rounds: 20"))
            resumed = tideline("train job.yaml --resume --out resumed -o json", cwd=folder).json()
            shutil.rmtree(folder / "kept")
            fresh = tideline("train job.yaml --out fresh -o json", cwd=folder).json()
        # The stored rounds keep their measured times, which no other run has.
        self.assertIn(struct.pack("<d", resumed["rounds"][4]["seconds"]), (SAMPLE / "round-5.checkpoint").read_bytes())
        for after, expected in zip(resumed["rounds"], fresh["rounds"], strict=True):
            self.assertAlmostEqual(after["loss"], expected["loss"], 4)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        for name, text in results().items():
            pathlib.Path(sys.argv[2], name).write_text(text)
    else:
        unittest.main()
