"""Holds the events, the report or the refusal of one cell against its expectation."""
import itertools
import json
import re

from harness import Failure
from models import DEVICES, EXIT, FRAMES, FRONT_END, TOLERANCE, confidence, score_of
from table import NOTED, TILED
from testbed import GATE_MARKS, TILES_OPTION

REPEATING_GATES = ("motion filter", "picture cache", "feature cache")
# More results of one frame than can be in flight: a gate that has repeated none of them never will.
COMPUTED_MAX = 100


def require(condition, message):
    if not condition:
        raise Failure(message)


def check_refusal(cell, done):
    require(done.returncode == 3, f"expected exit code 3, got {done.returncode}: {done.stderr}")
    require(any(re.search(rule.message, done.stderr) for rule in cell.rules), f"the refusal gives another reason: {done.stderr}")


class Results:
    """The events of a cell. It is complete when each frame has had the result and the marks that prove its features."""

    def __init__(self, cell, testbed):
        self.cell, self.testbed = cell, testbed
        self.gate = "no gate" if cell.outcome == NOTED else cell.gate
        self.file = testbed.folder / f"{cell.name}.jsonl"
        self.count, self.computed, self.proven, self.nodes = 0, dict.fromkeys(FRAMES, 0), set(), set()

    def next_frame(self):
        """The first that is not proven yet; None when all are."""
        return next((frame for frame in FRAMES if frame not in self.proven), None)

    def new_events(self):
        lines = self.file.read_text().split("\n")[self.count:-1] if self.file.exists() else []
        self.count += len(lines)
        return map(json.loads, lines)

    def expected(self, view):
        """The score, `exit`, and the filter model's `gate`. A view is the frame of each device, or a single frame."""
        references = self.testbed.references
        if self.cell.executor == "group":
            whole, early = references.group[view], references.group_early[view]
        else:
            whole, early = references.whole[view[0]], references.early[view[0]]
        if self.gate == "filter model" and references.small[view[0]] <= references.filter_threshold:
            return references.small[view[0]], None, GATE_MARKS[self.gate]
        is_confident = self.gate == "early exit" and confidence(early) >= self.testbed.exit_threshold(self.cell)
        return (early, EXIT, None) if is_confident or self.cell.executor == "deadline" else (whole, None, None)

    def views(self, *frames):
        """All that the cameras may have had while they changed from one of these frames to the other."""
        return list(itertools.product(frames, repeat=len(DEVICES) if self.cell.executor == "group" else 1))

    def add(self, event, views):
        """`event` must be the result of one of `views`. Returns that view, unless the gate has yet to repeat it."""
        score = score_of(event["answer"])
        view = min(views, key=lambda view: abs(self.expected(view)[0] - score))
        reference, exit_name, gate = self.expected(view)
        require(abs(score - reference) <= TOLERANCE, f"the reference of {view} is {reference}: {event}")
        is_repeated = self.gate in REPEATING_GATES and event.get("repeated", False)
        marks = (exit_name, GATE_MARKS[self.gate] if is_repeated else gate, is_repeated)
        require((event.get("exit"), event.get("gate"), event.get("repeated", False)) == marks,
                f"expected exit, gate and repeated to be {marks}: {event}")
        if not event.get("gate"):
            self.nodes.update(event["nodes"])
            if self.cell.executor in ("cuts", "deadline"):
                require(event["nodes"] == ["gateway", "server"], f"the model was not split: {event}")
        if is_repeated or self.gate not in REPEATING_GATES:
            return view
        self.computed[view[0]] += 1
        require(self.computed[view[0]] <= COMPUTED_MAX, f"the gate never repeats frame {view[0]}")
        return None

    def add_of_frame(self, event, frame, view=None):
        if self.add(event, [view or (frame,)]):
            self.proven.add(frame)

    def add_of_camera(self, event):
        """The camera shows next_frame(). Results of the frame before may still arrive, and a busy device may be left out."""
        if self.cell.executor == "group" and event.get("missing"):
            return
        shown = min(len(self.proven), FRAMES[-1])
        if self.add(event, self.views(max(shown - 1, 0), shown)) == self.views(shown)[0]:
            self.proven.add(shown)

    def check_complete(self):
        require(self.next_frame() is None, f"none of {self.count} events has frame {self.next_frame()} with the expected marks")
        if self.cell.executor in TILED:
            require(self.nodes & set(DEVICES), f"no device has computed a tile: {self.nodes}")

    def check_counters(self, report):
        """Of `run`, or of a task in a fleet's status."""
        if self.gate != "no gate":
            used = [gate["gate"] for gate in report["gates"] if gate["answered"] > 0]
            require(used == [GATE_MARKS[self.gate]], f"the gate has counted no hit: {report['gates']}")

    def check_run_report(self, report):
        self.check_counters(report)
        kind = report.get("tiling", {}).get("kind")
        require(kind == (self.cell.executor if self.cell.executor in TILED else None), f"the plan's tiling is {kind}")
        deadline = report.get("deadline")
        require(bool(deadline) == (self.cell.executor == "deadline"), f"the deadline report is {deadline}")

    def check_task_status(self, task):
        if self.cell.executor != "group":
            self.check_counters(task)
        require((task.get("tiles") or None) == TILES_OPTION.get(self.cell.executor), f"the task's tiles are {task.get('tiles')}")
        if self.cell.executor == "cuts":
            require(task["cut"] == FRONT_END, f"the task is cut at {task['cut']}")
        expected = [rule.message for rule in self.cell.rules]
        require(len(task["notes"]) == len(expected) and all(map(re.search, expected, task["notes"])),
                f"expected the notes {expected}, got {task['notes']}")
