"""A classifier of noisy stripes in four directions, trained by `tideline train`, with its data as arrays and as PNG files."""
import json
import os
import struct
import zlib

import numpy as np
import onnx
import onnxruntime
from harness import Case
from onnx import TensorProto, helper, numpy_helper

SIDE = 16
CLASSES = 4
CONFIG = ("version: 1\ninput: {size: [16, 16], channels: grey, mean: [0.5], std: [0.25]}\n"
          "output: {steps: [softmax, topk: {k: 1}]}\n")


def images(count, seed):
    random = np.random.default_rng(seed)
    labels = random.integers(CLASSES, size=count)
    y, x = np.mgrid[:SIDE, :SIDE]
    waves = np.stack([x, y, (x + y) * 0.7, (x - y) * 0.7])[labels] * random.uniform(0.8, 1.4, (count, 1, 1))
    pixels = 128 + 50 * np.sin(waves + random.uniform(0, 6.3, (count, 1, 1))) + random.normal(0, 40, waves.shape)
    return pixels.clip(0, 255).astype(np.uint8), labels


def write_png(path, pixels):
    def chunk(kind, body):
        return struct.pack(">I", len(body)) + kind + body + struct.pack(">I", zlib.crc32(kind + body))

    rows = b"".join(b"\0" + row.tobytes() for row in pixels)
    path.write_bytes(b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", struct.pack(">IIBBBBB", *pixels.shape[::-1], 8, 0, 0, 0, 0))
                     + chunk(b"IDAT", zlib.compress(rows)) + chunk(b"IEND", b""))


def untrained():
    """Three convolutions and three fully connected layers, with a dynamic batch."""
    random = np.random.default_rng(1)
    nodes, weights = [], []

    def add(kind, *inputs, **attributes):
        name = f"{kind.lower()}{len(nodes)}"
        nodes.append(helper.make_node(kind, [nodes[-1].output[0] if nodes else "image", *inputs], [name], name, **attributes))

    def layer(kind, shape, **attributes):
        names = f"w{len(nodes)}", f"b{len(nodes)}"
        values = random.normal(0, np.sqrt(2 / np.prod(shape[1:])), shape), np.zeros(shape[0])
        weights.extend(numpy_helper.from_array(value.astype(np.float32), name) for name, value in zip(names, values, strict=True))
        add(kind, *names, **attributes)

    for inputs, outputs in ((1, 8), (8, 32), (32, 32)):
        layer("Conv", (outputs, inputs, 3, 3), kernel_shape=[3, 3], pads=[1, 1, 1, 1])
        add("Relu")
        if outputs != inputs:
            add("MaxPool", kernel_shape=[2, 2], strides=[2, 2])
    add("Flatten")
    for inputs, outputs in ((512, 128), (128, 64)):
        layer("Gemm", (outputs, inputs), transB=1)
        add("Relu")
    layer("Gemm", (CLASSES, 64), transB=1)
    graph = helper.make_graph(nodes, "stripes", [helper.make_tensor_value_info("image", TensorProto.FLOAT, ["n", 1, SIDE, SIDE])],
                              [helper.make_tensor_value_info(nodes[-1].name, TensorProto.FLOAT, ["n", CLASSES])], weights)
    return helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8)


def scores(model, pixels):
    """By Python's onnxruntime, one image at a time."""
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(str(model), options)
    inputs = ((pixels / np.float32(255) - 0.5) / 0.25).astype(np.float32)
    return np.concatenate([session.run(None, {"image": image[None, None]})[0] for image in inputs])


class StripesCase(Case):
    """The folder has model.onnx, model.yaml, the data sets train/ and test/, and the images of test/ in frames/."""

    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        cls.environment = os.environ | {"TMPDIR": str(cls.folder / "tmp")}
        for name, count, seed in (("train", 1200, 2), ("test", 200, 3)):
            cls.pixels, cls.labels = images(count, seed)
            (cls.folder / name).mkdir()
            np.save(cls.folder / name / "x.npy", cls.pixels)
            np.save(cls.folder / name / "y.npy", cls.labels)
        (cls.folder / "frames").mkdir()
        for number, image in enumerate(cls.pixels):
            write_png(cls.folder / f"frames/{number:03}.png", image)
        (cls.folder / "tmp").mkdir()
        (cls.folder / "model.yaml").write_text(CONFIG)
        onnx.save(untrained(), cls.folder / "untrained.onnx")
        (cls.folder / "job.yaml").write_text(json.dumps({
            "version": 1, "model": "untrained.onnx", "data": {"train": "npy:train", "mean": 0.5, "std": 0.25}, "workers": 1,
            "strategy": {"name": "single", "batch": 20}, "optimiser": {"name": "sgd", "rate": 0.02}, "rounds": 240, "seed": 1}))
        cls.tideline("train job.yaml --out trained")
        (cls.folder / "trained/trained.onnx").rename(cls.folder / "model.onnx")

    def compress(self, words, code=0, model="model.onnx"):
        return self.tideline(f"compress {model} --config model.yaml {words} -o json", exit_code=code).json()

    def classes(self, model):
        return scores(self.folder / model, self.pixels).argmax(axis=1)
