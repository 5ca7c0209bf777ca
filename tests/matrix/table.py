"""The cells of source x executor x gate x entry point, and what each must do.

A cell equals the reference unless a rule matches it. A new value of a dimension is therefore tested with all others.
"""
import collections
import dataclasses
import itertools
import typing

SOURCES = ("folder", "camera", "standard input", "HTTP", "node camera")
EXECUTORS = ("cuts", "tiles", "strips", "deadline", "group")
GATES = ("no gate", "motion filter", "picture cache", "feature cache", "early exit", "filter model")
ENTRY_POINTS = ("run", "local run", "multiview", "local fleet", "fleet up", "library")

RUNS, FLEETS = ("run", "local run"), ("local fleet", "fleet up")
TILED = ("tiles", "strips")
NODE_GATES = ("feature cache", "early exit")

EQUAL = "works"
NOTED = "gate off, with a note"  # the results equal the reference without the gate
REFUSED = "refused"  # with exit code 3
ABSENT = "no such option"


class Cell(typing.NamedTuple):
    source: str
    executor: str
    gate: str
    entry_point: str

    @property
    def name(self):
        """Also the name of its task and its camera."""
        return "_".join(self).replace(" ", "-").lower()

    @property
    def rules(self):
        """Those that decide its outcome. Of several refusals the product may give any."""
        matching = [rule for rule in RULES if rule.matches(self)]
        return [rule for rule in matching if rule.outcome == matching[0].outcome]

    @property
    def outcome(self):
        return next((rule.outcome for rule in self.rules), EQUAL)

    def pairs(self):
        return set(itertools.combinations(self, 2))


@dataclasses.dataclass(frozen=True)
class Rule:
    """It matches the cells that have one of its values in each dimension."""
    outcome: str
    reason: str
    message: str = ""  # a regular expression for the refusal or the note
    sources: tuple = SOURCES
    executors: tuple = EXECUTORS
    gates: tuple = GATES
    entry_points: tuple = ENTRY_POINTS

    @property
    def values(self):
        return self.sources, self.executors, self.gates, self.entry_points

    def matches(self, cell):
        return all(value in values for value, values in zip(cell, self.values))


def other_than(values, *excluded):
    return tuple(value for value in values if value not in excluded)


# By outcome: the first that matches decides.
RULES = (
    Rule(ABSENT, "`--input` takes files or a camera", sources=other_than(SOURCES, "folder", "camera"), entry_points=RUNS),
    Rule(ABSENT, "The caller supplies the frames", sources=other_than(SOURCES, "folder"), entry_points=("library",)),
    Rule(ABSENT, "It takes `--input` or `--cameras`", sources=other_than(SOURCES, "folder", "node camera"),
         entry_points=("multiview",)),
    Rule(ABSENT, "It runs only groups", executors=other_than(EXECUTORS, "group"), entry_points=("multiview",)),
    Rule(ABSENT, "A task's `deadline` decides admission, not the exit", executors=("deadline",), entry_points=FLEETS),
    Rule(REFUSED, "Use `multiview` or a fleet", "multi-view model.*`tideline multiview`", executors=("group",),
         entry_points=(*RUNS, "library")),
    Rule(REFUSED, "Devices read their own cameras", "devices.*own cameras", sources=other_than(SOURCES, "node camera"),
         executors=("group",), entry_points=FLEETS),
    Rule(REFUSED, "The images stay on the devices", "a group does not support the gate", executors=("group",),
         gates=other_than(GATES, "no gate", "early exit"), entry_points=("multiview", *FLEETS)),
    Rule(REFUSED, "These gates need a plan with cuts", "tiles.* with early exits (and|or) feature caches", executors=TILED,
         gates=NODE_GATES),
    Rule(REFUSED, "The deadline chooses the exit", "(--deadline|`exit_deadline`).*exits and feature caches", executors=("deadline",),
         gates=NODE_GATES),
    Rule(NOTED, "Requests name no camera", "the motion filter cannot be used", sources=("HTTP",), gates=("motion filter",)),
)

CELLS = [Cell(*values) for values in itertools.product(SOURCES, EXECUTORS, GATES, ENTRY_POINTS)]


def covering_subset():
    """Every pair of values that has a working cell, in a working cell. Then every rule at each of its entry points, and the
    remaining pairs."""
    def features(cell):
        return cell.pairs() | {(rule, cell.entry_point) for rule in cell.rules if len(cell.rules) == 1}

    chosen, covered = [], set()
    for outcome in (EQUAL, NOTED, REFUSED):
        candidates = {cell: features(cell) for cell in CELLS if cell.outcome == outcome}
        while candidates[best := max(candidates, key=lambda cell: len(candidates[cell] - covered))] - covered:
            chosen.append(best)
            covered |= candidates[best]
    return chosen


def counts(cells):
    found = collections.Counter(cell.outcome for cell in cells)
    return ", ".join(f"{outcome}: {found[outcome]}" for outcome in (EQUAL, NOTED, REFUSED, ABSENT))


def markdown():
    """The rules, as docs/reference/commands.md has them."""
    def text(values, dimension):
        if values == dimension:
            return "any"
        excluded = other_than(dimension, *values)
        return ", ".join(values) if len(values) <= len(excluded) else f"all but {', '.join(excluded)}"

    rows = [("Source", "Executor", "Gate", "Entry point", "Outcome", "Reason")]
    rows += [(*map(text, rule.values, (SOURCES, EXECUTORS, GATES, ENTRY_POINTS)), rule.outcome, rule.reason) for rule in RULES]
    lines = [f"| {' | '.join(row)} |\n" for row in rows]
    return lines[0] + "|---" * len(rows[0]) + "|\n" + "".join(lines[1:])
