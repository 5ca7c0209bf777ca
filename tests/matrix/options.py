#!/usr/bin/env python3
"""Every option at every entry point: it has its effect on real nodes, or is refused with the reason of the tables.

The cells come from docs/reference/commands.md, which task_test keeps equal to the tables of options and rules.
"""
import argparse
import collections
import dataclasses
import functools
import json
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import numpy
from checks import require
from harness import BINARY, ROOT, Failure
from matrix import PAGE
from option_runs import DETECTOR, ENTRIES, EVENTS, FLEET, LIBRARY, RUN, SERVE, WATCH, Outcome, Task, command, observe, pairs
from option_sessions import SESSIONS
from option_site import BOXES, CUT_BYTES, OFFSETS, PIXELS, SIZE, VIDEO_FRAMES, Site

COLUMNS = dict(zip(("run", "serve", "detector", "C++, Python", "watch", "Fleet"), ENTRIES, strict=True))
# Flags of the command itself, which have the name of an option.
OWN_FLAGS = {("rate", WATCH), ("profile-time", WATCH), ("timeout", DETECTOR), ("tolerance", WATCH), ("tolerance", FLEET),
             ("source", FLEET)}
RUN_OWN = ("--deadline", "--rate", "--tolerance")


@dataclasses.dataclass
class Recipe(Task):
    """Runs at each entry point of `at` that has all of its options."""
    effect: Callable = lambda _: True
    computed_by: str = "full"
    error: str | None = None  # instead of a result
    at: tuple = ENTRIES


def cut_behind(block, share=1.0):
    return lambda seen: abs(seen.sent / (share * CUT_BYTES[block]) - 1) < 0.25


def second_results(seen):
    seconds = [box.get("then") for box in seen.boxes]
    return [each and (each.get("skipped") or each["classes"][0]["label"]) for each in seconds]


def has_selected_crops(seen):
    """The padded crop is 32 pixels wide, and the white square in it 24."""
    return (second_results(seen) == ["beside", None, "max_boxes", None]
            and abs(seen.boxes[0]["then"]["classes"][0]["score"] - (24 / 32) ** 2) < 0.05)


def has_stored_results(seen: Outcome) -> bool:
    return any(file.startswith("results/") for file in seen.files)


def is_early(event: dict[str, Any]) -> bool:
    return event.get("exit") == "early"


