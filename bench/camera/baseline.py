"""The script that one would write by hand: ffmpeg scales a camera's frames into a pipe, and ONNX Runtime runs a detector on them.

    baseline.py MODEL SIDE WIDTH HEIGHT RATE URL yolov8|yolox > events.jsonl

Both use one thread. It has no queue, retries, reconnection or motion filter.
"""
import json
import subprocess
import sys

import numpy
import onnxruntime
from numpy.typing import NDArray

SCORE, IOU, PAD = 0.25, 0.45, 114


def detections(output: NDArray[numpy.float32]) -> list[tuple[int, float, NDArray[numpy.float32]]]:
    """Class, score and corners after non-maximum suppression. `output`: 4 + classes rows, a column for each candidate."""
    candidates = output[:, output[4:].max(axis=0) > SCORE].T
    classes, scores = candidates[:, 4:].argmax(axis=1), candidates[:, 4:].max(axis=1)
    centres, sizes = candidates[:, :2], candidates[:, 2:4]
    low, high, areas = centres - sizes / 2, centres + sizes / 2, sizes.prod(axis=1)
    is_alive = numpy.ones(len(scores), bool)
    found = []
    for best in scores.argsort()[::-1]:
        if is_alive[best]:
            found.append((int(classes[best]), float(scores[best]), numpy.stack([low[best], high[best]])))
            shared = numpy.maximum(numpy.minimum(high, high[best]) - numpy.maximum(low, low[best]), 0).prod(axis=1)
            is_alive &= (classes != classes[best]) | (shared <= IOU * (areas + areas[best] - shared))
    return found


def decode_yolox(output: NDArray[numpy.float32], cells: NDArray[numpy.float32]) -> NDArray[numpy.float32]:
    """To the form of YOLOv8. `cells`: x, y and stride of each candidate."""
    likely = output[:, 4] > SCORE
    rows, places, strides = output[likely], cells[likely, :2], cells[likely, 2:]
    return numpy.hstack([(rows[:, :2] + places) * strides, numpy.exp(rows[:, 2:4]) * strides, rows[:, 4:5] * rows[:, 5:]]).T


def main() -> None:
    model, rate, url = sys.argv[1], sys.argv[5], sys.argv[6]
    side, width, height = map(int, sys.argv[2:5])
    is_yolox = sys.argv[7] == "yolox"
    order, divisor = ("bgr24", 1) if is_yolox else ("rgb24", 255)
    cells = numpy.array([(x, y, step) for step in (8, 16, 32) for y, x in numpy.ndindex(side // step, side // step)], "f")
    scale = side / max(width, height)
    columns, rows = round(width * scale), round(height * scale)
    left, top = (side - columns) // 2, (side - rows) // 2
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(model, options, providers=["CPUExecutionProvider"])
    tensor = numpy.full((1, 3, side, side), PAD / divisor, numpy.float32)
    feed = {session.get_inputs()[0].name: tensor}
    command = ["ffmpeg", "-nostdin", "-v", "error", "-filter_threads", "1", "-threads", "1", "-rtsp_transport", "tcp", "-i", url,
               "-vf", f"fps={rate},scale={columns}:{rows}", "-pix_fmt", order, "-threads", "1", "-f", "rawvideo", "pipe:"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as ffmpeg:
        while ffmpeg.stdout and len(frame := ffmpeg.stdout.read(rows * columns * 3)) == rows * columns * 3:
            pixels = numpy.frombuffer(frame, numpy.uint8).reshape(rows, columns, 3).transpose(2, 0, 1)
            numpy.divide(pixels, numpy.float32(divisor), out=tensor[0, :, top:top + rows, left:left + columns])
            output = session.run(None, feed)[0][0]
            boxes = [{"class": index, "score": score, "box": ((corners - (left, top)) / scale).ravel().tolist()}
                     for index, score, corners in detections(decode_yolox(output, cells) if is_yolox else output)]
            print(json.dumps({"boxes": boxes}), flush=True)


if __name__ == "__main__":
    main()
