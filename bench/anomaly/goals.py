#!/usr/bin/env python3
"""`train --anomaly` with its defaults, on recordings whose faults their publishers have labelled. Exit code 1: a goal is missed.

    bench/anomaly/goals.py FOLDER

FOLDER has skab/{other,valve1,valve2}/*.csv, the `data` of github.com/waico/SKAB, and from github.com/numenta/NAB
nab/machine_temperature.csv (realKnownCause/machine_temperature_system_failure.csv) with its entry of labels/combined_windows.json
as nab/machine_temperature.windows.json.

Each model is trained on the first rows of its file, without the labels, and judged by the events of `run` on the other rows. A
row without a result, as after a gap, has no alert. The time for reading is that of a training which is refused after reading.
"""
import json
import math
import os
import pathlib
import random
import sys
from datetime import datetime

from harness import Workspace

SKAB_ROWS, NAB_ROWS, LONG_ROWS = 400, 2000, 1_000_000


def cost_of(work: Workspace, words: str, exit_code: int = 0) -> tuple[float, float]:
    """Returns its processor time in seconds, and its peak memory in MB."""
    child = work.spawn(words, log="log")
    child.stdout.read()
    _, status, usage = os.wait4(child.pid, 0)
    child.returncode = os.waitstatus_to_exitcode(status)
    if child.returncode != exit_code:
        sys.exit(f"tideline {words}: {(work.folder / 'log').read_text()}")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 / 1e6


def alerts_of(table: list[list[str]], training_rows: int) -> list[bool]:
    """For each later row of a table with a header, and with the time in its first column."""
    with Workspace() as work:
        folder = work.folder
        for file, rows in (("normal.csv", table[:1 + training_rows]), ("all.csv", table)):
            (folder / file).write_text("".join(",".join(row) + "\n" for row in rows))
        work.tideline("train --anomaly normal.csv --out model")
        work.tideline("run model/model.onnx --input all.csv --events events.jsonl")
        events = map(json.loads, (folder / "events.jsonl").read_text().splitlines())
        times = {datetime.fromisoformat(event["time"][:19]) for event in events if event["answer"]["alerts"]}
    return [datetime.fromisoformat(row[0]) in times for row in table[1 + training_rows:]]


def false_share(alerts: list[bool], faults: list[bool]) -> float:
    return 100 * sum(alert and not fault for alert, fault in zip(alerts, faults)) / faults.count(False)


def skab(data: pathlib.Path) -> tuple[str, str, str, bool]:
    alerts: list[bool] = []
    faults: list[bool] = []
    files = sorted(data.glob("skab/*/*.csv"))
    for file in files:
        table = [line.split(";") for line in file.read_text().splitlines()]
        label = table[0].index("anomaly")
        alerts += alerts_of([row[:label] for row in table], SKAB_ROWS)
        faults += [float(row[label]) > 0 for row in table[1 + SKAB_ROWS:]]
    f1 = 2 * sum(alert and fault for alert, fault in zip(alerts, faults)) / (sum(alerts) + sum(faults))
    false = false_share(alerts, faults)
    return (f"SKAB, {len(files)} files: F1; normal rows with an alert", f"{f1:.3f}; {false:.1f} %", "0.79; 12 %",
            f1 >= 0.79 and false <= 12)


def nab(data: pathlib.Path) -> tuple[str, str, str, bool]:
    table = [line.split(",") for line in (data / "nab/machine_temperature.csv").read_text().splitlines()]
    alerts = alerts_of(table, NAB_ROWS)
    windows = [[first[:19] <= row[0] <= last[:19] for row in table[1 + NAB_ROWS:]]
               for first, last in json.loads((data / "nab/machine_temperature.windows.json").read_text())]
    found = sum(any(alert and fault for alert, fault in zip(alerts, window)) for window in windows)
    false = false_share(alerts, [any(row) for row in zip(*windows)])
    return ("NAB's machine: faults found; normal rows with an alert", f"{found} of {len(windows)}; {false:.2f} %", "4 of 4; 1 %",
            found == len(windows) and false <= 1)


def long_recording() -> tuple[str, str, str, bool]:
    """Every field has a relation and half of them have modes, which is the most work for the fit."""
    noise = random.Random(1)
    with Workspace() as work:
        folder = work.folder
        with open(folder / "long.csv", "w") as file:
            file.write("time,a,b,c,d,e,f,g,h\n")
            for row in range(LONG_ROWS):
                levels = [row // 700 % 2, math.sin(row / 13751)] * 4
                cells = (f"{10 * (k + 1) * (level + 0.02 * noise.random()):.3f}" for k, level in enumerate(levels))
                file.write(f"{1_770_000_000 + row},{','.join(cells)}\n")
        reading = min(cost_of(work, "train --forecast absent long.csv --out model", 3)[0] for _ in range(3))
        training, memory = min(cost_of(work, "train --anomaly long.csv --out model") for _ in range(3))
    return ("a million rows of 8 fields: processor time of training over reading; memory",
            f"{training / reading:.2f} ({training:.1f} s over {reading:.1f} s); {memory:.0f} MB", "3; 500 MB",
            training <= 3 * reading and memory < 500)


def main() -> int:
    if len(sys.argv) != 2 or not (pathlib.Path(sys.argv[1]) / "skab").is_dir():
        sys.exit(__doc__)
    os.environ["TZ"] = "UTC"
    data = pathlib.Path(sys.argv[1])
    long = long_recording()  # first, because a child's peak memory includes that of this process
    rows = [skab(data), nab(data), long]
    print("| measure | result | goal | |\n|---|---|---|---|")
    for measure, result, goal, is_met in rows:
        print(f"| {measure} | {result} | {goal} | {'met' if is_met else 'MISSED'} |")
    return 0 if all(row[3] for row in rows) else 1


if __name__ == "__main__":
    sys.exit(main())
