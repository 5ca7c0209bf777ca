"""`train --anomaly` on generated machines. NumPy fits the same model, and Python's onnxruntime runs the written file."""
import json
import re
import shutil
import unittest
from xml.etree import ElementTree

import numpy as np
import onnxruntime
from anomaly_reference import Model
from harness import ROOT, Case
from numpy.lib.stride_tricks import sliding_window_view

FIELDS = ["power", "flow", "heat", "setpoint"]
WINDOW, INTERVAL_S = 32, 300


def pump(count, seed):
    """It runs for 150 of 200 readings. Power and flow follow its load, and the room has a daily cycle."""
    random, step = np.random.default_rng(seed), np.arange(count)
    load = (step % 200 < 150) * (1 + 0.05 * np.sin(step / 9))
    noise = random.normal(0, (0.05, 0.2, 0.1), (count, 3)) * np.c_[load, load, np.ones(count)]
    return np.round(np.c_[np.c_[10 * load, 50 * load, 20 + 4 * np.sin(step * np.pi / 144)] + noise, np.full(count, 7)], 3)


def with_fault(name):
    """100 readings of a running pump, whose second half has the fault."""
    rows = pump(100, 3)
    late = rows[50:]
    if name == "hot":
        late[:, 2] += 10
    elif name == "half load":
        late[:, :2] *= 0.7
    elif name == "leak":
        late[:, 1] -= 2.5
    elif name == "rattle":
        late[:, 2] += 0.5 * (-1) ** np.arange(50)
    elif name == "frozen":
        late[:, 2] = late[0, 2]
    elif name == "reset":
        late[:, 3] = 8
    elif name == "spike":
        late[-1, 2] = 1e30
    return rows


