"""Stand-ins for what the reader of a guide brings: a YOLOv8 export and a photo of a person."""
import hashlib

import numpy
import onnx
import onnx.parser
from onnx import TensorProto, helper, numpy_helper
from PIL import Image, ImageDraw

SIZE, CELL = 640, 32
GRID = SIZE // CELL
LABELS = ["person", "bicycle", "car"]
# The photo is 640 x 512, so letterboxing moves it down by two cells and the red square fills exactly one.
PHOTO_SIZE = (640, 512)
PERSON = (256, 192, 288, 224)


def write_photo(path):
    photo = Image.new("RGB", PHOTO_SIZE, (90, 110, 100))
    ImageDraw.Draw(photo).rectangle((PERSON[0], PERSON[1], PERSON[2] - 1, PERSON[3] - 1), fill=(255, 0, 0))
    photo.save(path, quality=95)


def write_detector(path):
    """Input, output layout and metadata are those of an Ultralytics export. A red cell is a person."""
    channels = 4 + len(LABELS)
    weights = numpy.zeros((channels, 3, 1, 1), numpy.float32)
    weights[4, :, 0, 0] = 0.95, -0.95, 0
    boxes = numpy.zeros((1, channels, GRID, GRID), numpy.float32)
    centres = (numpy.arange(GRID) + 0.5) * CELL
    boxes[0, 0], boxes[0, 1], boxes[0, 2:4] = centres[None, :], centres[:, None], CELL
    constants = {"weights": weights, "boxes": boxes, "shape": numpy.array([1, channels, GRID * GRID], numpy.int64)}
    nodes = [helper.make_node("AveragePool", ["images"], ["cells"], kernel_shape=[CELL, CELL], strides=[CELL, CELL]),
             helper.make_node("Conv", ["cells", "weights"], ["redness"]),
             helper.make_node("Relu", ["redness"], ["scores"]),
             helper.make_node("Add", ["scores", "boxes"], ["grid"]),
             helper.make_node("Reshape", ["grid", "shape"], ["output0"])]
    graph = helper.make_graph(nodes, "main_graph",
                              [helper.make_tensor_value_info("images", TensorProto.FLOAT, [1, 3, SIZE, SIZE])],
                              [helper.make_tensor_value_info("output0", TensorProto.FLOAT, [1, channels, GRID * GRID])],
                              [numpy_helper.from_array(value, name) for name, value in constants.items()])
    model = helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)])
    helper.set_model_props(model, {"author": "Ultralytics", "task": "detect", "stride": str(CELL), "imgsz": str([SIZE, SIZE]),
                                   "names": str(dict(enumerate(LABELS)))})
    onnx.checker.check_model(model)
    path.write_bytes(model.SerializeToString())


def publish_default_detector(hub):
    """Puts a stand-in with the layout of YOLOX-s on a mock hub, and returns the variables that select it. Red is a person."""
    weights = numpy.zeros((85, 3, 1, 1), numpy.float32)
    weights[4, :, 0, 0] = 0, -0.95 / 255, 0.95 / 255  # blue, green, red
    bias = numpy.zeros(85, numpy.float32)
    bias[[0, 1, 5]] = 0.5, 0.5, 1
    model = onnx.parser.parse_model("""<ir_version: 7, opset_import: ["": 13]>
        yolox (float[1, 3, 640, 640] images) => (float[1, 8400, 85] output)
        <int64[3] shape = {1, 85, 400}, int64[6] finer = {0, 8000, 0, 0, 0, 0}> {
            cells = AveragePool<kernel_shape = [32, 32], strides = [32, 32]>(images)
            redness = Conv(cells, weights, bias)  grid = Relu(redness)  columns = Reshape(grid, shape)
            rows = Transpose<perm = [0, 2, 1]>(columns)  output = Pad(rows, finer) }""")
    model.graph.initializer.extend([numpy_helper.from_array(weights, "weights"), numpy_helper.from_array(bias, "bias")])
    content = model.SerializeToString()
    hub.commits["78c368f74ce73ee28fc7a1be418a598c71b58b52"] = {"object_detection_yolox_2022nov.onnx": content}
    return {"HF_ENDPOINT": hub.url, "TIDELINE_DETECTOR_SHA256": hashlib.sha256(content).hexdigest()}
