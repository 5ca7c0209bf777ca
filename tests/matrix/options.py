#!/usr/bin/python3
"""Every option at every entry point: it has its effect on real nodes, or is refused with the reason of the tables.

The cells come from docs/reference/feature-support.md, which task_test keeps equal to the tables of options and rules.
"""
import argparse
import collections
import dataclasses
import functools
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import numpy
from checks import require
from matrix import BINARY, PAGE, ROOT
from option_runs import DETECTOR, ENTRIES, EVENTS, FLEET, LIBRARY, RUN, SERVE, WATCH, Task, command, observe, pairs
from option_site import BOXES, CUT_BYTES, OFFSETS, PIXELS, SIZE, VIDEO_FRAMES, Site
from processes import Failure

COLUMNS = dict(zip(("run", "serve", "detector", "C++, Python", "watch", "Fleet"), ENTRIES, strict=True))
# Flags of the command itself, which have the name of an option.
OWN_FLAGS = {("rate", WATCH), ("profile-time", WATCH), ("timeout", DETECTOR)}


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


THEN, ACCURACY = {"then": "second.onnx"}, {"min-accuracy": 0.85}
TILE_BYTES = PIXELS.astype(numpy.float32).nbytes / 4
RECIPES = [
    Recipe({}, effect=cut_behind("a")),
    Recipe({"plan": "b.plan"}, effect=cut_behind("b")),
    Recipe({"profile": ["gateway=net-front.json", "server=net-back.json"]}, cluster="bare", effect=cut_behind("a")),
    Recipe({"measure-here": True, "profile-time": "0.1"}, cluster="bare",
           effect=lambda seen: not any("-server-" in file for file in seen.files)),
    Recipe({"profile-out": "out/net.json", "profile-time": "0.1"}, cluster="bare",
           effect=lambda seen: "out/net.json" in seen.files),
    Recipe({"planner": "native"}, effect=lambda seen: seen.requests["gateway"] and not seen.sent),
    Recipe({"cuts": 5}, effect=cut_behind("b")),
    # An exception from the table: the library allows both, and the cuts win.
    Recipe({"plan": "b.plan", "cuts": 6}, effect=cut_behind("c"), at=(LIBRARY,)),
    Recipe({"exit": "early"}, "exits", computed_by="exit"),
    Recipe({"result-to": "server"}, effect=lambda seen: any(file.startswith("results/") for file in seen.files)),
    Recipe({"tiles": "2x2"}, cluster="tiled", effect=lambda seen: abs(seen.sent - TILE_BYTES) < 100),
    Recipe({"split": True}, cluster="fast", effect=lambda seen: seen.sent),
    Recipe({"codec": "fp16"}, effect=cut_behind("a", 0.5)),
    Recipe({"keep-on-source": 5}, effect=cut_behind("b")),
    Recipe({"limit": "leakage=0.5"}, effect=cut_behind("c")),
    Recipe({"limit": "leakage=0.5", "leakage-file": "net-b.leakage.json"}, effect=cut_behind("b")),
    # A fixed plan takes the fastest variant. Re-planning keeps the full model, unless it misses a deadline or a rate.
    Recipe(ACCURACY, "varied", "slow", results=1, computed_by="variant", at=(RUN, LIBRARY, WATCH, FLEET)),
    Recipe(ACCURACY | {"adapt": True, "switch-interval": "1h"}, "varied"),
    Recipe(ACCURACY | {"switch-interval": "1h"}, "varied", at=(SERVE, DETECTOR)),
    Recipe(ACCURACY | {"deadline": "20s"}, "varied", "slow", computed_by="variant", at=(SERVE, DETECTOR, FLEET)),
    Recipe(ACCURACY | {"rate": 5}, "varied", "slow", computed_by="variant", at=(SERVE, DETECTOR, FLEET)),
    Recipe(ACCURACY | {"adapt": True, "deadline": "20s"}, "varied", "slow", computed_by="variant", at=(LIBRARY,)),
    Recipe(ACCURACY | {"adapt": True, "rate": 5}, "varied", "slow", computed_by="variant"),
    Recipe({"deadline": "20s"}, "exits", "slow", computed_by="exit", at=(RUN,)),
    Recipe({"exit-deadline": "20s"}, "exits", "slow", computed_by="exit"),
    # Neither role has a default in this cluster.
    Recipe({"private": True, "server": "server", "dealer": "helper"}, cluster="parties",
           effect=lambda seen: seen.requests["server"] and not seen.sent and not seen.requests["gateway"]),
    Recipe({"timeout": "50ms", "cuts": 5}, cluster="far", error="deadline|timed out"),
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
            "--save-output": {"save-output": "saved"}, "node": {"node": "server"},
            "a second model off the source": THEN | {"then-cuts": 3}}