class Anomaly(Case):
    def setUp(self):
        self.use_folder()

    def write(self, name, *machines, interval_s=INTERVAL_S):
        """Their rows alternate, and the column `device` names them."""
        rows = [f"{1770000000 + interval_s * k},pump-{n},{','.join(map(str, rows[k]))}\n"
                for k in range(max(map(len, machines))) for n, rows in enumerate(machines) if k < len(rows)]
        (self.folder / name).write_text(",".join(["time", "device", *FIELDS[:machines[0].shape[1]]]) + "\n" + "".join(rows))

    def train(self, *machines, options=(), interval_s=INTERVAL_S):
        self.write("normal.csv", *machines, interval_s=interval_s)
        self.printed = self.tideline("train", "--anomaly", "normal.csv", "--readings", "{sensor: device}", "--out", "out", *options).output
        return json.loads((self.folder / "out/report.json").read_text())

    def results(self, *machines):
        """The last result of each machine."""
        self.write("new.csv", *machines)
        self.tideline("run", "out/model.onnx", "--input", "{file: new.csv, sensor: device}", "--events", "events.jsonl")
        events = map(json.loads, (self.folder / "events.jsonl").read_text().splitlines())
        last = {event["sensor"]: event["answer"] for event in events}
        (self.folder / "events.jsonl").unlink()
        return [last[f"pump-{n}"] for n in range(len(machines))]

    def scores(self, rows, window=WINDOW):
        config = (self.folder / "out/model.yaml").read_text()
        mean, std = (np.array(json.loads(re.search(rf"{key}: (.*)", config)[1]), "f") for key in ("mean", "std"))
        windows = sliding_window_view((rows.astype("f") - mean) / std, window, axis=0).transpose(0, 2, 1)
        session = onnxruntime.InferenceSession(self.folder / "out/model.onnx")
        return np.array([session.run(["score"], {"input": each[None]})[0].item() for each in windows])

    def test_the_file_and_the_report_agree_with_numpy(self):
        drift = np.round(np.random.default_rng(1).normal(0, 1, (400, 2)).cumsum(0), 1)
        faults = np.concatenate([with_fault(name) for name in ("hot", "half load", "leak", "rattle", "frozen", "reset")])
        for normal, new, window in (pump(2500, 1), faults, WINDOW), (pump(300, 1), faults, 8), (drift, 20 * drift, 12):
            with self.subTest(rows=len(normal)):
                (self.folder / "out/model.yaml").unlink(missing_ok=True)
                report = self.train(normal, options=("--window", str(window)))
                np.testing.assert_allclose(self.scores(new, window), Model(normal, window, INTERVAL_S).scores(new), 2e-3, 1e-4)
                self.assertLess(self.scores(normal, window).max(), 1)
                cut = len(normal) * 4 // 5
                held_out, told = Model(normal[:cut], window, INTERVAL_S).scores(normal[cut:]), report["final"]["anomaly"]
                np.testing.assert_allclose([told["samples"], told["median_score"], told["largest_score"]],
                                           [len(held_out), np.sort(held_out)[len(held_out) // 2], held_out.max()], 2e-3)

    def test_each_kind_of_fault_alerts_with_its_reason(self):
        self.train(pump(2500, 1))
        self.assertLess(self.scores(pump(8000, 2)).max(), 1)
        expected = {"hot": ("heat", "level"), "half load": ("power|flow", "mean_mode"), "leak": ("power|flow", "mean_relation"),
                    "rattle": ("heat", "variation"), "frozen": ("heat", "stuck"), "reset": ("setpoint", "level"),
                    "spike": ("heat", "level")}
        normal, *results = self.results(*map(with_fault, ["none", *expected]))
        self.assertEqual((normal["alerts"], "reasons" in normal), ([], False))
        self.assertEqual([output["name"] for output in normal["outputs"]], ["score"])
        reasons = {}
        for (name, (field, check)), result in zip(expected.items(), results):
            with self.subTest(name):
                reason = reasons[name] = result["reasons"]["anomaly"]
                self.assertRegex(f"{reason['field']} {reason['check']}", f"^({field}) {check}$")
                self.assertEqual(reason["low"] <= reason["value"] <= reason["high"], check in ("stuck", "mean_mode"), reason)
                self.assertAlmostEqual(result["values"]["anomaly"] / self.scores(with_fault(name))[-1], 1, 4)
        np.testing.assert_allclose([reasons["hot"][key] for key in ("value", "low", "high")],
                                   [with_fault("hot")[-1, 2], pump(2500, 1)[:, 2].min(), pump(2500, 1)[:, 2].max()], atol=0.01)
        self.assertAlmostEqual(reasons["rattle"]["value"], np.abs(np.diff(with_fault("rattle")[-WINDOW:, 2])).mean(), 2)
        self.assertAlmostEqual(reasons["frozen"]["value"], with_fault("frozen")[-1, 2], 3)
        self.assertEqual(reasons["reset"]["text"], "setpoint is 8; normal is 7 to 7")

    def test_the_reason_of_a_switching_field_has_values_of_its_mode_or_names_the_mean(self):
        def amps(count, level, period, running):
            is_on = np.arange(count) % period < running
            return np.round(is_on * np.random.default_rng(count).normal(level, 0.7, count), 1)[:, None]

        self.train(amps(3000, 42, 100, 40))
        high = self.results(amps(112, 50, 100, 40))[0]["reasons"]["anomaly"]
        self.assertEqual(high["check"], "level")
        self.assertAlmostEqual(high["value"], 50, delta=2)
        self.assertEqual((high["low"], high["high"]), (0, amps(3000, 42, 100, 40).max()))
        for level in 17, 30:
            weak = self.results(amps(140, level, 100, 40))[0]["reasons"]["anomaly"]
            self.assertAlmostEqual(weak["value"], level, delta=1.5)
            self.assertRegex(weak["text"], r"^power (is|averages) .*; its normal averages are 0 \(low mode\) and 4[12][.\d]* \(high")
        self.train(amps(3000, 42, 8, 3))
        busy = self.results(amps(64, 42, 8, 7))[0]["reasons"]["anomaly"]
        self.assertEqual(busy["check"], "mean_level")
        self.assertRegex(busy["text"], r"^power averages 3[67][.\d]* over recent readings; a normal average is")
        self.train(amps(3000, 42, 30, 10))
        self.assertRegex(self.results(amps(64, 42, 30, 30))[0]["reasons"]["anomaly"]["text"],
                         r"^power averages 4[12][.\d]* over both operating modes together; a normal average is")

    def test_a_reason_says_is_only_for_a_value_that_a_reading_had(self):
        self.train(pump(2500, 1))
        latest = pump(WINDOW, 2)
        latest[-1, 2] = 850
        earlier = np.roll(latest, -5, axis=0)
        now, later = (result["reasons"]["anomaly"]["text"] for result in self.results(latest, earlier))
        self.assertRegex(now, "^heat is 850;")
        self.assertRegex(later, r"^heat averages 5\d")

    def test_training_prints_the_ranges_of_averages_in_plain_digits(self):
        self.train(np.random.default_rng(1).normal(101300, 15, (1000, 1)).round(1))
        self.assertRegex(self.printed, r"normal average from.*\n(.*\n)?power +101\d{3} +101\d{3} ")

    def test_numbered_machines_are_refused_until_the_readings_say_what_they_are(self):
        noise = np.random.default_rng(1).normal(50, 0.3, 600)
        rows = [f"{1770000000 + 20 * k},{k % 3 + 1},{noise[k] + 10 * (k % 3):.2f}\n" for k in range(600)]
        (self.folder / "pumps.csv").write_text("time,machine,flow\n" + "".join(rows))
        self.assertRegex(self.tideline("train", "--anomaly", "pumps.csv", exit_code=3).output, "set `sensor: machine`.*`sensor: none`")
        for sensor in "machine", "none":
            printed = self.tideline("train", "--anomaly", "pumps.csv", "--readings", f"{{sensor: {sensor}}}", "--out", sensor).output
            self.assertIn(f"""watch {sensor} '{{mqtt: "BROKER:1883", topic: TOPIC, sensor: {sensor}}}' --site""", printed)
            self.assertEqual("Different quantities need their own columns" in printed, sensor == "machine")
        for count, exit_code in (600, 0), (9, 3):
            (self.folder / "pumps.csv").write_text("time,pump,flow\n" + "".join(rows[:count]))
            self.assertIn("read as one machine; if 'pump' names machines or quantities, set `sensor: pump`",
                          self.tideline("train", "--anomaly", "pumps.csv", "--out", f"rows{count}", exit_code=exit_code).output)
        self.assertIn("has 'pump' as a field", self.tideline("train", "--anomaly", "pumps.csv", "--readings", "{sensor: pump}",
                                                             "--out", "rows600", exit_code=3).output)

    def test_a_long_recording_bounds_the_range_of_a_slow_field(self):
        for rows, interval_s, is_long in (8760, 1, True), (480, 60, True), (336, 1, False):
            with self.subTest(rows=rows, interval_s=interval_s):
                shutil.rmtree(self.folder / "out", ignore_errors=True)
                normal = np.round(np.random.default_rng(1).normal(0, 1, (rows, 4)), 2)
                normal[:, 0] += 20 + 25 * np.sin(np.arange(rows) * 2 * np.pi / rows)
                told = self.train(normal, interval_s=interval_s)["sensor_model"]["normal"][0]
                low, high, span = normal[:, 0].min(), normal[:, 0].max(), np.ptp(normal[:, 0])
                beyond = 0.6 if is_long else 0.6 * (1000 / rows) ** 2
                np.testing.assert_allclose([told["low"], told["high"]], [low - beyond * span, high + beyond * span], 1e-3)
                for level in low - span, high + span:
                    faulty = normal[:WINDOW] + [level - normal[:WINDOW, 0].mean(), 0, 0, 0]
                    self.assertEqual(self.scores(faulty)[0] > 1, is_long)

    def test_counters_and_sparse_columns_are_left_out(self):
        row = np.arange(1000)
        noise = np.round(np.random.default_rng(1).normal(60, 1, 1000), 2)
        counts, sparse, unclear = "count up or down", "mostly have no number", "change mostly in one direction"
        cases = {"date": (20170701 + row // 250, counts), "hours": (1200 + row // 60, counts),
                 "step below float32": (1234567890 + row // 600, counts), "down": (2000 - row // 60, counts),
                 "late restart": (row % 900, counts), "reboot": (np.where(row < 300, 400 + row, row - 300), counts),
                 "dropout": (np.where(row == 310, 0, 5310 + row // 20), counts),
                 "jitter": (88000 + 2 * row - 3 * (row == 300), counts),
                 "weekend": (8123 + np.minimum(row, 700) // 12, counts), "starts": (900 + np.minimum(row, 700) // 140, counts),
                 "cool-down": (np.round(22 + 40 * np.exp(-row / 200)), unclear), "tank": (41 - row // 400, unclear),
                 "sawtooth": (row % 500, unclear), "setpoint": (50 - 5 * (row // 400), unclear),
                 "stages": (row // 300 % 3, None), "absent": (row * np.nan, sparse),
                 "laboratory": (np.where(row % 60 == 0, noise, np.nan), sparse)}
        for name, (column, why) in cases.items():
            with self.subTest(name):
                shutil.rmtree(self.folder / "out", ignore_errors=True)
                fields = self.train(np.c_[noise, column])["sensor_model"]["fields"]
                self.assertEqual(fields, FIELDS[:1 if why in (counts, sparse) else 2])
                self.assertEqual(re.findall("columns that (.*): 'flow'.*--fields", self.printed), [why] if why else [])

    def test_of_several_shifts_the_date_is_left_out_and_the_warm_up_is_kept(self):
        rows = [f"{1770000000 + 86400 * day + 60 * k},{round(62 - 40 * np.exp(-k / 30))},{260201 + day}\n"
                for day in range(5) for k in range(200)]
        (self.folder / "shifts.csv").write_text("time,power,day\n" + "".join(rows))
        self.assertIn("count up or down: 'day';", self.tideline("train", "--anomaly", "shifts.csv", "--out", "out").output)
        self.assertGreater(self.scores(np.full((WINDOW, 1), 140.0))[0], 1)

    def test_a_column_is_a_counter_only_if_it_counts_in_every_machine_in_which_it_changes(self):
        row = np.arange(500)
        noise = np.round(np.random.default_rng(1).normal(60, 1, 500), 2)
        for other, fields in (0 * row, 1), (np.maximum(40 - row, 0), 2):
            shutil.rmtree(self.folder / "out", ignore_errors=True)
            self.assertEqual(self.train(np.c_[noise, row], np.c_[noise, other])["sensor_model"]["fields"], FIELDS[:fields])

    def test_a_counter_is_found_in_joined_readings(self):
        rows = [f"{1770000000 + 60 * k},,{1200 + k // 20}\n{1770000000 + 60 * k},{k % 7},\n" for k in range(400)]
        (self.folder / "parts.csv").write_text("time,power,hours\n" + "".join(rows))
        printed = self.tideline("train", "--anomaly", "parts.csv", "--readings", "{invalid: join}", "--out", "out").output
        self.assertIn("count up or down: 'hours';", printed)

    def test_a_drifting_field_predicts_no_other(self):
        hours = np.arange(1000) // 100
        normal = np.round(np.c_[hours + np.random.default_rng(1).normal(0, 0.1, 1000), hours], 2)
        report = self.train(normal, options=("--fields", "power,flow"))
        self.assertEqual(["relation" in field["checks"] for field in report["sensor_model"]["normal"]], [False, False])
        later = normal[:WINDOW] + [0, 40]
        np.testing.assert_allclose(self.scores(later), Model(normal, WINDOW, INTERVAL_S).scores(later), 2e-3)
        self.assertEqual(self.results(later)[0]["reasons"]["anomaly"]["field"], "flow")

    def test_no_window_spans_two_machines(self):
        random = np.random.default_rng(1)
        north, south = (np.round(random.normal(level, 1, (300, 1)), 2) for level in (10, 90))
        report = self.train(north, south)
        self.assertEqual(report["final"]["anomaly"]["samples"], 2 * (60 - WINDOW + 1))
        results = self.results(north[:WINDOW], south[:WINDOW], south[:WINDOW] - 10)
        self.assertEqual([result["alerts"] for result in results], [[], [], ["anomaly"]])

    def test_retraining_keeps_edits_and_the_page_shows_them(self):
        self.train(pump(1000, 1), options=("--window", "16"))
        config = self.folder / "out/model.yaml"
        config.write_text(re.sub(r"above: .*", "above: 1.25}  # agreed", config.read_text()).replace("hop: 1", "hop: 3"))
        faulty = pump(1000, 1) + [1000, 0, 0, 0]
        faulty[900, 2] = 999
        report = self.train(faulty)
        self.assertRegex(config.read_text(), r"(?s)mean: \[1007.*length: 16, hop: 3.*above: 1.25}  # agreed")
        self.assertRegex(self.printed, r"above 1.25 \(your edit is kept")
        self.assertIn("extreme readings widen the normal range of 'heat'", self.printed)
        self.assertIn(f"{report['sensor_model']['held_out_alerts']} of 185 windows of the last fifth", self.printed)
        page = ElementTree.parse(self.folder / "out/report.html").getroot()
        self.assertEqual(len(page.findall(".//{*}svg")), 1 + len(FIELDS))
        self.assertIn("above 1.25", "".join(page.itertext()))

    def test_refusals(self):
        self.train(pump(200, 1))
        self.write("wild.csv", np.r_[pump(200, 1), np.full((1, 4), 1e38)])
        for words, message in {"--anomaly --autoencoder normal.csv --out out": "another kind of model",
                               "--autoencoder --forecast power normal.csv": "needs --anomaly",
                               "--anomaly normal.csv --window 100": "too short", "--anomaly wild.csv": "extreme values"}.items():
            self.assertIn(message, self.tideline("train", *words.split(), exit_code=3).output)

    def test_the_report_has_the_keys_of_an_autoencoder(self):
        def keys(value):
            if isinstance(value, list):
                return {path for item in value for path in keys(item)}
            items = value.items() if isinstance(value, dict) else ()
            return {(key, *path) for key, item in items for path in {(), *keys(item)}}

        stored = ROOT / "tests/stored/sensor-model-1/anomaly/report.json"
        self.assertEqual(keys(json.loads(stored.read_text())) - keys(self.train(pump(200, 1))), set())


if __name__ == "__main__":
    unittest.main()
