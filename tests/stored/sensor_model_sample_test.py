#!/usr/bin/python3
"""Today's programs run and retrain the model folders of sensor-model-1 (README.md). `--write FOLDER` writes such a sample."""
import json
import math
import pathlib
import sys
import unittest

import release_test
from exits_test import tideline
from release_sample import read_json, write_json
from processes import frozen_costs

SAMPLE = pathlib.Path(__file__).resolve().parent / "sensor-model-1"
# By folder: the kind of model, and the options that only its first training is given.
MODELS = {"anomaly": (["--anomaly"], []), "forecast": (["--forecast", "power"], ["--horizon", "2"])}
FIRST_OPTIONS = ["--window", "8", "--fields", "power,flow", "--readings", "{sensor: pump}"]


def write_readings(folder, count, level):
    (folder / "pump.csv").write_text("pump,power,flow,unused\n" + "".join(
        f"east,{level + 50 * math.sin(n / 2):.2f},{5 + math.cos(n / 2):.2f},{n % 3}\n" for n in range(count)))


def answers(folder, name):
    write_readings(folder, 10, 530)
    tideline(folder, "run", f"{name}/model.onnx", "--input", "pump.csv", "--events", "events.jsonl")
    lines = (folder / "events.jsonl").read_text().splitlines()
    (folder / "events.jsonl").unlink()
    return [json.loads(line)["answer"] for line in lines]


def write_sample(target):
    target.mkdir()
    write_readings(target, 160, 500)
    for name, (kind, options) in MODELS.items():
        tideline(target, "train", *kind, "pump.csv", *FIRST_OPTIONS, *options, "--out", name)
    write_json(target / "recorded.json", {name: answers(target, name) for name in MODELS})
    (target / "pump.csv").unlink()


def setUpModule():
    unittest.enterModuleContext(frozen_costs())


class StoredSensorModels(release_test.Case):
    def test_they_give_the_same_values_and_alerts(self):
        folder = self.enterContext(release_test.private_copy(SAMPLE))
        self.assert_kept({name: answers(folder, name) for name in MODELS}, read_json(SAMPLE / "recorded.json"), delta=1e-2)


class Training(unittest.TestCase):
    """Needs tideline-train."""

    def retrain(self, name):
        """Returns `sensor_model` of the stored report and of the new one."""
        folder = self.enterContext(release_test.private_copy(SAMPLE))
        write_readings(folder, 170, 1500)
        tideline(folder, "train", *MODELS[name][0], "pump.csv", "--out", name)
        return (read_json(each / name / "report.json")["sensor_model"] for each in (SAMPLE, folder))

    def test_retraining_keeps_the_options_and_replaces_the_suggested_thresholds(self):
        for name in MODELS:
            with self.subTest(name):
                before, now = self.retrain(name)
                for key in before.keys() - {"suggested", "thresholds"}:
                    self.assertEqual(now[key], before[key], key)
                self.assertEqual(now["thresholds"], now["suggested"])
                for key, value in before["thresholds"].items():
                    self.assertNotEqual(now["thresholds"][key], value, key)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
