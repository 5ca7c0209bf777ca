"""The peers of trial.py: ONNX Runtime and OpenVINO as libraries on one thread, each also with its own quantiser's int8."""
import io
import logging
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import numpy
import onnxruntime
from PIL import Image

NAMES = ("onnxruntime", "onnxruntime-int8", "openvino", "openvino-int8")
MEAN, STD = (numpy.array(values, numpy.float32).reshape(3, 1, 1) for values in ((0.485, 0.456, 0.406), (0.229, 0.224, 0.225)))

Feed = dict[str, Any]
Request = bytes | Feed  # a JPEG of the model's size, or tensors


def image_tensor(jpeg: bytes) -> Any:
    pixels = numpy.asarray(Image.open(io.BytesIO(jpeg))).transpose(2, 0, 1).astype(numpy.float32, order="C")
    pixels *= 1 / (255 * STD)
    pixels -= MEAN / STD
    return pixels[None]


def feed_of(request: Request) -> Feed:
    return {"input": image_tensor(request)} if isinstance(request, bytes) else request


def quantise(name: str, model: Path, feeds: list[Feed], out: Path) -> None:
    """With the settings that its makers advise."""
    logging.disable(logging.WARNING)
    is_transformer = model.stem in ("deit", "minilm")
    if name == "openvino-int8":
        import nncf
        import openvino
        quantised = nncf.quantize(openvino.Core().read_model(model), nncf.Dataset(feeds), subset_size=len(feeds),
                                  model_type=nncf.ModelType.TRANSFORMER if is_transformer else None)
        openvino.save_model(quantised, out, compress_to_fp16=False)
        return
    from onnxruntime import quantization
    # Without VNNI, weights of eight bits overflow.
    saturates = "vnni" not in (flags := Path("/proc/cpuinfo").read_text()) and "avx" in flags
    if is_transformer:
        quantization.quantize_dynamic(model, out, op_types_to_quantize=["MatMul", "Gather"], per_channel=True, reduce_range=saturates)
        return
    rest = iter(feeds)
    reader = type("Reader", (quantization.CalibrationDataReader,), {"get_next": lambda _: next(rest, None)})()
    quantization.quantize_static(model, out, reader, per_channel=True, reduce_range=saturates,
                                 activation_type=quantization.QuantType.QUInt8)


def open_engine(name: str, file: Path) -> Callable[[Feed], Any]:
    """From a feed to the first output."""
    if name.startswith("onnxruntime"):
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads, options.log_severity_level = 1, 3
        session = onnxruntime.InferenceSession(file, options)
        return lambda feed: session.run(None, feed)[0]
    import openvino
    request = openvino.Core().compile_model(str(file), "CPU", {"INFERENCE_NUM_THREADS": 1}).create_infer_request()
    return lambda feed: request.infer(feed, share_inputs=True)[0]


class Peer:
    def __init__(self, name: str, model: Path, calibration: Sequence[Request]) -> None:
        file = model
        if name.endswith("int8"):
            file = model.with_name(f"{model.stem}-{name}.{'xml' if name.startswith('openvino') else 'onnx'}")
        if not file.exists():
            quantise(name, model, [feed_of(request) for request in calibration], file)
        self.run = open_engine(name, file)

    def turn(self, requests: Sequence[Request]) -> tuple[float, list[Any]]:
        """The processor's seconds, and each request's best class or embeddings."""
        began = time.process_time()
        outputs = [self.run(feed_of(request)) for request in requests]
        answers = [int(output.argmax()) if output.ndim == 2 else output[0].copy() for output in outputs]
        return time.process_time() - began, answers