# Neither role has a default in the cluster `parties`.
PRIVATE = {"private": True, "server": "server", "dealer": "helper"}
THEN, ACCURACY = {"then": "second.onnx"}, {"min-accuracy": 0.85}
TILE_BYTES = PIXELS.astype(numpy.float32).nbytes / 4
RECIPES = [
    Recipe({}, effect=cut_behind("a")),
    Recipe({"plan": "b.plan"}, effect=cut_behind("b")),
    Recipe({"plan": "local.plan"}, "exits", None, computed_by="exit", at=(RUN, SERVE, LIBRARY)),
    Recipe({"plan": "local.plan"}, cluster=None, error="made for another model", at=(RUN, DETECTOR)),
    Recipe({"plan": "b.plan"}, cluster=None, error="needs .*cluster", at=(RUN, LIBRARY)),
    Recipe({"profile": ["gateway=net-front.json", "server=net-back.json"]}, cluster="bare", effect=cut_behind("a")),
    Recipe({"measure-here": True, "profile-time": "0.1"}, cluster="bare",
           effect=lambda seen: not any("-server-" in file for file in seen.files)),
    Recipe({"profile-out": "out/net.json", "profile-time": "0.1"}, cluster="bare",
           effect=lambda seen: "out/net.json" in seen.files),
    Recipe({"planner": "native"}, effect=lambda seen: seen.requests["gateway"] and not seen.sent),
    Recipe({"cuts": 5}, effect=cut_behind("b")),
    Recipe({"cuts": "b", "adapt": True}, effect=cut_behind("b")),
    Recipe({"objective": "upload"}, effect=lambda seen: seen.requests["gateway"] and not seen.sent),
    Recipe({"tolerance": 0.01}, effect=cut_behind("a", 0.5)),
    # An exception from the table: the library allows both, and the cuts win.
    Recipe({"plan": "b.plan", "cuts": 6}, effect=cut_behind("c"), at=(LIBRARY,)),
    Recipe({"allowed-cuts": [6]}, effect=cut_behind("c"), at=(FLEET,)),
    Recipe({"exit": "early"}, "exits", computed_by="exit", effect=lambda seen: all(map(is_early, seen.events))),
    Recipe({"exit": "late"}, "exits", error="exits of model.yaml are: early", at=(WATCH, FLEET)),
    Recipe({"exit": "early", "tiles": "2x2"}, "exits", "tiled", computed_by="exit", effect=lambda seen: seen.sent, at=(FLEET,)),
    Recipe(THEN | {"tiles": "2x2"}, cluster="tiled", effect=lambda seen: second_results(seen) == ["beside"] * 4,
           at=(WATCH, FLEET)),
    Recipe({"source": "server"}, effect=lambda seen: seen.requests["server"] and not seen.requests["gateway"],
           at=(RUN, SERVE, DETECTOR, LIBRARY)),
    Recipe({"source": "gateway"}, effect=cut_behind("a"), at=(WATCH,)),
    Recipe({"result-to": "server"}, effect=has_stored_results),
    Recipe({"result-to": "server", "tiles": "2x2"}, cluster="tiled", effect=has_stored_results),
    Recipe({"tiles": "2x2"}, cluster="storing", effect=has_stored_results, at=(WATCH, FLEET)),
    Recipe({"tiles": "2x2", "work-stealing": {"gateway": "server"}, "rate": 0.2}, cluster="storing", results=1,
           effect=has_stored_results, at=(FLEET,)),
    Recipe({"tiles": "2x2"}, cluster="tiled", more_sources=("yard",), effect=lambda seen: seen.sent, at=(WATCH,)),
    Recipe({"tiles": "2x2", "limit": "upload=1MB"}, cluster="tiled", effect=lambda seen: seen.sent, at=(RUN,)),
    Recipe({"tiles": "2x2", "limit": "upload=1kB"}, cluster="tiled", error="above the limit", at=(RUN,)),
    Recipe({"tiles": "2x2"}, cluster="tiled", effect=lambda seen: abs(seen.sent - TILE_BYTES) < 100),
    Recipe({"split": True}, cluster="fast", effect=lambda seen: seen.sent),
    Recipe({"codec": "fp16"}, effect=cut_behind("a", 0.5)),
    Recipe({"codec": "fp16", "adapt": True}, effect=cut_behind("a", 0.5)),
    Recipe({"codec": "fp16,fp16", "adapt": True}, error="one codec for all hops"),
    Recipe({"codec": "fp16", "tiles": "2x2"}, cluster="tiled", effect=lambda seen: abs(seen.sent - TILE_BYTES / 2) < 200),
    Recipe({"codec": "fp16", "tiles": "strips"}, cluster="tiled", error="errors would add up", at=(RUN, LIBRARY, FLEET)),
    Recipe({"codec": "jpeg:75", "tiles": "2x2"}, cluster="tiled", error="encodes images", at=(RUN, FLEET)),
    # tests/e2e/scaled_video_test.py has a scene that is long enough.
    # No fit is needed to start; tests/e2e/loss_budget_test.py has the lossy options.
    Recipe({"max-loss": "3%"}, effect=cut_behind("a")),
    Recipe({"max-loss": "3%", "following": "off"}, cluster=None, at=(RUN,)),
    Recipe({"max-loss": "3%"}, cluster=None, at=(SERVE, DETECTOR, LIBRARY)),
    Recipe({"max-loss": "3%", "following": "off"}, effect=cut_behind("a"), at=ENTRIES[1:]),
    Recipe({"max-loss": "3%", "keep-on-source": 5}, effect=cut_behind("b"), at=(LIBRARY, FLEET)),
    Recipe({"max-loss": "3%"} | THEN, effect=lambda seen: any(second_results(seen)), at=(LIBRARY, FLEET)),
    Recipe({"keep-on-source": 5}, effect=cut_behind("b")),
    # tests/devices runs on those that need further libraries.
    Recipe({"device": "cpu"}, cluster=None),
    Recipe({"device": "cuda:99"}, cluster=None, error="cannot use device cuda:99", at=(RUN, LIBRARY)),
    Recipe({"limit": "leakage=0.5"}, effect=cut_behind("c")),
    Recipe({"limit": "leakage=0.5", "leakage-file": "net-b.leakage.json"}, effect=cut_behind("b")),
    # A fixed plan takes the fastest variant. Re-planning keeps the full model, unless it misses a deadline or a rate.
    Recipe(ACCURACY, "varied", "slow", results=1, computed_by="variant", at=(RUN, LIBRARY, WATCH, FLEET)),
    Recipe(ACCURACY | {"adapt": True, "switch-interval": "1h"}, "varied"),
    Recipe(ACCURACY | {"switch-interval": "1h"}, "varied", at=(SERVE, DETECTOR)),
    Recipe(ACCURACY | {"deadline": "20s"}, "varied", "slow", computed_by="variant", at=(SERVE, DETECTOR, FLEET)),
    Recipe({"deadline": "20s"}, cluster="slow", error="cannot run|deadline", at=(WATCH,)),
    Recipe(ACCURACY | {"rate": 5}, "varied", "slow", computed_by="variant", at=(SERVE, DETECTOR, FLEET)),
    Recipe(ACCURACY | {"adapt": True, "deadline": "20s"}, "varied", "slow", computed_by="variant", at=(LIBRARY,)),
    Recipe(ACCURACY | {"adapt": True, "rate": 5}, "varied", "slow", computed_by="variant"),
    Recipe({"deadline": "20s"}, "exits", "slow", computed_by="exit", at=(RUN,)),
    Recipe({"exit-deadline": "20s"}, "exits", "slow", computed_by="exit"),
    Recipe({"exit-deadline": "20s", "codec": "raw+zstd"}, "exits", effect=lambda seen: 0 < seen.sent < CUT_BYTES["a"] / 2),
    Recipe(PRIVATE | THEN, cluster="parties",
           effect=lambda seen: second_results(seen) == ["beside"] * 4 and not seen.sent and not seen.requests["gateway"]),
    Recipe(PRIVATE | THEN | {"frames": {"camera": "door"}}, cluster="parties", at=(FLEET,),
           effect=lambda seen: second_results(seen) == ["beside"] * 4 and not seen.sent and seen.requests["gateway"]),
    Recipe(PRIVATE, cluster="parties",
           effect=lambda seen: seen.requests["server"] and not seen.sent and not seen.requests["gateway"]),
    Recipe(PRIVATE | {"frames": {"camera": "door"}}, cluster="parties", results=1, at=(FLEET,),
           effect=lambda seen: seen.requests["server"] and not seen.sent and seen.requests["gateway"]),
    Recipe({"timeout": "50ms", "cuts": 5}, cluster="far", error="deadline|timed out", at=(RUN, LIBRARY)),
    Recipe({"timeout": "0.001ms"}, cluster=None, error="deadline|timed out|timeout", at=(SERVE,)),
    Recipe({"in-flight": 3}, effect=lambda seen: seen.report["in_flight"] == 3),
    Recipe({"camera-timeout": "300ms"}, source="late", error="not responded for 0.3 s"),
    Recipe({"hwaccel": "vaapi:/dev/null"}, source="long.mp4", effect=lambda seen: "vaapi:/dev/null is not used" in seen.log),
    Recipe({"drop": "none"}, source="short.mp4", results=VIDEO_FRAMES,
           effect=lambda seen: [event.get("position_ms") for event in seen.events] == [100 * n for n in range(VIDEO_FRAMES)]),
    Recipe({"events": EVENTS, "zone": "middle=0.3,0.3,0.7,0.3,0.7,0.7,0.3,0.7"}, results=5,
           effect=lambda seen: [box.get("zones") or None for box in seen.boxes] == [["middle"], None, None, None]),
    Recipe({"events": EVENTS}, effect=lambda seen: seen.events, at=(SERVE,)),
    Recipe({"answers": EVENTS}, effect=lambda seen: seen.events),
    Recipe(THEN | {"then-classes": "cat", "then-score": 0.4, "then-pad": 0.5, "then-max-boxes": 1}, effect=has_selected_crops),
    Recipe(THEN | {"then-config": "named.yaml"}, cluster=None, effect=lambda seen: second_results(seen) == ["named"] * 4),
    Recipe(THEN | {"then-cuts": 3}, cluster="fast", effect=lambda seen: seen.sent and second_results(seen) == ["beside"] * 4),
]
# A valid value of each option.
VALUES = {name: value for recipe in RECIPES for name, value in pairs(recipe.options)}
# Features of the conflicts that are not just the name of an option.
FEATURES = {"any --limit but leakage": {"limit": "upload=1MB"}, "--limit leakage": {"limit": "leakage=0.5"},
            "--result-to nowhere": {"result-to": "nowhere"}, "--verify": {"verify": True},
            "--save-output": {"save-output": "saved"}, "node": {"node": "server"}, "a lossy --codec": {"codec": "fp16"},
            "a second model off the source": THEN | {"then-cuts": 3}}
