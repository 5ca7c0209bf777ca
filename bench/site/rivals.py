"""What a script can do with onnxruntime, Pillow and ffmpeg. Each rival is tuned with hindsight, on the frames that judge it."""
import io
import pathlib
import statistics
import time

import numpy
import onnx
from onnxruntime import quantization
from PIL import Image
from scene import CAMERA_HZ, Array, Json, Scene, agreement, cached, ffmpeg

# By falling quality.
LADDERS = ([f"jpeg:{quality}" for quality in (98, 95, 90, 85, 75, 60, 50, 40, 30, 20, 10)],
           [f"h264:{factor}" for factor in range(11, 42)], ["png:1"])
# The settings of Tideline's encoder.
X264 = "-c:v libx264 -preset veryfast -tune zerolatency -x264-params keyint=infinite:psy=0 -pix_fmt yuv420p -sws_flags bilinear"
TIMED_FRAMES = 30
# The TCP and IP headers, which every side is charged once for a frame.
PACKET_BYTES = 52


def through_pillow(frames: Array, kind: str, level: int) -> tuple[Array, Json]:
    files = [io.BytesIO() for _ in frames]
    start = time.process_time()
    for frame, file in zip(frames, files, strict=True):
        Image.fromarray(frame).save(file, kind, quality=level, compress_level=level, optimize=kind == "jpeg")
    middle = time.process_time()
    decoded = [numpy.asarray(Image.open(file)) for file in files]
    costs = {"encode_ms": 1e3 * (middle - start) / len(frames), "decode_ms": 1e3 * (time.process_time() - middle) / len(frames)}
    return numpy.stack(decoded), costs | {"bytes": statistics.mean(len(file.getvalue()) for file in files)}


def through_h264(frames: Array, factor: int) -> tuple[Array, Json]:
    count, height, width, _ = frames.shape
    encode = f"-f rawvideo -pix_fmt rgb24 -s {width}x{height} -r {CAMERA_HZ} -i - {X264} -crf {factor} -f h264"
    decode = "-f h264 -i - -sws_flags bilinear+accurate_rnd+full_chroma_int -f rawvideo -pix_fmt rgb24"
    stream, encode_ms = ffmpeg(encode.split(), frames.tobytes())
    pixels, decode_ms = ffmpeg(decode.split(), stream)
    # A stream has only one key frame, so the count begins at the first other slice.
    size = (len(stream) - stream.index(b"\0\0\0\1\x41")) / (count - 1)
    costs = {"encode_ms": encode_ms / count, "decode_ms": decode_ms / count, "bytes": size}
    return numpy.frombuffer(pixels, numpy.uint8).reshape(frames.shape), costs


def judge(scene: Scene, model: pathlib.Path, codec: str = "", view: str = "later") -> Json:
    """The agreement of a model file behind a codec, and the codec's costs."""
    def measure() -> Json:
        frames, costs = scene.frames(view), {"encode_ms": 0, "decode_ms": 0, "bytes": 0}
        if codec:
            kind, level = codec.split(":")
            frames, costs = through_h264(frames, int(level)) if kind == "h264" else through_pillow(frames, kind, int(level))
        both = scene.truth(view), list(map(scene.network.load(model), frames))
        people = [[[box for box in boxes if box[4] == 0] for boxes in side] for side in both]
        return {**costs, "codec": codec, "agreement": agreement(*both), "people": agreement(*people) if any(people[0]) else None}
    return cached(scene.folder / f"judged/{view}-{model.stem}-{codec}.json", measure)


def tune(scene: Scene, model: pathlib.Path, ladder: list[str], least: float) -> list[Json]:
    """The lowest quality with that agreement that bisection finds, if any."""
    low, high = 0, len(ladder)
    while low < high:
        middle = (low + high) // 2
        low, high = (middle + 1, high) if judge(scene, model, ladder[middle])["agreement"] >= least else (low, middle)
    return [judge(scene, model, ladder[low - 1])] if low else []


class Calibration:
    def __init__(self, scene: Scene) -> None:
        name = onnx.load(scene.model).graph.input[0].name
        self.inputs = ({name: scene.network.prepare(frame)} for frame in scene.frames("sampled")[::8])

    def get_next(self) -> Json | None:
        return next(self.inputs, None)


def quantised(scene: Scene) -> pathlib.Path:
    """By onnxruntime's own quantiser, with the weight range that is exact without VNNI."""
    file = scene.folder / "onnxruntime-int8.onnx"
    if not file.exists():
        model = onnx.load(scene.model)
        if any(not entry.domain and entry.version < 13 for entry in model.opset_import):
            model = onnx.version_converter.convert_version(model, 13)
        onnx.save(model, source := scene.folder / "opset13.onnx")
        quantization.quantize_static(source, file, Calibration(scene), per_channel=True, reduce_range=True,
                                     activation_type=quantization.QuantType.QUInt8,
                                     op_types_to_quantize=["Conv", "Relu", "Clip", "MaxPool", "Gemm"])
    return file


def timed(scene: Scene, model: pathlib.Path) -> Json:
    """Median processor times of that file and the original, which take turns."""
    def measure() -> Json:
        runs = {"original_ms": scene.network.load(scene.model), "ms": scene.network.load(model)}
        times: dict[str, list[float]] = {key: [] for key in runs}
        for frame in scene.frames("later")[:TIMED_FRAMES]:
            for key, run in runs.items():
                start = time.thread_time()
                run(frame)
                times[key].append(1e3 * (time.thread_time() - start))
        return {key: statistics.median(values) for key, values in times.items()}
    return cached(scene.folder / f"times/{model.stem}.json", measure)


def routes(scene: Scene, least: float, whole_ms: float, other_int8: list[pathlib.Path]) -> list[Json]:
    """The single routes with that agreement. The original takes `whole_ms`, as in Tideline's profile, so that a drift of the
    host's speed favours neither side. int8 is the fastest of onnxruntime's file and the others."""
    files = [("", scene.model, 1.0)]
    int8 = [(timed(scene, file)["ms"] / timed(scene, file)["original_ms"], file) for file in (quantised(scene), *other_int8)
            if judge(scene, file)["agreement"] >= least]
    if int8 and min(int8)[0] < 1:
        files.append(("int8", min(int8)[1], min(int8)[0]))
    found = []
    for variant, file, factor in files:
        found.append({"name": variant or "local", "is_usual": True, "gateway_ms": factor * whole_ms, "server_ms": 0, "bytes": 0,
                      "agreement": judge(scene, file)["agreement"] if variant else 1})
        found += [{"name": f"{variant}+{each['codec']}".lstrip("+"), "is_usual": not variant and "jpeg" in each["codec"],
                   "gateway_ms": each["encode_ms"], "server_ms": each["decode_ms"] + factor * whole_ms,
                   "bytes": each["bytes"] + PACKET_BYTES, "agreement": each["agreement"], "people": each["people"]}
                  for ladder in LADDERS for each in tune(scene, file, ladder, least)]
    return found
