"""Stand-ins for what the reader of a guide brings: a detector, a photo of a person, and other inputs.

Pages are recorded with REAL_WRITERS instead.
"""
import datetime
import hashlib
import os
import shutil
import subprocess

import fashion_files
import numpy
import onnx
import onnx.parser
from onnx import TensorProto, helper, numpy_helper
from PIL import Image, ImageDraw, ImageFont

SIZE, CELL = 640, 32
LABELS = ["person", "bicycle", "car"]
# The photo is 640 x 512, so letterboxing moves it down by two cells and the red square fills exactly one.
PHOTO_SIZE = (640, 512)
PERSON = (256, 192, 288, 224)


def write_photo(path):
    photo = Image.new("RGB", PHOTO_SIZE, (90, 110, 100))
    ImageDraw.Draw(photo).rectangle((PERSON[0], PERSON[1], PERSON[2] - 1, PERSON[3] - 1), fill=(255, 0, 0))
    photo.save(path, quality=95)


def write_detector(path, size=SIZE):
    """Input, output layout and metadata are those of an Ultralytics export. A red cell is a person."""
    channels, grid = 4 + len(LABELS), size // CELL
    weights = numpy.zeros((channels, 3, 1, 1), numpy.float32)
    weights[4, :, 0, 0] = 0.95, -0.95, 0
    boxes = numpy.zeros((1, channels, grid, grid), numpy.float32)
    centres = (numpy.arange(grid) + 0.5) * CELL
    boxes[0, 0], boxes[0, 1], boxes[0, 2:4] = centres[None, :], centres[:, None], CELL
    constants = {"weights": weights, "boxes": boxes, "shape": numpy.array([1, channels, grid * grid], numpy.int64)}
    nodes = [helper.make_node("AveragePool", ["images"], ["cells"], kernel_shape=[CELL, CELL], strides=[CELL, CELL]),
             helper.make_node("Conv", ["cells", "weights"], ["redness"]),
             helper.make_node("Relu", ["redness"], ["scores"]),
             helper.make_node("Add", ["scores", "boxes"], ["grid"]),
             helper.make_node("Reshape", ["grid", "shape"], ["output0"])]
    graph = helper.make_graph(nodes, "main_graph",
                              [helper.make_tensor_value_info("images", TensorProto.FLOAT, [1, 3, size, size])],
                              [helper.make_tensor_value_info("output0", TensorProto.FLOAT, [1, channels, grid * grid])],
                              [numpy_helper.from_array(value, name) for name, value in constants.items()])
    model = helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)])
    helper.set_model_props(model, {"author": "Ultralytics", "task": "detect", "stride": str(CELL), "imgsz": str([size, size]),
                                   "names": str(dict(enumerate(LABELS)))})
    onnx.checker.check_model(model)
    path.write_bytes(model.SerializeToString())


def yolox(cells=-1, head=""):
    """Returns a model with the layout of YOLOX. Red is a person. With 400 `cells`, it runs only at its own size.

    `head` names its convolution.
    """
    weights = numpy.zeros((85, 3, 1, 1), numpy.float32)
    weights[4, :, 0, 0] = 0, -0.95 / 255, 0.95 / 255  # blue, green, red
    bias = numpy.zeros(85, numpy.float32)
    bias[[0, 1, 5]] = 0.5, 0.5, 1
    model = onnx.parser.parse_model("""<ir_version: 7, opset_import: ["": 13]>
        yolox (float[1, 3, 640, 640] images) => (float[1, 8400, 85] output)
        <int64[3] shape = {1, 85, CELLS}, int64[3] repeats = {1, 20, 1}> {
            cells = AveragePool<kernel_shape = [32, 32], strides = [32, 32]>(images)
            redness = Conv(cells, weights, bias)  grid = Relu(redness)  columns = Reshape(grid, shape)
            rows = Transpose<perm = [0, 2, 1]>(columns)  zeros = Sub(rows, rows)  finer = Tile(zeros, repeats)
            output = Concat<axis = 1>(finer, rows) }""".replace("CELLS", str(cells)))
    model.graph.initializer.extend([numpy_helper.from_array(weights, "weights"), numpy_helper.from_array(bias, "bias")])
    model.graph.node[1].name = head
    return model.SerializeToString()


def publish_default_detector(hub, cells=-1, content=None):
    """Puts that model, or else a stand-in, on a mock hub. Returns the variables that select it."""
    content = content or yolox(cells)
    hub.commits["78c368f74ce73ee28fc7a1be418a598c71b58b52"] = {"object_detection_yolox_2022nov.onnx": content}
    return {"HF_ENDPOINT": hub.url, "TIDELINE_DETECTOR_SHA256": hashlib.sha256(content).hexdigest()}