OTHER_KEYS = {("verify", RUN), ("save-output", RUN), ("node", FLEET), ("frames", FLEET), ("work-stealing", FLEET),
              ("allowed-cuts", FLEET)}
# Features of models and sources. A fleet checks them before it loads a model, so there the graph need not fit its config.
WINDOW = {"window": {"length": 8, "hop": 8000}}
SOUND = {"input": {"type": "sound", "rate": 8000, **WINDOW}}
CACHE, CAMERA, SOURCES = {"cache": "features", "at": "c"}, {"camera": "door"}, {"gateway": 0.5, "server": 0.5}
TRAITS = {"the model's noise": Task({}, config={"noise": {"after": "a", "mechanism": "laplace", "epsilon": 300, "clip": 1}}),
          "early exits and feature caches": Task({}, config={"gates": [CACHE]}),
          "gates at the source": Task({}, config={"gates": [{"cache": "picture"}]}),
          "a model in this process": Task({}, cluster=None), "--cluster": Task({})}
FLEET_TRAITS = {
    "the model's state": Task({}, config={"state": [{"input": "before", "output": "after"}]}),
    "the model's variants": Task({}, "varied"),
    "a shared cache": Task({}, config={"gates": [CACHE | {"shared": "lobby"}]}),
    "an input size that follows the image": Task({}, config={"input": {"size": {"shortest": SIZE, "longest": SIZE, "multiple": 4}}}),
    "a model that takes sound": Task({}, config=SOUND),
    "a model that takes readings": Task({}, config={"input": {"fields": ["a"], **WINDOW}}),
    "a source of sound": Task({"frames": "short.mp4"}, config=SOUND),
    "a camera that a node reads": Task({"frames": CAMERA}),
    "video or key_frames": Task({"frames": CAMERA | {"video": "1Mbit/s"}}),
    "requests of unrelated clients": Task({"frames": {"listen": "127.0.0.1:27470"}}),
    "several sources": Task({"source": SOURCES}),
    "frames that several sources share": Task({"source": SOURCES, "frames": "short.mp4"}),
    "devices": Task({"devices": ["server"], "frames": CAMERA}),
    "a second model off the source": Task(THEN),
}
# These need another site or another second model, or only switch a gate off.
NOT_COVERED = {"via", "a source of tier device", "the crops of a first model", "a second model's shared cache",
               "the motion filter", "the silence gate"}


