"""Every row of the table of systems (docs/papers/README.md) has a command that runs as printed and shows the row's method."""
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from harness import BINARY, ROOT

PROGRAMS = BINARY.parent
ENVIRONMENT = {**os.environ, "PATH": f"{PROGRAMS}:{os.environ['PATH']}:/usr/sbin", "no_proxy": "*"}
# Both workers of a job send all 266,610 weights in each of its 30 rounds.
UNCOMPRESSED_BYTES = 2 * 30 * 266_610 * 4


def table_rows():
    header = None
    for line in (ROOT / "docs/papers/README.md").read_text().splitlines():
        cells = [cell.strip() for cell in line.split("|")[1:-1]]
        if not cells or cells[0] == "system":
            header = cells
        elif header and cells[0] != "---":
            yield dict(zip(header, cells, strict=True))


class Outcome:
    def __init__(self, test, folder, command, text):
        self.test, self.folder, self.command, self.text = test, folder, command, text

    def find(self, pattern):
        self.test.assertRegex(self.text, re.compile(pattern, re.M))
        return re.search(pattern, self.text, re.M)

    def number(self, pattern):
        return float(self.find(pattern)[1])

    def written(self):
        return self.folder / re.search(r"--out (\S+)", self.command)[1]

    def events(self):
        return [json.loads(line) for line in self.text.splitlines() if line.startswith("{")]


def prints(*patterns):
    return lambda outcome: [outcome.find(pattern) for pattern in patterns]


def learns(*patterns, sends_at_most=None):
    """Chance is 10 % for digits."""
    def check(outcome):
        prints(*patterns)(outcome)
        report = json.loads((outcome.written() / "report.json").read_text())
        outcome.test.assertGreater(report["final"]["accuracy"], 0.65)
        if sends_at_most:
            outcome.test.assertLess(sum(one["bytes_up"] for one in report["rounds"]), sends_at_most * UNCOMPRESSED_BYTES)
    return check


def learns_in_namespaces(outcome):
    learns("over parameter-server")(outcome)
    for name in ("local-sgd", "qsgd"):
        report = json.loads((outcome.folder / "namespaces" / name / "report.json").read_text())
        outcome.test.assertEqual(report["job"]["exchange"]["namespace"], name)
        outcome.test.assertGreater(report["final"]["accuracy"], 0.65)


def compresses(method, at_least):
    def check(outcome):
        original = outcome.folder / outcome.command.split()[2]
        outcome.test.assertGreater(original.stat().st_size / outcome.written().stat().st_size, at_least)
        outcome.test.assertGreater(outcome.number(rf"^tried .*{method}.* ([\d.]+) %$"), 75)
    return check


def deploys(policy):
    def check(outcome):
        outcome.find(rf"^policy +{policy}$")
        outcome.test.assertTrue(0 < outcome.number(r"^deployed +(\d+) of 200 tasks.*\(checked\)") < 200)
    return check


def forecasts(outcome):
    outcome.test.assertLess(outcome.number(r"^x +model +([\d.]+)"), outcome.number(r"^x +last value +([\d.]+)") / 2)


def tolerates_dead_cameras(outcome):
    alone, together = outcome.find(r"^ +1 +([\d.]+) %.* ([\d.]+) % \([\d.]+\)$").groups()
    outcome.test.assertGreater(float(together), float(alone))


def keeps_one_track(outcome):
    tracks = [[box["track"] for box in event["answer"]["boxes"]] for event in outcome.events()]
    outcome.test.assertGreater(len(tracks), 1)
    outcome.test.assertEqual(tracks, [[1]] * len(tracks))


def leaks_less_later(outcome):
    early, late = (outcome.number(rf"^ *\d+ +{block} .* kB +([\d.]+)") for block in ("pool1", "relu1"))
    outcome.test.assertGreater(early, max(late, 0.9))
    outcome.find("no guarantee")


def learns_with_noise(outcome):
    outcome.find("each sample gets Gaussian noise, epsilon 300")
    outcome.test.assertGreater(outcome.number(r"^accuracy ([\d.]+) %"), 40)


