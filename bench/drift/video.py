"""Bytes and agreement of YOLOX-nano under each given video codec, such as h264:30 or h264:qp34. Prints a line for each.

The first 55 frames, at five a second, are not judged, so that the start of the stream flatters no codec. A video that is too
short for them gets its own frames, played backwards. Needs `tools/setup cases`.
"""
import argparse
import functools
import pathlib

import numpy
from coder import DECODE, ENCODE, code
from scene import CAMERA_HZ, SCORE_MIN, Array, Box, Network, ffmpeg, overlap, yolox_boxes, yolox_input

SIDE, PADDING = 416, 114
LEAD_IN, JUDGED = 55, 140
PARTNER_SCORE_MIN = SCORE_MIN - 0.1
# The extra bytes of the lead-in are spread over five minutes.
STREAM_FRAMES = 300 * CAMERA_HZ


def read_frames(video: str, start_s: float, is_dusk: bool) -> Array:
    """As a hop carries them: letterboxed, and in the model's order of channels."""
    scaling = f"fps={CAMERA_HZ},scale={SIDE}:-2:flags=bilinear,format=bgr24,pad={SIDE}:{SIDE}:color=#{f'{PADDING:02x}' * 3}"
    pixels = ffmpeg(["-ss", str(start_s), "-i", video, "-vf", scaling, "-frames:v", str(LEAD_IN + JUDGED), "-f", "rawvideo"])
    frames = numpy.frombuffer(pixels, numpy.uint8).reshape(-1, SIDE, SIDE, 3).copy()
    if len(frames) < 2 * LEAD_IN:
        frames = numpy.concatenate([frames[numpy.minimum(numpy.arange(LEAD_IN, 0, -1), len(frames) - 1)], frames])
    if is_dusk:
        random, is_picture = numpy.random.default_rng(1), (frames[0] != PADDING).any(axis=(1, 2))
        for frame, light in zip(frames, numpy.interp(range(len(frames)), (LEAD_IN, len(frames)), (1, 0.5)), strict=True):
            frame[is_picture] = random.normal(frame[is_picture] * light, 3).clip(0, 255)
    return frames


def agreement(expected: list[list[Box]], found: list[list[Box]], partner_score_min: float) -> float:
    """The share of both sides' boxes that the other side has with at least that score."""
    return float(numpy.mean([any(other[5] >= partner_score_min and overlap(box, other) >= 0.5 for other in others)
                             for pair in zip(expected, found, strict=True) for boxes, others in (pair, pair[::-1])
                             for box in boxes if box[5] >= SCORE_MIN]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model", type=pathlib.Path, help="yolox_nano.onnx")
    parser.add_argument("video", help="at least as wide as it is high")
    parser.add_argument("codecs", nargs="+")
    parser.add_argument("--start", type=float, default=0, help="seconds")
    parser.add_argument("--every", type=int, default=2, help="judge one of so many frames")
    parser.add_argument("--dusk", action="store_true", help="fade to half the light, and add noise")
    options = parser.parse_args()
    network = Network(SIDE, SIDE, lambda frame: yolox_input(frame[:, :, ::-1]),
                      functools.partial(yolox_boxes, score_min=PARTNER_SCORE_MIN))
    detect, frames = network.load(options.model), read_frames(options.video, options.start, options.dusk)
    judged = range(LEAD_IN, len(frames), options.every)
    expected = [detect(frames[number]) for number in judged]
    for codec in options.codecs:
        packets = list(code(ENCODE, codec, SIDE, SIDE, (frame.tobytes() for frame in frames)))
        found = [detect(numpy.frombuffer(pixels, numpy.uint8).reshape(SIDE, SIDE, 3))
                 for number, pixels in enumerate(code(DECODE, codec, SIDE, SIDE, packets)) if number in judged]
        sizes = numpy.array([len(packet) for packet in packets])
        mean = (sizes[:LEAD_IN].sum() + sizes[LEAD_IN:].mean() * (STREAM_FRAMES - LEAD_IN)) / STREAM_FRAMES
        print(f"{codec:10} {mean:5.0f} B a frame, key frame {sizes[0]:5} B, largest other {sizes[1:].max():5} B, agreement "
              f"{100 * agreement(expected, found, PARTNER_SCORE_MIN):.1f} %, strict "
              f"{100 * agreement(expected, found, SCORE_MIN):.1f} %", flush=True)


if __name__ == "__main__":
    main()
