#!/usr/bin/env python3
"""Counts the messages that `format: ntfy` posts for public recordings. Exit code 1: a goal is missed.

    bench/anomaly/notifications.py FOLDER

recordings.py describes FOLDER. A message announces the alarms that have started since the previous one, and is false if all of
them lie in normal time. Delays count from a fault's first alarm, by the readings' clock.
"""
import http.server
import math
import os
import re
import sys
import threading
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path
from typing import ClassVar

from alarms import take_events, train, write
from harness import Workspace
from recordings import SETS, Replay, unix_time

WEEK_S = 7 * 86_400
COLUMNS = ("messages", "ringing", "false", "digests", "faults", "told within 1 h", "told")


class Phone(http.server.BaseHTTPRequestHandler):
    messages: ClassVar[list[tuple[str, bool]]] = []  # the text, and whether it rings

    def do_POST(self) -> None:
        self.messages.append((self.rfile.read(int(self.headers["Content-Length"])).decode(), "X-Priority" not in self.headers))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def notify(work: Workspace, replay: Replay, port: int, shift: int, *options: str) -> list[tuple[str, bool]]:
    write(work.folder / "later.csv", [(at + shift, values) for at, values in replay.rows])
    Phone.messages.clear()
    work.tideline("run model/model.onnx --threads 1 --events", f"{{post: 'http://127.0.0.1:{port}/', format: ntfy}}", *options,
                  "--input", "{file: later.csv, sensor: none, clock: unix}")
    return list(Phone.messages)


def minute_of(text: str) -> float:
    ((day, clock),) = re.findall(r"\(as of (\S+) (\S+)\)$", text)
    return unix_time(f"{day}T{clock}:00.000Z") // 60


def count(work: Workspace, replay: Replay, port: int) -> Counter[str]:
    # Old messages have their date, and those of a replay in the future ring as they would live.
    weeks = math.ceil((datetime.now(UTC).timestamp() - replay.rows[0][0]) / WEEK_S) + 1
    live = notify(work, replay, port, weeks * WEEK_S)
    dated = notify(work, replay, port, 0, "--events", "{file: starts.jsonl, changes: true, cooldown: 1ms}")
    row_at = {time: row for row, (time, _) in enumerate(replay.rows)}
    times = [unix_time(event["time"]) for event in take_events(work.folder / "starts.jsonl")]
    starts, normal = {row_at[time]: time // 60 for time in times}, replay.normal_rows()
    total: Counter[str] = Counter()
    delays: dict[int, float] = {}
    for (text, _), (_, rings) in zip(dated, live, strict=True):
        minute = minute_of(text)
        told = {row: minute - start for row, start in starts.items() if start <= minute and row not in delays}
        delays |= told
        total.update(messages=1, ringing=rings, false=rings and normal.issuperset(told), digests=bool(told) and not rings)
    for fault in replay.faults:
        if rows := [row for row in starts if row in fault]:
            delay = delays.get(rows[0], math.inf)
            total.update({"faults": 1, "told within 1 h": delay <= 60, "told": delay < math.inf})
    return total


def main() -> int:
    if len(sys.argv) != 2 or not (Path(sys.argv[1]) / "tep").is_dir():
        sys.exit(__doc__)
    os.environ["TZ"] = "UTC"
    server = http.server.HTTPServer(("127.0.0.1", 0), Phone)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    totals: dict[str, Counter[str]] = {read.__name__: Counter() for read in SETS}
    for read in SETS:
        for machine in read(Path(sys.argv[1]) / read.__name__):
            with Workspace() as work:
                train(work, machine.normal)
                for replay in machine.replays:
                    totals[read.__name__] += count(work, replay, server.server_port)
    totals["all"] = total = sum(totals.values(), Counter[str]())
    print("| set |", " | ".join(COLUMNS), "|\n" + "|---" * (len(COLUMNS) + 1) + "|")
    for name, counts in totals.items():
        print("|", name, "|", " | ".join(str(counts[column]) for column in COLUMNS), "|")
    is_met = max(total["false"], totals["tep"]["ringing"]) <= 190 and total["told within 1 h"] >= 89 and total["told"] >= 94
    print("\nAll goals are met." if is_met else "\nMISSED: at most 190 false, and 190 ringing for tep; 89 told within 1 h, and 94 at all")
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