def printed(lines, size):
    image = Image.new("RGB", size, "white")
    ImageDraw.Draw(image).multiline_text((size[0] / 2, size[1] / 2), "\n".join(lines), "black",
                                         ImageFont.truetype("DejaVuSans.ttf", 32), anchor="mm", spacing=28)
    return image


def write_labels(folder):
    """A folder for each class: lot numbers, and names of cities."""
    cities = ["Lisbon", "Porto", "Madrid", "Paris", "Vienna", "Oslo", "Athens", "Dublin", "Prague", "Geneva"]
    for name, texts in ("lot", [f"LOT {1000 + 211 * number}" for number in range(20)]), ("city", [*cities, *map(str.upper, cities)]):
        (folder / name).mkdir(parents=True)
        for number, text in enumerate(texts):
            printed([text], (192, 48)).save(folder / name / f"{number:02}.png")


def write_yard(path):
    """The photo's person, and a second one who takes a step every two seconds."""
    ffmpeg(path, "-loop", "1", "-r", "5", "-i", "photo.jpg", "-f", "lavfi", "-i", f"color=red:{CELL}x{CELL}:r=5", "-t", "40",
           "-filter_complex", f"overlay=x={CELL}*floor(t/2):y={10 * CELL}", "-pix_fmt", "yuv420p", "-preset", "ultrafast")


def write_pump(path, first_minute, minutes, worn_for=0):
    """A reading a minute of a pump whose load follows the day. It vibrates more in the last `worn_for` minutes."""
    noise = numpy.random.RandomState(first_minute)
    rows = ["time,flow,current,vibration"]
    for minute in range(first_minute, first_minute + minutes):
        time = datetime.datetime(2026, 3, 2) + datetime.timedelta(minutes=minute)
        load = numpy.sin(2 * numpy.pi * minute / 1440) + 0.3 * numpy.sin(2 * numpy.pi * minute / 310)
        wear = 2 * (minute >= first_minute + minutes - worn_for)
        flow, current, vibration = noise.normal([48 + 6 * load, 12 + load, 2.4 + wear], [0.5, 0.1, 0.15])
        rows.append(f"{time}Z,{flow:.1f},{current:.2f},{vibration:.2f}")
    path.write_text("\n".join(rows) + "\n")


def ffmpeg(path, *arguments):
    subprocess.run(["ffmpeg", "-nostdin", "-v", "error", *arguments, path], cwd=path.parent, check=True)


# How to make each file that a guide's first command expects.
WRITERS = fashion_files.WRITERS | {
    "yolox_nano.onnx": lambda path: path.write_bytes(yolox(head="/head/obj_preds.0/Conv")),
    "photo.jpg": write_photo,
    "room.mp4": write_yard,
    "vtest.avi": write_yard,
    "clip.mp4": lambda path: ffmpeg(path, "-loop", "1", "-r", "5", "-i", "photo.jpg", "-t", "2", "-pix_fmt", "yuv420p"),
    "hello.wav": lambda path: ffmpeg(path, "-f", "lavfi", "-i", "flite=text='Is anybody at home':voice=slt", "-af", "adelay=500"),
    "pump.csv": lambda path: write_pump(path, 0, 7 * 1440),
    "today.csv": lambda path: write_pump(path, 7 * 1440, 480, worn_for=120),
    "labels/": write_labels,
    # Slowed nodes take seconds for the full size.
    "examples/models/det.yaml": lambda path: path.write_text(path.read_text().replace("[640, 480]", "[128, 96]")),
}
REAL_WRITERS = WRITERS | fashion_files.REAL_WRITERS | {
    "yolox_nano.onnx": lambda path: shutil.copyfile(os.environ["YOLOX_NANO"], path),
    "examples/models/det.yaml": lambda path: None,
    "vtest.avi": lambda path: shutil.copyfile(os.environ["SITE_SCENE"], path),
    "photo.jpg": lambda path: ffmpeg(path, "-ss", "8.2", "-i", os.path.abspath(os.environ["ROOM_SCENE"]), "-frames:v", "1",
                                     "-vf", "crop=ih*5/4:ih,scale=640:512", "-q:v", "3"),
    "room.mp4": lambda path: ffmpeg(path, "-t", "40", "-i", os.path.abspath(os.environ["ROOM_SCENE"]), "-r", "5", "-an",
                                    "-preset", "veryfast", "-crf", "18"),
}
