"""The rival of `neighbour`: whole models in one queue that skips hopeless requests. It has no sockets or post-processing.

    rival_queue.py MODEL.onnx RUN_MS DEADLINE_MS

Standard input is the queue, with a line `TASK UNIX_SECONDS` for each request. Each result is a line of JSON.
"""
import io
import json
import sys
import time
from pathlib import Path

import numpy
import onnxruntime
import yaml
from PIL import Image

# A request starts only if it has time for so many runs of the usual length, which is a moving average.
RUNS_LEFT_MIN, NEWEST_RUN_WEIGHT = 1.5, 0.2


def serve(model: Path, usual_s: float, deadline_s: float) -> None:
    settings = onnxruntime.SessionOptions()
    settings.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(model, settings)
    port, jpeg = session.get_inputs()[0], model.with_suffix(".jpg").read_bytes()
    size = yaml.safe_load(model.with_suffix(".yaml").read_text())["input"].get("size") or port.shape[:1:-1]
    print("ready", flush=True)
    for task, sent in map(str.split, sys.stdin):
        began = time.time()
        if began + RUNS_LEFT_MIN * usual_s >= float(sent) + deadline_s:
            continue
        pixels = numpy.asarray(Image.open(io.BytesIO(jpeg)).convert("RGB").resize(size))[None]
        session.run(None, {port.name: pixels if "uint8" in port.type else pixels.transpose(0, 3, 1, 2).astype("f") / 255})
        usual_s += NEWEST_RUN_WEIGHT * (time.time() - began - usual_s)
        print(json.dumps([task, float(sent), 1000 * (time.time() - float(sent))]), flush=True)


if __name__ == "__main__":
    serve(Path(sys.argv[1]), float(sys.argv[2]) / 1000, float(sys.argv[3]) / 1000)
