"""The scene's frames with their true boxes, and the cameras that stream them."""
import contextlib
import dataclasses
import http.server
import io
import itertools
import pickle
import time
from pathlib import Path

import av
import numpy as np
from judge import Detector, Pixels, pixels_of
from PIL import Image
from setting import CAMERA_HZ, CAMERA_PORT, Json, key_of, sleep_until

SCENE_FRAMES_MAX = 400


@dataclasses.dataclass
class Scene:
    """A video at the model's size. Each camera plays it forwards and backwards, from a point of its own."""

    jpegs: list[bytes]
    truth: list[list[Json]]
    model_ms: float  # the fastest frame on this machine

    @staticmethod
    def load(video: Path, whole_model: Path, model: Path, work: Path) -> "Scene":
        cache = work / f"scene-{key_of(video, model, model.with_suffix('.yaml').read_text())}.pickle"
        if not cache.exists():
            detect, frame_size, scene = Detector(model), Detector(whole_model).frame_size, Scene([], [], float("inf"))
            for frame in av.open(str(video)).decode(video=0):
                if frame.time * CAMERA_HZ >= len(scene.jpegs) - 1e-3:
                    scene.add(np.asarray(frame.reformat(*frame_size(frame.width, frame.height), "rgb24").to_ndarray()), detect)
                if len(scene.jpegs) == SCENE_FRAMES_MAX:
                    break
            cache.write_bytes(pickle.dumps(dataclasses.astuple(scene)))
        return Scene(*pickle.loads(cache.read_bytes()))

    def add(self, frame: Pixels, detect: Detector) -> None:
        top, left = (max(0, length - detect.side) // 2 for length in frame.shape[:2])
        Image.fromarray(frame[top:top + detect.side, left:left + detect.side]).save(file := io.BytesIO(), "jpeg", quality=88)
        self.jpegs.append(file.getvalue())
        before = time.thread_time()
        self.truth.append(detect(pixels_of(file.getvalue())))
        self.model_ms = min(self.model_ms, 1e3 * (time.thread_time() - before))

    def index(self, camera: int, cameras: int, tick: int) -> int:
        period = 2 * len(self.jpegs) - 2
        position = (tick + camera * period // cameras) % period
        return min(position, period - position)


class Cameras(http.server.ThreadingHTTPServer):
    """MJPEG streams at /0, /1 and so on, with evenly spread phases. Tick 0 is at the time `zero`."""

    def __init__(self, scene: Scene, count: int, zero: float) -> None:
        super().__init__(("127.0.0.1", CAMERA_PORT), CameraStream)
        self.scene, self.count, self.zero = scene, count, zero

    def time_of(self, camera: int, tick: int) -> float:
        return self.zero + (tick + camera / self.count) / CAMERA_HZ

    def tick_at(self, camera: int, moment: float) -> int:
        rounding_s = 0.005
        return int((moment + rounding_s - self.time_of(camera, 0)) * CAMERA_HZ // 1)


class CameraStream(http.server.BaseHTTPRequestHandler):
    server: Cameras
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        cameras, camera = self.server, int(self.path[1:])
        with contextlib.suppress(OSError):
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: multipart/x-mixed-replace; boundary=frame\r\n\r\n")
            for tick in itertools.count(cameras.tick_at(camera, time.time()) + 1):
                jpeg = cameras.scene.jpegs[cameras.scene.index(camera, cameras.count, tick)]
                sleep_until(cameras.time_of(camera, tick))
                self.wfile.write(b"--frame\r\nContent-Type: image/jpeg\r\nContent-Length: %d\r\n\r\n%s\r\n" % (len(jpeg), jpeg))


def camera_url(camera: int) -> str:
    return f"http://127.0.0.1:{CAMERA_PORT}/{camera}"
