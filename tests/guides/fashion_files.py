"""Fashion-MNIST and the models that guides train on it: real for a recording, and random stand-ins for the tests."""
import functools
import gzip
import os
import pathlib
import random
import shutil
import struct
import tempfile

import numpy
import onnx
from harness import BINARY, ROOT, THIRD_PARTY, run, tideline
from PIL import Image

DATA = THIRD_PARTY / "fashion-mnist"
SIZE = (28, 28)
ANKLE_BOOT = 9


def write_lenet(path):
    """It takes everything for an ankle boot."""
    tideline("zoo lenet5-caffe -o", path)
    model = onnx.load(path)
    (bias,) = (tensor for tensor in model.graph.initializer if tensor.dims == [10])
    bias.CopyFrom(onnx.numpy_helper.from_array(10 * numpy.eye(10, dtype=numpy.float32)[ANKLE_BOOT], bias.name))
    onnx.save(model, path)


def write_images(prefix, count=40):
    pixels = random.Random(1).randbytes(count * SIZE[0] * SIZE[1])
    pathlib.Path(f"{prefix}-images-idx3-ubyte").write_bytes(struct.pack(">4I", 0x803, count, *SIZE) + pixels)
    pathlib.Path(f"{prefix}-labels-idx1-ubyte").write_bytes(struct.pack(">2I", 0x801, count) + bytes([ANKLE_BOOT] * count))


def write_views(folder):
    folder.mkdir(exist_ok=True)
    numpy.save(folder / "x.npy", numpy.zeros((2, 6, 16, 16), numpy.uint8))
    numpy.save(folder / "y.npy", numpy.zeros(2, numpy.uint8))


def write_first_image(path):
    with gzip.open(DATA / "t10k-images-idx3-ubyte.gz") as images:
        Image.frombytes("L", SIZE, images.read()[16:]).save(path)


@functools.cache
def run_example(name):
    """Returns a temporary folder, which the cache keeps until the process ends."""
    folder = tempfile.TemporaryDirectory()
    run(ROOT / "examples/run", name, env=os.environ | {"EXAMPLES_FOLDER": folder.name, "TIDELINE_BINARY": str(BINARY)}, timeout=600)
    return folder


def made_by(example, file):
    return pathlib.Path(run_example(example).name, example, file)


VIEWS, TRAINED = "examples/together/data/test", "trained/trained.onnx"
WRITERS = {
    "lenet.onnx": write_lenet,
    "fashion-mnist/t10k": write_images,
    "boot.png": lambda path: Image.new("L", SIZE, 90).save(path),
    TRAINED: lambda path: tideline("zoo ddnn -o", path),
    VIEWS: write_views,
}
REAL_WRITERS = {
    "lenet.onnx": lambda path: shutil.copyfile(made_by("lenet", TRAINED), path),
    "fashion-mnist/t10k": lambda prefix: shutil.copytree(DATA, prefix.parent, dirs_exist_ok=True),
    "boot.png": write_first_image,
    TRAINED: lambda path: shutil.copyfile(made_by("together", TRAINED), path),
    VIEWS: lambda path: shutil.copytree(made_by("together", VIEWS), path, dirs_exist_ok=True),
}
