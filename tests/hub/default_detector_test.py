"""`watch` downloads its default detector (36 MB) from the real hub, and finds the person in a photograph.

The test is skipped where the hub, or its mirror, does not serve that model, unless TIDELINE_REQUIRE_DETECTOR is set.
"""
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from harness import THIRD_PARTY, tideline

PORTRAIT = THIRD_PARTY / "portrait/astronaut.png"
# The person's extent in that photograph of 512 x 512 pixels.
PERSON = {"x1": 20, "y1": 15, "x2": 365, "y2": 512}


class DefaultDetector(unittest.TestCase):
    def test_it_finds_a_person(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run(["ffmpeg", "-nostdin", "-loglevel", "error", "-loop", "1", "-framerate", "1", "-i", PORTRAIT, "-t", "2",
                        "-pix_fmt", "yuv420p", folder / "clip.mp4"], check=True)
        done = tideline("watch clip.mp4 --site home --drop none --dashboard off --profile-time 1s --events -", exit_code=None,
                        cwd=folder, timeout=900, env=os.environ | {"XDG_CACHE_HOME": str(folder / "cache")})
        refusal = re.search(r"cannot get the default detector: .*(HTTP status 40[134])", done.stderr)
        if refusal and not os.environ.get("TIDELINE_REQUIRE_DETECTOR"):
            self.skipTest(f"the hub does not serve the default detector to this machine ({refusal[1]}), so it was not run")
        self.assertEqual(done.returncode, 0, done.stderr)

        # A person is found with exchanged colours too.
        self.assertRegex("".join(file.read_text() for file in folder.glob("home/**/*.yaml")), r"channels: bgr")
        events = [json.loads(line) for line in done.stdout.splitlines()]
        self.assertEqual(len(events), 2)
        for event in events:
            people = [box for box in event["answer"]["boxes"] if box["label"] == "person"]
            self.assertEqual(len(people), 1, event)
            for key, expected in PERSON.items():
                self.assertAlmostEqual(people[0][key], expected, delta=50, msg=event)


if __name__ == "__main__":
    unittest.main(verbosity=2)
