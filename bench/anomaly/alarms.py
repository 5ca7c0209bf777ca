#!/usr/bin/env python3
"""Counts the messages that a sink with `changes` gets on public recordings. Exit code 1: a goal is missed.

    bench/anomaly/alarms.py FOLDER [--no-accept]

recordings.py describes FOLDER. A message is false if it announces an alarm in normal time; sets without labels are all normal.
Starts are those of the alarms' state, before grouping. The baseline is a plain latch on the same scores, which ends after a window
of scores up to 0.8.

For accepted periods the labels stand in for the owner, who accepts each false alarm a day after its start, unless it has reached a
fault. The period is written into the kept readings of a site, where `watch --accept` takes it.
"""
import hashlib
import json
import os
import shutil
import struct
import sys
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness import Workspace
from recordings import SETS, WINDOW, Replay, Row, unix_time

REACTION_S = 86400
# Their faults are not in the order of time.
WITHOUT_ACCEPTING = ("tep", "hvac")


@dataclass
class Outcome:
    """By row."""

    scores: dict[int, float] = field(default_factory=dict)
    starts: list[int] = field(default_factory=list)
    in_alarm: dict[int, frozenset[str]] = field(default_factory=dict)  # the fields
    # Starts that a site does not send, because it keeps an alarm that still alerts under a new model.
    continued: set[int] = field(default_factory=set)
    messages: list[tuple[int, bool]] = field(default_factory=list)  # and whether it announces a start


def write(path: Path, *parts: list[Row]) -> None:
    names = ",".join(f"x{index}" for index in range(len(parts[0][0][1])))
    lines = (f"{time},part{part},{','.join(cells)}\n" for part, rows in enumerate(parts) for time, cells in rows)
    path.write_text(f"time,part,{names}\n" + "".join(lines))


def train(work: Workspace, *parts: list[Row]) -> None:
    write(work.folder / "normal.csv", *parts)
    names = ",".join(f"x{index}" for index in range(len(parts[0][0][1])))
    work.tideline(f"train --anomaly normal.csv --out model --fields {names} --readings", "{sensor: part, clock: unix}")


def new_site(work: Workspace, rows: list[Row]) -> None:
    """With the trained model."""
    shutil.rmtree(work.folder / "site", ignore_errors=True)
    write(work.folder / "first.csv", rows[:WINDOW])
    work.tideline("watch model --save site --dashboard off --profile-time 0.1", "task={file: first.csv, sensor: none, clock: unix}")


def accept(work: Workspace, rows: list[Row]) -> None:
    """docs/internals/stored-formats.md has the format."""
    head = {"readings": 1, "interval_ms": 0, "fields": [f"x{index}" for index in range(len(rows[0][1]))]}
    values = [float(cell) for _, cells in rows if all(cells) for cell in cells]
    batch = struct.pack(f"<qII{len(values)}f", 1000 * int(rows[-1][0]), 0, len(values), *values)
    (work.folder / "site/readings/1+task.readings").write_bytes(f"{json.dumps(head)}\n".encode() + hashlib.sha256(batch).digest()[:8] + batch)
    work.tideline("watch --site site --accept task --profile-time 0.1")


def take_events(path: Path) -> list[Any]:
    events = [json.loads(line) for line in path.read_text().splitlines()]
    path.unlink()
    return events


def run(work: Workspace, rows: list[Row], first: int = 0, model: str = "model") -> Outcome:
    """Of the rows from `first` on."""
    write(work.folder / "later.csv", rows[max(0, first - WINDOW + 1):])
    work.tideline(f"run {model}/model.onnx --events all.jsonl --events", "{file: alarms.jsonl, changes: true}",
                  "--events", "{file: starts.jsonl, changes: true, cooldown: 1ms}",
                  "--input", "{file: later.csv, sensor: none, clock: unix}")
    row_at = {time: index for index, (time, _) in enumerate(rows)}
    results = take_events(work.folder / "all.jsonl")
    outcome = Outcome({row_at[unix_time(event["time"])]: event["answer"]["values"]["anomaly"] for event in results})
    messages = [(row_at[unix_time(event["time"])], event) for event in take_events(work.folder / "alarms.jsonl")]
    outcome.starts = [row_at[unix_time(event["time"])] for event in take_events(work.folder / "starts.jsonl")]
    fields: frozenset[str] = frozenset()
    for (row, event), end in zip(messages, [row for row, _ in messages[1:]] + [len(rows)]):
        outcome.messages.append((row, any(alarm["type"] == "start" for alarm in event["alarms"])))
        for alarm in event["alarms"]:
            name = {f"{alarm['kind']} {alarm.get('field')}"}
            fields = fields - name if alarm["type"] == "end" else fields | name
        if fields:
            outcome.in_alarm.update(dict.fromkeys(range(row, end), fields))
    return outcome


def plain_latch(scores: dict[int, float]) -> Outcome:
    outcome, left = Outcome(scores), 0
    for row, score in scores.items():
        if score > 1 and not left:
            outcome.starts.append(row)
            outcome.messages.append((row, True))
        left = WINDOW if score > (0.8 if left else 1) else max(0, left - 1)
        if left:
            outcome.in_alarm[row] = frozenset(["any"])
    return outcome


