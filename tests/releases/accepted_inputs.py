"""What a program makes of the files in inputs/, as facts like those of observations.py. A refused file has none.

A file never changes once a release has accepted it, so its hash is a fact too. Files of readings have the field `x`. Their facts
are the sensor, time and mean of each window, so a file that is still accepted but read differently also loses facts.
"""
import hashlib
import json
import os
import pathlib
import shutil

import onnx.parser
from harness import tideline

INPUTS = pathlib.Path(__file__).resolve().parent / "inputs"
MEAN = '<ir_version: 7, opset_import: ["": 13]> g (float[1, 4, 1] x) => (float[1, 1] y) { y = ReduceMean<axes = [1], keepdims = 0>(x) }'
# Readings without dates get the time of the run, which is later and no fact.
LAST_DATE = "2026-06"


def window_fact(event):
    time = event["time"] if event["time"] < LAST_DATE else "arrival"
    return f"window of {event.get('sensor') or 'one sensor'} at {time}: {event['answer']['values']['mean']:g}"


def observe_inputs(binary, folder):
    shutil.copytree(INPUTS, folder, dirs_exist_ok=True)
    onnx.save(onnx.parser.parse_model(MEAN), folder / "settings/mean.onnx")
    seen = {}
    for path in sorted(INPUTS.glob("*/*")):
        name, has_readings = path.relative_to(INPUTS), path.parent.name == "readings"
        line = f"run settings/mean.onnx --input {name} --events -" if has_readings else f"config validate {name}"
        done = tideline(line, program=binary, cwd=folder, exit_code=None, env=os.environ | {"TZ": "UTC"})
        if done.returncode == 0:
            events = map(json.loads, done.stdout.splitlines()) if has_readings else []
            seen[f"input {name}"] = {f"accepted {hashlib.sha256(path.read_bytes()).hexdigest()[:12]}", *map(window_fact, events)}
    return seen