OTHER_KEYS = {("verify", RUN), ("save-output", RUN), ("node", FLEET)}


def table(title):
    """Its rows by column, without backticks."""
    text = (pathlib.Path(os.environ.get("TIDELINE_SOURCE_DIR", ROOT)) / PAGE).read_text().replace("`", "")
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
    done = site.call(command(site, entry, task))
    require(any(done.returncode == code and text in done.stderr.replace("`", "") for code, text in messages),
            f"expected one of {messages}, got {done.returncode}: {done.stderr}")


def cell(kind, check, entry, task, *arguments):
    return f"{kind} {entry} {'+'.join(task.options) or 'defaults'}", functools.partial(check, entry, task, *arguments)


def working_cells():
    runs = [(entry, recipe) for recipe in RECIPES for entry in recipe.at
            if all((name, entry) in PRESENT for name in recipe.options)]
    missing = PRESENT.keys() - {(name, entry) for entry, recipe in runs for name in recipe.options}
    require(not missing, f"add a recipe for {sorted(missing)}")
    return [cell("works", check_recipe, *run) for run in runs]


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


def options_of(feature, entry):
    """None if no options of this entry point ask for the feature. In `run`, --deadline and --rate do not limit the plan."""
    if (feature not in FEATURES and "--" not in feature) or (entry == RUN and feature in ("--deadline", "--rate")):
        return None
    require(feature in FEATURES or feature[2:] in VALUES, f"add '{feature}' to FEATURES")
    options = FEATURES.get(feature) or {feature[2:]: VALUES[feature[2:]]}
    return options if all((name, entry) in PRESENT.keys() | OTHER_KEYS for name in options) else None


def conflict_cells():
    for row in table("Feature"):
        subject = row["Feature"].removesuffix(", in a fleet")
        for other in row["Cannot be used with"].split("; "):
            for entry in ENTRIES if subject == row["Feature"] else (WATCH, FLEET):
                if (entry, subject, other) == (LIBRARY, "--plan", "--cuts"):
                    continue
                if (first := options_of(subject, entry)) and (second := options_of(other, entry)):
                    a, b = spelled(subject, entry), spelled(other, entry)
                    messages = [(3, f"{a} cannot be used with {b}: {spelled(row['Reason'], entry)}"),
                                (2, f"{a} excludes {b}"), (2, f"{b} excludes {a}")]
                    model = "varied" if "min-accuracy" in first | second else "exits" if "exit-deadline" in first else "net"
                    yield cell("conflict", check_refusal, entry, Task(first | second, model), messages)
                elif first and other == "a model in this process" and entry != FLEET:
                    message = spelled(f"{subject} cannot be used with {other}: {row['Reason']}", entry)
                    yield cell("conflict", check_refusal, entry, Task(first, cluster=None), [(3, message)])


def dependent_cells():
    """The last two columns. A fleet's syntax implies what its keys need, and the dashboard of `watch` takes events."""
    for (name, entry), row in PRESENT.items():
        if name != names_in(row["Option"])[0]:
            continue
        option = {name: VALUES[name]}
        if row["Needs"] and entry != FLEET and (entry, row["Needs"]) != (WATCH, "--events"):
            yield cell("needs", check_refusal, entry, Task(option, cluster=None),
                       [(3, spelled(f"--{name} needs {row['Needs']}", entry))])
        if not row["With --private"] and ("private", entry) in PRESENT:
            yield cell("conflict", check_refusal, entry, Task({"private": True} | option),
                       [(3, spelled(f"--{name} cannot be used with --private", entry))])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pattern", nargs="?", default="", help="run the cells whose name matches, such as 'works serve'")
    pattern = parser.parse_args().pattern
    cells = [(name, check) for name, check in (*working_cells(), *absent_cells(), *conflict_cells(), *dependent_cells())
             if re.search(pattern, name)]
    require(cells, "no cell matches")
    failed = []
    with tempfile.TemporaryDirectory(prefix="tideline-options-") as folder, Site(BINARY, pathlib.Path(folder)) as site:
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