def next_period(replay: Replay, outcome: Outcome, after: int) -> tuple[int, int, int] | None:
    """The start and the end of the next false alarm, and the row at which the owner accepts it."""
    rows, normal = replay.rows, replay.normal_rows()
    for start in (row for row in outcome.starts if row > after):
        due = next((row for row in range(start, len(rows)) if rows[row][0] >= rows[start][0] + REACTION_S), len(rows))
        end = next((row for row in range(start + 1, due) if row not in outcome.in_alarm or row in outcome.starts), due)
        if due < max(outcome.scores) - WINDOW and normal.issuperset(range(start, end)):
            return start, end, due
    return None


def with_accepting(work: Workspace, replay: Replay, outcome: Outcome) -> Outcome:
    if period := next_period(replay, outcome, -1):
        new_site(work, replay.rows)
    while period:
        start, end, due = period
        accept(work, replay.rows[max(0, start - WINDOW + 1):end])
        # The next model often comes soon, and the rest need not be replayed with this one.
        for stop in [due + rows for rows in (500, 2500) if due + 2 * rows < len(replay.rows)] + [len(replay.rows)]:
            later = run(work, replay.rows[:stop], due, "site/models")
            continues = due in later.in_alarm and later.in_alarm[due] <= outcome.in_alarm.get(due - 1, frozenset())
            outcome = Outcome({row: score for row, score in outcome.scores.items() if row < due} | later.scores,
                              [row for row in outcome.starts if row < due] + [row for row in later.starts if row >= due],
                              {row: fields for row, fields in outcome.in_alarm.items() if row < due} | later.in_alarm,
                              {row for row in outcome.continued if row < due} | ({due} if continues else set()),
                              [each for each in outcome.messages if each[0] < due] + [each for each in later.messages if each[0] >= due])
            if period := next_period(replay, outcome, start):
                break
    return outcome


def count(replay: Replay, outcome: Outcome) -> Counter[str]:
    normal = replay.normal_rows()
    sent = [row for row, has_start in outcome.messages if has_start and row not in outcome.continued]
    ends = [row for row, has_start in outcome.messages if not has_start]
    starts = [row for row in outcome.starts if row not in outcome.continued]
    by_fault = [sum(row in fault for row in sent) for fault in replay.faults]
    return Counter(false=sum(row in normal for row in sent), true=sum(by_fault), announced=sum(map(bool, by_fault)), ends=len(ends),
                   false_starts=len(normal.intersection(starts)), starts=sum(row in fault for row in starts for fault in replay.faults),
                   found=sum(any(outcome.scores.get(row, 0) > 1 for row in fault) for fault in replay.faults),
                   normal=len(normal), in_alarm=len(normal.intersection(outcome.in_alarm)))


def print_rows(wanted: str, totals: dict[tuple[str, str], Counter[str]]) -> None:
    for (name, rule), each in totals.items():
        if name == wanted:
            print(f"| {name} | {rule} | {each['false']} | {100 * each['in_alarm'] / each['normal']:.1f} % | {each['found']} "
                  f"| {each['announced']} | {each['true']} | {each['ends']} | {each['false_starts']} | {each['starts']} |", flush=True)


def measure(folder: Path, accepts: bool) -> dict[tuple[str, str], Counter[str]]:
    """By set and rule. Prints a row for each."""
    totals: dict[tuple[str, str], Counter[str]] = {}
    print("| set | rule | false messages | normal time in alarm | faults found | with a new alarm | messages in faults "
          "| messages with only ends | false starts | starts in faults |\n" + "|---" * 10 + "|")
    for read in SETS:
        name = read.__name__
        for machine in read(folder / name):
            with Workspace() as work:
                train(work, machine.normal)
                for replay in machine.replays:
                    own = run(work, replay.rows)
                    outcomes = {"alarms": own, "plain latch": plain_latch(own.scores)}
                    if accepts:
                        outcomes["accepted"] = own if name in WITHOUT_ACCEPTING else with_accepting(work, replay, own)
                    for rule, outcome in outcomes.items():
                        for key in (name, rule), ("all", rule):
                            totals.setdefault(key, Counter()).update(count(replay, outcome))
        print_rows(name, totals)
    print_rows("all", totals)
    return totals


def main() -> int:
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["--no-accept"]) or not (Path(sys.argv[1]) / "tep").is_dir():
        sys.exit(__doc__)
    os.environ["TZ"] = "UTC"
    totals = measure(Path(sys.argv[1]), accepts=len(sys.argv) == 2)
    goals = [("all", "accepted", "false", 80), ("nab", "alarms", "announced", 47),
             ("nab", "accepted", "announced", 47), ("nab", "alarms", "in_alarm", totals["nab", "plain latch"]["in_alarm"]),
             ("all", "alarms", "found", 97)]
    missed = [f"MISSED: {name}, {rule}: {key} is {totals[name, rule][key]}, goal {goal}" for name, rule, key, goal in goals
              if (name, rule) in totals and (totals[name, rule][key] - goal) * (-1 if key in ("announced", "found") else 1) > 0]
    print("", *missed or ["All goals are met."], sep="\n")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
