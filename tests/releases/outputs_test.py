#!/usr/bin/env python3
"""Today's program has every option, key, column position, exit code, route, header and topic of the released ones, and reads
the inputs that they read.

    outputs_test.py                    compares $TIDELINE_BINARY with each outputs/COMMIT.json
    outputs_test.py --record COMMIT    writes that file from $TIDELINE_BINARY, the released program
    outputs_test.py --record-inputs COMMIT    adds to it what that program makes of the files in inputs/

A fact that is lost on purpose needs a line in outputs/corrections.txt. Those of outputs/unreliable.txt are not recorded.
"""
import fnmatch
import json
import pathlib
import sys
import tempfile
import unittest

from accepted_inputs import observe_inputs
from observations import needs_training, observe, observe_training
from harness import BINARY, frozen_costs

OUTPUTS = pathlib.Path(__file__).resolve().parent / "outputs"
# Only what each of these runs shows is recorded.
RECORDED_RUNS = 2


def observe_once(observer):
    with tempfile.TemporaryDirectory() as folder:
        return observer(BINARY, pathlib.Path(folder))


def record(commit):
    runs = [observe_once(observe) | observe_once(observe_training) for _ in range(RECORDED_RUNS)]
    common = {name: set.intersection(*(run.get(name, set()) for run in runs)) for name in sorted(runs[0])}
    write_record(commit, {name: {fact for fact in each if is_reliable(name, fact)} for name, each in common.items()})
    record_inputs(commit)


def record_inputs(commit):
    write_record(commit, json.loads((OUTPUTS / f"{commit}.json").read_text()) | observe_once(observe_inputs))


def write_record(commit, facts):
    lines = (f"{json.dumps(name)}: {json.dumps(sorted(each))}" for name, each in sorted(facts.items()) if each)
    (OUTPUTS / f"{commit}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


def is_reliable(name, fact):
    return not any(matches("unreliable.txt", [f"{name}: {fact}"]).values())


def matches(file, facts):
    """The facts that each pattern of the file matches."""
    lines = (OUTPUTS / file).read_text().splitlines()
    return {line: fnmatch.filter(facts, line.replace("[]", "[[]]")) for line in lines if line and line[0] != "#"}


def recorded_facts():
    """The observation and the fact, by the text that a correction matches."""
    return {f"{path.stem}: {name}: {fact}": (name, fact) for path in OUTPUTS.glob("*.json")
            for name, facts in json.loads(path.read_text()).items() for fact in facts}


def observer_of(name):
    return observe_inputs if name.startswith("input ") else observe_training if needs_training(name) else observe


def assert_nothing_is_lost(test, observer):
    today = observe_once(observer)
    recorded = {text: each for text, each in recorded_facts().items() if observer_of(each[0]) is observer}
    lost = {text for text, (name, fact) in recorded.items() if fact not in today.get(name, ())}
    corrections = matches("corrections.txt", recorded)
    test.maxDiff = None
    test.assertTrue(recorded)
    test.assertEqual(sorted(lost.difference(*corrections.values())), [], "lost, and not in outputs/corrections.txt")
    test.assertEqual([line for line, facts in corrections.items() if facts and lost.isdisjoint(facts)], [],
                     "corrections of facts that are not lost")


def setUpModule():
    unittest.enterModuleContext(frozen_costs())


class ReleasedOutputs(unittest.TestCase):
    def test_nothing_is_lost(self):
        assert_nothing_is_lost(self, observe)

    def test_each_correction_matches_a_recorded_fact(self):
        self.assertEqual([line for line, facts in matches("corrections.txt", recorded_facts()).items() if not facts], [])


class AcceptedInputs(unittest.TestCase):
    def test_nothing_is_lost(self):
        assert_nothing_is_lost(self, observe_inputs)


class Training(unittest.TestCase):
    """The facts that need tideline-train."""

    def test_nothing_is_lost(self):
        assert_nothing_is_lost(self, observe_training)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--record"]:
        with frozen_costs():
            record(sys.argv[2])
    elif sys.argv[1:2] == ["--record-inputs"]:
        record_inputs(sys.argv[2])
    else:
        unittest.main()
