"""Tideline's own video encoder and decoder, through the pipe of `tideline-camera --code`."""
import struct
import subprocess
from collections.abc import Iterable, Iterator

from harness import BINARY

CAMERA = BINARY.with_name("tideline-camera")
# As in src/runtime/camera/scaled_video.h, camera_link.h and src/core/codec/video.h.
ENCODE, DECODE, CODED, QUANTISER_OFFSET = 2, 3, 13, 64


def code(action: int, codec: str, width: int, height: int, bodies: Iterable[bytes]) -> Iterator[bytes]:
    """The replies to one run of images with three channels, or of their packets. `codec` is h264:CRF or h264:qpN."""
    level = codec.removeprefix("h264:")
    quality = QUANTISER_OFFSET + int(level[2:]) if level.startswith("qp") else int(level)
    with subprocess.Popen([CAMERA, "--code"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        assert child.stdin and child.stdout
        for number, body in enumerate(bodies):
            request = struct.pack("<BBBBII", action, number == 0, quality, 3, width, height) + body
            child.stdin.write(struct.pack("<I", len(request)) + request)
            child.stdin.flush()
            length, kind, _ = struct.unpack("<IBq", child.stdout.read(13))
            reply = child.stdout.read(length)
            if kind != CODED:
                raise RuntimeError(reply.decode())
            yield reply
