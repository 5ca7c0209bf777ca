"""Tiny detectors with the outputs of Frigate's model types. Each finds one box, whose score is the red in the top half."""
import math

import numpy
from onnx import TensorProto, helper, numpy_helper

WIDTH, HEIGHT = 64, 32
CELLS = 8 * 4 + 4 * 2 + 2 * 1
SCORE = 0.8
# Class, score, ymin, xmin, ymax, xmax.
ROW = [1, SCORE, 0.125, 0.25, 0.625, 0.75]
CORNERS, CENTRE, RELATIVE_YX = [16, 4, 48, 20], [32, 12, 32, 16], ROW[2:]

# An output is a constant plus the score times another constant.
Output = tuple[str, numpy.ndarray, numpy.ndarray | None]


def image() -> numpy.ndarray:
    pixels = numpy.full((1, HEIGHT, WIDTH, 3), 17, numpy.uint8)
    pixels[0, :HEIGHT // 2, :, 0] = round(255 * SCORE)
    return pixels


def rows(name: str, shape: tuple[int, ...], first: list[float], score_at: int | None = None, factor: float = 1) -> Output:
    """Two equal rows for NMS to merge where there are many, otherwise one."""
    constant, scored = numpy.zeros((2, math.prod(shape[:-1]), shape[-1]), numpy.float32)
    used = 2 if len(constant) > 4 else 1
    constant[:used, :len(first)] = first
    if score_at is not None:
        scored[:used, score_at] = factor
    return name, constant.reshape(shape), scored.reshape(shape)


def transposed(output: Output) -> Output:
    name, constant, scored = output
    assert scored is not None
    return name, constant.swapaxes(1, 2), scored.swapaxes(1, 2)


def yolox_output() -> Output:
    name, constant, scored = rows("out", (1, CELLS, 8), [4, 1.5, math.log(4), math.log(2), 1], 6)
    constant[0, 1, 0] = 3  # the same box from the next cell
    return name, constant, scored


def dfine_outputs() -> list[Output]:
    return [("labels", numpy.ones((1, 8), numpy.int64), None), rows("boxes", (1, 8, 4), [0.25, 0.125, 0.75, 0.625]),
            rows("scores", (1, 8), [], 0)]


# By file name: the model type on the wire, and the outputs.
KINDS: dict[str, tuple[str, list[Output]]] = {
    "yolo": ("yologeneric", [transposed(rows("out", (1, CELLS, 7), [*CENTRE], 5))]),
    "yolo-rows": ("yologeneric", [rows("out", (1, CELLS, 7), [*CENTRE], 5)]),
    "yolo26": ("yologeneric", [rows("out", (1, 4, 6), [*CORNERS, 0, 1], 4)]),
    "yolox": ("yolox", [yolox_output()]),
    "yolonas": ("yolonas", [rows("out", (3, 7), [0, *CORNERS, 0, 1], 5)]),
    "dfine": ("dfine", dfine_outputs()),
    "dfine-reversed": ("dfine", dfine_outputs()[::-1]),
    "rfdetr": ("rfdetr", [rows("dets", (1, 8, 4), [0.5, 0.375, 0.5, 0.5]),
                          rows("labels", (1, 8, 3), [], 2, math.log(8) / SCORE)]),
    "ssd": ("ssd", [rows("out", (1, 1, 3, 7), [0, 1, 0, 0.25, 0.125, 0.75, 0.625], 2)]),
    "ssd-tensorflow": ("ssd", [rows("detection_classes:0", (1, 3), [2]), rows("detection_boxes:0", (1, 3, 4), RELATIVE_YX),
                               rows("detection_scores:0", (1, 3), [], 0)]),
    "ssd-lite": ("ssd", [rows("a", (1, 3, 4), RELATIVE_YX), rows("b", (1, 3), [1]), rows("c", (1, 3), [], 0),
                         rows("d", (1, 1), [1])]),
}
THREE_HEADS = [rows(f"head{side}", (1, 255, side, side), []) for side in (4, 2, 1)]


def model(outputs: list[Output], is_uint8_nhwc: bool = False, has_open_size: bool = False) -> bytes:
    """The input is float32 NCHW from 0 to 1 by default."""
    sides: list[int | str] = ["height", "width"] if has_open_size else [HEIGHT, WIDTH]
    constants = {"starts": numpy.array([0, 0]), "ends": numpy.array([1, HEIGHT // 2]), "axes": numpy.array([1, 2]),
                 "scale": numpy.array(1 / 255 if is_uint8_nhwc else 1, numpy.float32)}
    inputs = [helper.make_tensor_value_info("images", TensorProto.UINT8, [1, *sides, 3]) if is_uint8_nhwc else
              helper.make_tensor_value_info("images", TensorProto.FLOAT, ["batch", 3, *sides])]
    nodes = [helper.make_node("Cast", ["images"], ["floats"], to=TensorProto.FLOAT),
             helper.make_node("Transpose", ["floats"], ["planes"], perm=[0, 3, 1, 2] if is_uint8_nhwc else [0, 1, 2, 3]),
             helper.make_node("Slice", ["planes", "starts", "ends", "axes"], ["red"]),
             helper.make_node("ReduceMean", ["red"], ["mean"], keepdims=0),
             helper.make_node("Mul", ["mean", "scale"], ["score"])]
    declared = []
    is_dfine = any(scored is None for _, _, scored in outputs)
    for name, constant, scored in outputs:
        constants[f"{name}.constant"] = constant.astype(numpy.float32)
        constants[f"{name}.factor"] = numpy.zeros_like(constant, numpy.float32) if scored is None else scored
        nodes += [helper.make_node("Mul", ["score", f"{name}.factor"], [f"{name}.scored"]),
                  helper.make_node("Add", [f"{name}.scored", f"{name}.constant"], [f"{name}.sum"])]
        element = TensorProto.INT64 if scored is None else TensorProto.FLOAT
        if is_dfine and name == "boxes":
            inputs.append(helper.make_tensor_value_info("orig_target_sizes", TensorProto.INT64, ["batch", 2]))
            nodes += [helper.make_node("Cast", ["orig_target_sizes"], ["size"], to=TensorProto.FLOAT),
                      helper.make_node("Concat", ["size", "size"], ["sizes"], axis=1),
                      helper.make_node("Mul", [f"{name}.sum", "sizes"], [name])]
        else:
            nodes.append(helper.make_node("Cast", [f"{name}.sum"], [name], to=element))
        declared.append(helper.make_tensor_value_info(name, element, constant.shape))
    weights = [numpy_helper.from_array(value, name) for name, value in constants.items()]
    graph = helper.make_graph(nodes, "detector", inputs, declared, weights)
    return bytes(helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]).SerializeToString())
