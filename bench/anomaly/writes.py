#!/usr/bin/env python3
"""The bytes that a site with an anomaly model writes, extrapolated from a minute to a day. Exit code 1: 3 GB or more.

One sensor sends three fields 50 times a second at QoS 1, and has a fault every 10 s. The site stores its input, keeps the
readings and the dashboard's history, and writes alarms to a file. TMPDIR must not be in memory.
"""
import json
import random
import subprocess
import sys
import time
from pathlib import Path

from harness import Workspace, free_port, wait_for

RATE, SECONDS, GOAL_GB = 50, 60, 3


def reading(flow: float = 48) -> dict[str, float]:
    return {name: round(random.gauss(mean, 1), 3) for name, mean in {"flow": flow, "heat": 20, "current": 12}.items()}


def written_bytes(pid: int) -> int:
    """The pages that a process and its descendants have dirtied."""
    process = Path(f"/proc/{pid}")
    counters = dict(line.split(": ") for line in (process / "io").read_text().splitlines())
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, check=False).stdout.split()
    return int(counters["write_bytes"]) + sum(written_bytes(int(child)) for child in children)


def main() -> int:
    random.seed(1)
    with Workspace() as work:
        rows = (",".join(map(str, reading().values())) + "\n" for _ in range(2000))
        (work.folder / "normal.csv").write_text("flow,heat,current\n" + "".join(rows))
        work.tideline("train --anomaly normal.csv --out pump")
        broker = work.new_broker("log_type information", "log_type subscribe").start()
        site = work.new_command(f"watch pump mqtt://{broker.address}/pump --site plant --rate {RATE} --profile-time 0.1",
                                ready="dashboard page at")
        site.start("--dashboard", f"127.0.0.1:{free_port()}", "--events", "{file: alarms.jsonl, changes: true}")
        wait_for("the subscription", lambda: " pump" in broker.output)
        before, began = written_bytes(site.pid), time.monotonic()
        publish = ["mosquitto_pub", "-L", f"mqtt://{broker.address}/pump", "-q", "1", "-l", "--nodelay"]
        with subprocess.Popen(publish, stdin=subprocess.PIPE, text=True) as sensor:
            for index in range(RATE * SECONDS):
                time.sleep(max(0, began + index / RATE - time.monotonic()))
                print(json.dumps(reading(70 if index // RATE % 10 == 5 else 48)), file=sensor.stdin, flush=True)
        daily_gb = (written_bytes(site.pid) - before) / SECONDS * 86_400 / 1e9
        results = work.tideline("fleet status plant -o json").json()["tasks"][0]["requests"]
        messages = len((work.folder / "alarms.jsonl").read_text().splitlines())
        print(f"{RATE * SECONDS} readings, {results} results, {messages} messages: {daily_gb:.2f} GB a day (goal: under {GOAL_GB})")
        return 0 if 0 < daily_gb < GOAL_GB else 1


if __name__ == "__main__":
    sys.exit(main())
