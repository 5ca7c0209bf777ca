#!/usr/bin/env python3
"""A site and a model that read Latin-1 files without `encoding` keep their names (latin1-site-1 in README.md)."""
import json
import math
import pathlib
import unittest

import release_test
import yaml
from harness import frozen_costs, tideline

SAMPLE = pathlib.Path(__file__).resolve().parent / "latin1-site-1"
SENSOR, FIELD = "K\u00fchler", "W\u00e4rme"


class StoredLatin1(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.folder = self.enterContext(release_test.private_copy(SAMPLE))

    def encodings(self):
        tasks = yaml.safe_load((self.folder / "home/fleet.yaml").read_text())["tasks"]
        return {task["name"]: isinstance(task["frames"], dict) and task["frames"].get("encoding") for task in tasks}

    def test_a_site_is_migrated_once(self):
        with (self.folder / "utf8.csv").open("ab") as log:
            log.write(b"1770977400,\xc3")
        done = tideline("watch --site home --dashboard off --profile-time 0.1", cwd=self.folder)
        self.assertIn("today.csv is not UTF-8", done.stderr)
        events = [json.loads(line) for line in (self.folder / "events.jsonl").read_bytes().splitlines()]
        self.assertEqual(sorted((event["task"], event.get("sensor")) for event in events),
                         [("modern", None)] * 3 + [("named", SENSOR)] * 3 + [("plain", None)] * 3)
        migrated = {"named": "latin1", "plain": "latin1", "modern": False}
        self.assertEqual(self.encodings(), migrated)

        (self.folder / "utf8.csv").write_bytes((self.folder / "today.csv").read_bytes())
        done = tideline("watch --site home --dashboard off --profile-time 0.1", cwd=self.folder, exit_code=None)
        self.assertIn("set `encoding`", done.output)
        self.assertEqual(self.encodings(), migrated)

    def test_a_file_that_was_absent_is_migrated_later(self):
        today = self.folder / "today.csv"
        text = today.read_text(encoding="latin-1")
        today.unlink()
        tideline("watch --site home --dashboard off --profile-time 0.1", cwd=self.folder, exit_code=None)
        today.write_text(text, encoding="utf-16-le")
        tideline("watch --site home --dashboard off --profile-time 0.1", cwd=self.folder)
        self.assertEqual(self.encodings()["named"], "utf-16le")

    def test_a_model_is_retrained_with_the_same_fields(self):
        rows = "".join(f"{1770976800 + 60 * n},{SENSOR},{30 + math.sin(n):.1f}\n" for n in range(150))
        (self.folder / "pumps.csv").write_text(f"time,pump,{FIELD}\n{rows}", encoding="latin-1")
        command = "train --anomaly pumps.csv --out model"
        self.assertIn("set `encoding`", tideline(command, cwd=self.folder, exit_code=3).stderr)
        done = tideline(command, "--readings", "{sensor: pump, encoding: latin1}", cwd=self.folder)
        self.assertIn("topic: TOPIC, sensor: pump}", done.stdout)
        self.assertEqual(json.loads((self.folder / "model/report.json").read_bytes())["sensor_model"]["fields"], [FIELD])


if __name__ == "__main__":
    unittest.main()