IDENTICAL = "^identical to the unsplit model"
MOTION_FILTER = prints(r"^filter motion: 1\d hits in 20 requests, 0 of", IDENTICAL)
FILTER_MODEL = prints(r"^filter mlp.onnx: [1-9]\d* hits in 20 requests", IDENTICAL)
SHARED_CACHE = prints(r"\(\d+ own, [1-9]\d* shared\)")
# By the beginning of the row's name.
CHECKS = {
    "Li, Ota and Dong, offline": deploys("li2018"),
    "Li, Ota and Dong, online": deploys("li2018-theta"),
    "AAIoT": prints("^373 ms = .* planned by aaiot"),
    "Power with many tasks": prints("^admitted +2 of 4", r"2\.\d+ W planned of a budget of 3 W"),
    "Neurosurgeon": prints(r"^alexnet +Wi-Fi .* after pool5", r"\[yes\] Speech and language: The paper's argmin"),
    "Edgent": prints(r"^latency 79\.8 ms.* accuracy 0\.846; planned for accuracy", r"\(exit 1\)"),
    "BranchyNet": prints(r"^exit1: [1-9]\d* hits in 30 requests"),
    "DDNN": tolerates_dead_cameras,
    "MoDNN": prints("strips and neurons on ", IDENTICAL),
    "DeepThings": prints(r"^door +in 2x2 tiles .* yes$", r"^yard +in 2x2 tiles .* yes$", r"^\w+: [1-9]\d* of \d+ tiles were stolen"),
    "Edge caching": SHARED_CACHE,
    "Input filtering": MOTION_FILTER,
    "AlexNet": prints("1248424 parameters", r"^\d+ blocks, \d+ cut points"),
    "Knowledge distillation": learns(),
    "Synchronous and asynchronous SGD": learns("^async-sgd by 2 workers"),
    "Codistillation": learns("^codistillation by 2 workers"),
    "AllReduce": learns("over ring"),
    "Parameter server": learns_in_namespaces,
    "Model parallelism": learns("^column-parallel by 2 workers", "^model-parallel by 2 workers", "^worker 1: blocks"),
    "GPipe": learns("^gpipe by 2 workers", "^worker 1: blocks"),
    "PipeDream": learns("^pipedream by 2 workers", "^worker 1: blocks"),
    "Federated averaging": learns("^fedavg by 4 workers", sends_at_most=0.01),
    "1-bit SGD": learns(sends_at_most=0.1),
    "eSGD": learns(sends_at_most=0.6),
    "Privacy of intermediate data": leaks_less_later,
    "Differential privacy": learns_with_noise,
    "Secure two-party inference": prints("^each request: 28 rounds", "^identical to fixed-point inference in the clear"),
    "Pruning and weight quantisation": compresses("int8", 3.5),
    "Deep Compression": compresses("deep-compression", 20),
    "Q-CNN": compresses("q-cnn", 10),
    "XNOR-Net": compresses("xnor", 1.1),
    "HashNet": compresses("hash", 7),
    "Deep Fried Convnets": compresses("fastfood", 20),
    "DeepX": compresses("svd", 1),
    "Transfer learning": lambda outcome: outcome.test.assertGreater(outcome.number(r"^accuracy ([\d.]+) % on 12 held-out"), 80),
    "Forecasts": forecasts,
    "ODP": prints("^response_time +47.0 ms", "^This placement is optimal"),
    "EmuFog": prints(r"^greedy +2 .*north, south", r"^optimum +2 "),
    "Yu": prints("^traffic +66 Mbit/s", "^This placement is optimal"),
    "Gu": prints("^monitor1 +centre", "^monitor2 +centre", r"^cost +0\.164/h"),
    "Cachier": SHARED_CACHE,
    "Glimpse": MOTION_FILTER,
    "NoScope": FILTER_MODEL,
    "FilterForward": FILTER_MODEL,
    "Local SGD": learns("^local-sgd by 2 workers"),
    "Median": learns("by 5 workers"),
    "Top-k": learns(sends_at_most=0.2),
    "LeNet-5": prints("23756 parameters", r"^\d+ blocks, \d+ cut points"),
    "ARDEN": learns_with_noise,
    "MCOP": prints("^cam1 -> north -> hub -> cloud", "^delay +23.0 ms"),
    "ByteTrack": keeps_one_track,
}


class Systems(unittest.TestCase):
    def test_rows_are_complete(self):
        rows = list(table_rows())
        for row in rows:
            with self.subTest(row["system"]):
                self.assertEqual(bool(row["command"]), row["status"] != "not implemented")
                self.assertTrue(row["missing"] or row["status"] == "implemented")
        self.assertEqual([name for name in CHECKS if not any(row["system"].startswith(name) for row in rows)], [])

    def test_commands(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "systems"
        subprocess.run([ROOT / "examples/systems/prepare", folder], env=ENVIRONMENT, check=True, timeout=300)
        outputs = {}
        for row in table_rows():
            if not (command := row["command"].strip("`")):
                continue
            with self.subTest(row["system"]):
                if command not in outputs:
                    outputs[command] = self.run_command(command, folder)
                (check,) = [check for name, check in CHECKS.items() if row["system"].startswith(name)]
                check(Outcome(self, folder, command, outputs[command]))

    def run_command(self, command, folder):
        done = subprocess.run(["bash", "-c", command], cwd=folder, env=ENVIRONMENT, stdin=subprocess.DEVNULL, text=True,
                              capture_output=True, timeout=200, check=False)
        self.assertEqual(done.returncode, 0, f"$ {command}\n{done.stdout}{done.stderr}")
        return done.stdout + done.stderr


class FiguresAndExamples(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def output(self, *command):
        return subprocess.run(command, cwd=ROOT, env={**ENVIRONMENT, "EXAMPLES_FOLDER": str(self.folder)}, text=True,
                              capture_output=True, timeout=200, check=True).stdout

    def test_the_pages_have_the_present_layer_figures(self):
        self.output("tideline", "reproduce", "li2018-fig3", "--out", self.folder)
        self.output("tideline", "reproduce", "aaiot-fig2", "--table", "examples/tables/alexnet.json", "--out", self.folder)
        for name in ("li2018-fig3.svg", "li2018-fig3-generated.svg", "aaiot-fig2a.svg", "aaiot-fig2b.svg"):
            self.assertTrue((self.folder / name).read_text() == (ROOT / "docs/papers/figures" / name).read_text(),
                            f"{name} is stale: run `make figures FIGURES=layers`")
        # AlexNet's first layer makes 96 maps of 27 x 27 values from an image of 227 x 227 x 3.
        ratio = re.search(r"^AlexNet,1,([\d.]+)", (self.folder / "li2018-fig3.csv").read_text(), re.M)[1]
        self.assertAlmostEqual(float(ratio), 96 * 27 * 27 / (227 * 227 * 3), places=4)

    def test_each_example_is_listed_and_one_runs(self):
        listed = (ROOT / "examples/README.md").read_text()
        for name in self.output("examples/run", "--help").split("Examples:")[1].split():
            self.assertRegex(listed, rf"`{name}[` ]")
        self.assertRegex(self.output("examples/run", "schedule"), r"(?s)deployed +1 of 11.*deployed +10 of 11")


if __name__ == "__main__":
    unittest.main()