def table(title):
    """Its rows by column, without backticks."""
    text = (ROOT / PAGE).read_text().replace("`", "")
    lines = text[text.index(f"| {title} |"):].split("\n\n")[0].splitlines()
    head, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in lines)
    return [dict(zip(head, row, strict=True)) for row in rows]


def names_in(text):
    return re.findall(r"--([a-z-]+)", text)


OPTIONS = table("Option")
PRESENT = {(name, entry): row for row in OPTIONS for name in names_in(row["Option"])
           for column, entry in COLUMNS.items() if row[column] == "yes"}
del PRESENT["answers", LIBRARY]  # Only flags and fleets were released with this former name.


def spelled(text, entry):
    if entry == RUN:
        return text.replace("--exit-deadline", "--deadline")
    plurals = {LIBRARY: ("profile", "codec", "limit", "zone"), FLEET: ("zone",)}.get(entry)
    return re.sub(r"--([a-z-]+)", lambda flag: flag[1].replace("-", "_") + "s" * (flag[1] in plurals), text) if plurals else text


def check_recipe(entry, recipe, site):
    lines = []
    try:
        seen = observe(site, entry, recipe, lines)
    except Failure as failure:
        text = "\n".join([str(failure), *lines[-10:]])
        return require(recipe.error and re.search(recipe.error, text), text)
    require(not recipe.error, f"expected the error '{recipe.error}': {seen}")
    found = [[*(box[key] / SIZE for key in ("x1", "y1", "x2", "y2")), box["score"], box["class"]] for box in seen.boxes]
    expected = numpy.add(BOXES, [0, 0, 0, 0, PIXELS.mean() / 255 + OFFSETS[recipe.computed_by], 0])
    require(len(found) == len(BOXES) and numpy.allclose(found, expected, atol=0.01),
            f"not the result of the {recipe.computed_by} model: {seen}")
    return require(recipe.effect(seen), f"no effect: {seen}")


