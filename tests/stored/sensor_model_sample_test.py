#!/usr/bin/env python3
"""Today's programs run and retrain the model folders of sensor-model-1 and -2 (README.md). `--write FOLDER` writes the latter."""
import json
import math
import pathlib
import sys
import unittest

import release_test
from release_sample import read_json
from harness import frozen_costs, tideline, write_json

SAMPLE = pathlib.Path(__file__).resolve().parent / "sensor-model-1"
CLOSED_FORM = SAMPLE.with_name("sensor-model-2")
# By folder: the kind of model.
MODELS = {"anomaly": ["--anomaly"], "forecast": ["--forecast", "power"]}
FIRST_OPTIONS = ["--window", "8", "--fields", "power,flow", "--readings", "{sensor: pump}"]


def write_readings(folder, count, level):
    (folder / "pump.csv").write_text("pump,power,flow,unused\n" + "".join(
        f"east,{level + 50 * math.sin(n / 2):.2f},{5 + math.cos(n / 2):.2f},{n % 3}\n" for n in range(count)))


def answers(folder, name, level=530):
    write_readings(folder, 10, level)
    tideline("run", f"{name}/model.onnx", "--input", "pump.csv", "--events", "events.jsonl", cwd=folder)
    lines = (folder / "events.jsonl").read_text().splitlines()
    (folder / "events.jsonl").unlink()
    return [json.loads(line)["answer"] for line in lines]


def write_sample(target):
    target.mkdir()
    write_readings(target, 160, 500)
    tideline("train", "--anomaly", "pump.csv", *FIRST_OPTIONS, "--out", "anomaly", cwd=target)
    write_json(target / "recorded.json", answers(target, "anomaly", 700))
    (target / "anomaly/report.html").unlink()
    (target / "pump.csv").unlink()


def setUpModule():
    unittest.enterModuleContext(frozen_costs())


class StoredSensorModels(release_test.Case):
    def test_they_give_the_same_values_and_alerts(self):
        folder = self.enterContext(release_test.private_copy(SAMPLE))
        self.assert_kept({name: answers(folder, name) for name in MODELS}, read_json(SAMPLE / "recorded.json"), delta=1e-2)

    def test_a_closed_form_gives_the_same_reasons_and_is_retrained_as_one(self):
        folder = self.enterContext(release_test.private_copy(CLOSED_FORM))
        self.assert_kept(answers(folder, "anomaly", 700), read_json(CLOSED_FORM / "recorded.json"), delta=1e-2)
        write_readings(folder, 170, 700)
        tideline("train", "--anomaly", "pump.csv", "--out", "anomaly", cwd=folder)
        before, now = (read_json(each / "anomaly/report.json")["sensor_model"] for each in (CLOSED_FORM, folder))
        for key in "method", "fields", "window", "readings":
            self.assertEqual(now[key], before[key], key)
        self.assertEqual([answer["alerts"] for answer in answers(folder, "anomaly", 700)], [[]] * 3)


class Training(unittest.TestCase):
    """Needs tideline-train."""

    def retrain(self, name):
        """Returns `sensor_model` of the stored report and of the new one."""
        folder = self.enterContext(release_test.private_copy(SAMPLE))
        write_readings(folder, 170, 1500)
        tideline("train", *MODELS[name], "pump.csv", "--out", name, cwd=folder)
        return (read_json(each / name / "report.json")["sensor_model"] for each in (SAMPLE, folder))

    def test_retraining_keeps_the_options_and_replaces_the_suggested_thresholds(self):
        for name in MODELS:
            with self.subTest(name):
                before, now = self.retrain(name)
                for key in before.keys() - {"suggested", "thresholds"}:
                    self.assertEqual(now[key], before[key], key)
                self.assertNotEqual(now.get("method"), "closed-form")
                self.assertEqual(now["thresholds"], now["suggested"])
                for key, value in before["thresholds"].items():
                    self.assertNotEqual(now["thresholds"][key], value, key)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
