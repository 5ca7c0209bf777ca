"""Numbered frames, a camera that serves them, and a detector whose boxes identify the frame.

A frame is a grid of black and white cells: the bits of its number, then those of its camera. All cameras share one clock, so
a frame's number is also the time at which it was captured.
"""
import functools
import http.server
import io
import threading
import time

import numpy
import onnx
from onnx import TensorProto, helper, numpy_helper
from PIL import Image

FPS = 10
CELL, COLUMNS, ROWS = 8, 8, 4
WIDTH, HEIGHT = CELL * COLUMNS, CELL * ROWS
NUMBER_BITS, CAMERA_BITS = 18, 3
CAMERAS = 1 << CAMERA_BITS
FRAMES_MAX = 1 << NUMBER_BITS
LABELS = ["person", "car", "cat", "dog", "bird", "bus", "boat", "horse"]
# The best box carries the number. For each of its coordinates: the first bit, how many bits, and an offset.
CORNERS = [(0, 5, 0), (5, 4, 0), (9, 5, 32), (14, 4, 16)]
# Each of the number's lowest bits adds one of these, so an event has one to four boxes: x1, y1, x2, y2, score, class.
OPTIONAL_BOXES = [(2, 2, 12, 12, 0.8, 1), (20, 4, 40, 20, 0.7, 2), (44, 8, 60, 30, 0.6, 3)]


class Clock:
    def __init__(self):
        self.start = time.monotonic()

    def frame(self):
        return int((time.monotonic() - self.start) * FPS)

    def sleep_until(self, frame):
        time.sleep(max(0, self.start + frame / FPS - time.monotonic()))


def jpeg(camera, number):
    bits = number | camera << NUMBER_BITS
    cells = bytes(255 * (bits >> bit & 1) for bit in range(COLUMNS * ROWS))
    out = io.BytesIO()
    Image.frombytes("L", (COLUMNS, ROWS), cells).resize((WIDTH, HEIGHT), Image.NEAREST).convert("RGB").save(out, "JPEG")
    return out.getvalue()


def class_index(index, swapped):
    return len(LABELS) - 1 - index if swapped else index


def labels(swapped):
    return LABELS[::-1] if swapped else LABELS


def detector(swapped):
    """The ONNX file. The swapped variant numbers its classes in reverse: with its own labels it names the same objects."""
    weights = numpy.zeros((COLUMNS * ROWS, 1 + len(OPTIONAL_BOXES), 6), numpy.float32)
    bias = numpy.zeros(weights.shape[1:], numpy.float32)
    for column, (first, count, offset) in enumerate(CORNERS):
        weights[first:first + count, 0, column] = 2 ** numpy.arange(count)
        bias[0, column] = offset
    weights[NUMBER_BITS:NUMBER_BITS + CAMERA_BITS, 0, 5] = (-1 if swapped else 1) * 2 ** numpy.arange(CAMERA_BITS)
    bias[0, 4:] = 0.9, class_index(0, swapped)
    for bit, (*corners, score, index) in enumerate(OPTIONAL_BOXES):
        weights[bit, 1 + bit, 4] = score
        bias[1 + bit] = *corners, 0, class_index(index, swapped)
    constants = {"weights": weights.reshape(len(weights), -1), "bias": bias.reshape(-1),
                 "shape": numpy.array([1, *bias.shape], numpy.int64)}
    nodes = [helper.make_node("AveragePool", ["image"], ["cells"], kernel_shape=[CELL, CELL], strides=[CELL, CELL]),
             helper.make_node("Flatten", ["cells"], ["levels"]),
             helper.make_node("Round", ["levels"], ["bits"]),
             helper.make_node("Gemm", ["bits", "weights", "bias"], ["rows"]),
             helper.make_node("Reshape", ["rows", "shape"], ["detections"])]
    graph = helper.make_graph(nodes, "detector",
                              [helper.make_tensor_value_info("image", TensorProto.FLOAT, [1, 1, HEIGHT, WIDTH])],
                              [helper.make_tensor_value_info("detections", TensorProto.FLOAT, [1, *bias.shape])],
                              [numpy_helper.from_array(value, name) for name, value in constants.items()])
    model = helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)])
    onnx.checker.check_model(model)
    return model.SerializeToString()


def large_detector(width, swapped=False):
    """detector() with the same results, and a hidden layer that takes 224 bytes of weights for each unit."""
    model = onnx.load_from_string(detector(swapped))
    weights = next(each for each in model.graph.initializer if each.name == "weights")
    matrix = numpy_helper.to_array(weights)
    widen = numpy.eye(len(matrix), width, dtype=numpy.float32)
    weights.CopyFrom(numpy_helper.from_array(widen.T @ matrix, "weights"))
    model.graph.initializer.append(numpy_helper.from_array(widen, "widen"))
    at = next(index for index, node in enumerate(model.graph.node) if node.op_type == "Gemm")
    model.graph.node[at].input[0] = "hidden"
    model.graph.node.insert(at, helper.make_node("MatMul", ["bits", "widen"], ["hidden"]))
    return model.SerializeToString()


def model_config(swapped):
    return {"input": {"size": [WIDTH, HEIGHT], "channels": "grey"},
            "output": {"steps": [{"boxes": {"format": "detections", "score": 0.5}}], "labels": labels(swapped)}}


def expected_boxes(camera, number):
    """As x1, y1, x2, y2, score and the index into LABELS; the best first."""
    best = (*((number >> first) % (1 << count) + offset for first, count, offset in CORNERS), 0.9, camera)
    return [best, *(box for bit, box in enumerate(OPTIONAL_BOXES) if number >> bit & 1)]


def boxes_of(event):
    """In the form of expected_boxes()."""
    return [(*(round(box[key], 3) for key in ("x1", "y1", "x2", "y2", "score")), LABELS.index(box["label"]))
            for box in event["answer"]["boxes"]]


def frame_of(event):
    """The frame's number, or None if the event has no box to read it from."""
    try:
        best = event["answer"]["boxes"][0]
        return sum(round(best[key] - offset) << first for key, (first, _, offset) in zip(("x1", "y1", "x2", "y2"), CORNERS))
    except (KeyError, IndexError, TypeError):
        return None


class QuietServer(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, address, handler):
        super().__init__(address, handler)
        threading.Thread(target=functools.partial(self.serve_forever, 0.1), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()


class QuietHandler(http.server.BaseHTTPRequestHandler):
    def handle(self):
        try:
            super().handle()
        except ConnectionError:
            pass  # Clients get killed.

    def log_message(self, *_):
        pass


class Cameras(QuietServer):
    """Serves camera N as Motion JPEG at /N."""

    class Handler(QuietHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "multipart/x-mixed-replace; boundary=frame")
            self.end_headers()
            clock, number = self.server.clock, -1
            while (number := max(number + 1, clock.frame())) < FRAMES_MAX:
                image = jpeg(int(self.path[1:]), number)
                self.wfile.write(b"--frame\r\nContent-Type: image/jpeg\r\nContent-Length: %d\r\n\r\n%s\r\n" % (len(image), image))
                clock.sleep_until(number + 1)

    def __init__(self, address, clock):
        self.clock = clock
        super().__init__(address, self.Handler)

    def url(self, camera):
        return "http://{}:{}/{}".format(*self.server_address, camera)