def check_refusal(entry, task, messages, site):
    """`messages`: the accepted pairs of exit code and text."""
    file = site.folder / f"{task.model}.yaml"
    config = file.read_text()
    file.write_text(json.dumps(task.config if "input" in task.config else json.loads(config) | task.config))
    try:
        done = site.call(*command(site, entry, task), exit_code=None)
    finally:
        file.write_text(config)
    require(any(done.returncode == code and text in done.stderr.replace("`", "") for code, text in messages),
            f"exit code {done.returncode}: {done.stderr}expected one of {messages}")


def cell(kind, check, entry, task, *arguments):
    return f"{kind} {entry} {'+'.join(task.options | task.config) or 'defaults'}", functools.partial(check, entry, task, *arguments)


def working_cells():
    runs = [(entry, recipe) for recipe in RECIPES for entry in recipe.at
            if all((name, entry) in PRESENT.keys() | OTHER_KEYS for name in recipe.options)]
    missing = PRESENT.keys() - {(name, entry) for entry, recipe in runs for name in recipe.options}
    require(not missing, f"add a recipe for {sorted(missing)}")
    return [cell("works", check_recipe, *run) for run in runs] + SESSIONS


def absent_cells():
    """An option is also absent for the reason of the one that it needs."""
    reasons = {(name, COLUMNS[column]): row["Reason"] for row in reversed(table("Absent options"))
               for name in names_in(row["Absent options"]) for column in row["From"].split("; ")}
    for name, needs in {names_in(row["Option"])[0]: row["Needs"][2:] for row in OPTIONS}.items():
        for entry in ENTRIES:
            if (name, entry) not in PRESENT.keys() | OWN_FLAGS:
                reason = reasons.get((name, entry)) or reasons.get((needs, entry))
                require(reason, f"--{name} is absent from {entry} without a reason")
                code = 3 if entry in (LIBRARY, FLEET) else 2
                yield cell("absent", check_refusal, entry, Task({name: VALUES[name]}), [(code, reason)])


def task_with(feature, entry):
    """None if this entry point cannot ask for the feature. In `run`, the flags of RUN_OWN exclude no plan."""
    if entry == FLEET and feature in FLEET_TRAITS:
        return FLEET_TRAITS[feature]
    if feature in TRAITS:
        return TRAITS[feature] if entry != FLEET or TRAITS[feature].cluster else None
    if feature in (NOT_COVERED | FLEET_TRAITS.keys()) - FEATURES.keys() or (entry == RUN and feature in RUN_OWN):
        return None
    require(feature in FEATURES or feature[2:] in VALUES, f"add '{feature}' to FEATURES or TRAITS")
    options = FEATURES.get(feature) or {feature[2:]: VALUES[feature[2:]]}
    model = "varied" if "min-accuracy" in options else "exits" if "exit-deadline" in options else "net"
    return Task(options, model) if all((name, entry) in PRESENT.keys() | OTHER_KEYS for name in options) else None


