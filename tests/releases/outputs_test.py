#!/usr/bin/python3
"""Today's program has every option, key, column position, exit code, route and topic of the released ones.

    outputs_test.py                    compares $TIDELINE_BINARY with each outputs/COMMIT.json
    outputs_test.py --record COMMIT    writes that file from $TIDELINE_BINARY, the released program

A fact that is lost on purpose needs a line in outputs/corrections.txt.
"""
import fnmatch
import json
import os
import pathlib
import sys
import tempfile
import unittest

from observations import observe

BINARY = os.path.abspath(os.environ["TIDELINE_BINARY"])
OUTPUTS = pathlib.Path(__file__).resolve().parent / "outputs"
# Only what each of these runs shows is recorded.
RECORDED_RUNS = 2


def observe_once():
    with tempfile.TemporaryDirectory() as folder:
        return observe(BINARY, pathlib.Path(folder))


def record(commit):
    runs = [observe_once() for _ in range(RECORDED_RUNS)]
    facts = {name: sorted(set.intersection(*(run.get(name, set()) for run in runs))) for name in sorted(runs[0])}
    lines = (f"{json.dumps(name)}: {json.dumps(each)}" for name, each in facts.items() if each)
    (OUTPUTS / f"{commit}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


class ReleasedOutputs(unittest.TestCase):
    maxDiff = None

    def test_nothing_is_lost(self):
        today = observe_once()
        lost = {f"{path.stem}: {name}: {fact}" for path in OUTPUTS.glob("*.json")
                for name, facts in json.loads(path.read_text()).items() for fact in set(facts) - today.get(name, set())}
        lines = (OUTPUTS / "corrections.txt").read_text().splitlines()
        corrections = {line: fnmatch.filter(lost, line.replace("[]", "[[]]")) for line in lines if line and line[0] != "#"}
        self.assertEqual(sorted(lost.difference(*corrections.values())), [], "lost, and not in outputs/corrections.txt")
        self.assertEqual([line for line, matches in corrections.items() if not matches], [], "corrections that match nothing")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--record"]:
        record(sys.argv[2])
    else:
        unittest.main()