def conflict_cells():
    on_node = ", in a camera that a node reads"
    for row in table("Feature"):
        subject, scope = re.fullmatch(r"(.*?)(, in .*|, without .*| \(gate\))?", row["Feature"]).groups()
        for other in row["Cannot be used with"].split("; "):
            # Every cell has a cluster; tests/e2e/scaled_video_test.py has the rule for a model without one.
            for entry in {", in a fleet": (WATCH, FLEET), on_node: (FLEET,), " (gate)": (RUN, LIBRARY),
                          ", in a model in this process": ()}.get(scope, ENTRIES):
                first, second = task_with(subject, entry), task_with(other, entry)
                if not first or not second or (entry, subject, other) == (LIBRARY, "--plan", "--cuts"):
                    continue
                config = first.config | second.config
                # A service keeps running when a model cannot be deployed.
                if config and entry in (SERVE, DETECTOR):
                    continue
                # model.yaml itself refuses variants beside noise and caches.
                model = "net" if config.keys() & {"noise", "gates"} else first.model if second.model == "net" else second.model
                a, b = spelled(subject, entry), spelled(other, entry)
                code = 2 if other == "a lossy --codec" and entry != LIBRARY else 3
                messages = [(code, f"{a} cannot be used with {b}: {spelled(row['Reason'], entry)}"),
                            (2, f"{a} excludes {b}"), (2, f"{b} excludes {a}")]
                if entry == WATCH and config:  # it checks the model in the fleet that it writes
                    messages.append((3, spelled(messages[0][1], FLEET)))
                if scope == " (gate)":  # the planner may refuse it first
                    messages.append((3, f"{b} cannot be used with {a}"))
                task = Task(first.options | second.options, model, first.cluster and second.cluster, config=config)
                if scope == on_node:
                    task.options = {"frames": CAMERA} | task.options
                # These are checked behind the roles of the nodes, or behind the first model's plan.
                if "private" in task.options:
                    task.options, task.cluster = task.options | {"server": "server", "dealer": "helper"}, "parties"
                    if other == "a second model off the source":  # without a pin, it stays
                        task.options |= {"then-node": "server"}
                if "then-cuts" in task.options and config:
                    task.options, task.cluster = task.options | {"measure-here": True, "profile-time": "0.02"}, "bare"
                yield cell("conflict", check_refusal, entry, task, messages)


def dependent_cells():
    """The last two columns. A fleet's syntax implies what its keys need, and the dashboard of `watch` takes events."""
    for (name, entry), row in PRESENT.items():
        if name != names_in(row["Option"])[0]:
            continue
        option = {name: VALUES[name]}
        if row["Needs"] and entry != FLEET and (entry, row["Needs"]) != (WATCH, "--events"):
            yield cell("needs", check_refusal, entry, Task(option, cluster=None),
                       [(3, spelled(f"--{name} needs {row['Needs']}", entry))])
        if not row["With --private"] and ("private", entry) in PRESENT and (entry, row["Needs"]) != (FLEET, "--then"):
            yield cell("conflict", check_refusal, entry, Task({"private": True} | option),
                       [(3, spelled(f"--{name} cannot be used with --private", entry))])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pattern", nargs="?", default="", help="run the cells whose name matches, such as 'works serve'")
    parser.add_argument("--python", help="run only the library's cells, through the package that this interpreter has")
    arguments = parser.parse_args()
    cells = [(name, check) for name, check in (*working_cells(), *absent_cells(), *conflict_cells(), *dependent_cells())
             if re.search(arguments.pattern, name) and (not arguments.python or name.split()[1] == LIBRARY)]
    require(cells, "no cell matches")
    failed = []
    with tempfile.TemporaryDirectory(prefix="tideline-options-") as folder, Site(BINARY, pathlib.Path(folder)) as site:
        site.python = arguments.python
        site.start()
        for name, check in cells:
            try:
                check(site)
            except (Failure, OSError, subprocess.TimeoutExpired) as failure:
                failed.append(name)
                print(f"FAILED {name}: {failure}")
    print(dict(collections.Counter(name.split()[0] for name, _ in cells)))
    return f"{len(failed)} of {len(cells)} cells failed: {', '.join(failed)}" if failed else None


if __name__ == "__main__":
    sys.exit(main())
