"""The hand-written scripts: a gateway that sends H.264 and skips frames, and its server."""
import contextlib
import dataclasses
import datetime
import fcntl
import itertools
import json
import os
import queue
import socket
import struct
import termios
import threading
import time
import urllib.request
from fractions import Fraction
from typing import Any

import av
import numpy as np
from cameras import camera_url
from judge import Detector, Pixels, pixels_of
from setting import CAMERA_HZ, DEADLINE_S, PORT, SERVER_IP, SERVER_WORKERS, Json, Options, background, sleep_until

BACKED_UP_S = 0.3  # The scripts skip frames above so much unacknowledged data, at the mean rate.
PACKET_HEAD = struct.Struct("!BII")  # camera, request, bytes


class Video:
    """One camera's H.264 stream, with the settings of Tideline's encoder."""

    def __init__(self, crf: int = 0, extra: str = "") -> None:
        self.encoder: Any = av.CodecContext.create("libx264", "w")
        self.decoder: Any = av.CodecContext.create("h264", "r")
        self.encoder.thread_count = self.decoder.thread_count = 1
        self.encoder.pix_fmt, self.encoder.time_base, self.encoder.framerate = "yuv420p", Fraction(1, CAMERA_HZ), CAMERA_HZ
        self.encoder.options = {"preset": "veryfast", "tune": "zerolatency", "crf": str(crf),
                                "x264-params": "keyint=infinite:psy=0" + extra}
        self.to_yuv, self.to_rgb = av.video.reformatter.VideoReformatter(), av.video.reformatter.VideoReformatter()

    def encode(self, pixels: Pixels) -> bytes:
        if not self.encoder.is_open:
            self.encoder.height, self.encoder.width = pixels.shape[:2]
        frame = self.to_yuv.reformat(av.VideoFrame.from_ndarray(pixels, "rgb24"), format="yuv420p", threads=1)
        return b"".join(map(bytes, self.encoder.encode(frame)))

    def decode(self, packet: bytes) -> Pixels:
        flags = av.video.reformatter.Interpolation
        exact = flags.BILINEAR | flags.ACCURATE_RND | flags.FULL_CHR_H_INT
        (frame,) = self.decoder.decode(av.Packet(packet))
        return np.asarray(self.to_rgb.reformat(frame, format="rgb24", interpolation=exact, threads=1).to_ndarray(), np.uint8)


def script_server(options: Options) -> None:
    detect, videos = Detector(options.model), [Video() for _ in range(options.cameras)]
    listener, waiting = socket.create_server((SERVER_IP, PORT)), queue.Queue[tuple[int, Pixels, float]]()
    print("listening on", SERVER_IP, flush=True)
    connection = listener.accept()[0]
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def work() -> None:
        while True:
            number, pixels, arrived = waiting.get()
            if time.time() - arrived < DEADLINE_S / 2:
                connection.sendall(json.dumps([number, detect(pixels)]).encode() + b"\n")

    for _ in range(SERVER_WORKERS):
        background(work)
    stream = connection.makefile("rb")
    while head := stream.read(PACKET_HEAD.size):
        camera, number, size = PACKET_HEAD.unpack(head)
        waiting.put((number, videos[camera].decode(stream.read(size)), time.time()))


@dataclasses.dataclass
class Request:
    arrived: float
    jpeg: bytes
    variant: str = "exact"
    boxes: queue.Queue[list[Json]] = dataclasses.field(default_factory=queue.Queue)


class ScriptGateway:
    """Prints events as Tideline does, in each camera's order. Coding interrupts the model on the one slow core."""

    def __init__(self, options: Options) -> None:
        self.options, self.detect = options, Detector(options.model)
        self.socket = socket.create_connection((SERVER_IP, PORT))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sent, self.numbers = dict[int, Request](), itertools.count()
        self.engine, self.coder = threading.Lock(), threading.Lock()
        self.unsent = queue.Queue[tuple[int, Request]](options.cameras)
        self.coding_s = 0.0
        self.model_s = self.jpeg_s = float("inf")  # A node stretches the fastest run of these, and each run of its encoder.

    def run(self) -> None:
        background(self.send_all)
        for camera in range(self.options.cameras):
            background(self.read_camera, camera)
        for line in self.socket.makefile():
            number, boxes = json.loads(line)
            self.sent.pop(number).boxes.put(boxes)

    def read_camera(self, camera: int) -> None:
        started = queue.Queue[Request]()
        background(self.publish, camera, started)
        stream = urllib.request.urlopen(camera_url(camera))
        for line in stream:
            if not line.startswith(b"Content-Length"):
                continue
            stream.readline()
            request = Request(time.time(), stream.read(int(line.split()[1])))
            if self.options.role == "hybrid" and self.engine.acquire(blocking=False):
                background(self.run_locally, request)
            elif self.is_backed_up() or self.unsent.full():
                continue
            else:
                self.unsent.put((camera, request))
            started.put(request)

    def is_backed_up(self) -> bool:
        (unacknowledged,) = struct.unpack("i", fcntl.ioctl(self.socket, termios.TIOCOUTQ, bytes(4)))
        return bool(unacknowledged > BACKED_UP_S * self.options.kbit * 125)

    def send_all(self) -> None:
        videos = [Video(self.options.crf) for _ in range(self.options.cameras)]
        while True:
            camera, request = self.unsent.get()
            self.send(camera, videos[camera], request)

    def send(self, camera: int, video: Video, request: Request) -> None:
        with self.coder:
            began, before = time.time(), time.thread_time()
            pixels, between = pixels_of(request.jpeg), time.thread_time()
            packet, self.jpeg_s = video.encode(pixels), min(self.jpeg_s, between - before)
            took = self.options.slowdown * (self.jpeg_s + time.thread_time() - between)
            self.coding_s += took
            sleep_until(began + took)
            request.variant, number = f"h264:{self.options.crf}", next(self.numbers)
            self.sent[number] = request
            self.socket.sendall(PACKET_HEAD.pack(camera, number, len(packet)) + packet)

    def run_locally(self, request: Request) -> None:
        with self.coder:
            began, before, coded = time.time(), time.thread_time(), self.coding_s
        boxes = self.detect(pixels_of(request.jpeg))
        self.model_s = min(self.model_s, time.thread_time() - before)
        while time.time() < (end := began + self.options.slowdown * self.model_s + self.coding_s - coded):
            sleep_until(end)
        request.boxes.put(boxes)
        self.engine.release()

    def publish(self, camera: int, started: queue.Queue[Request]) -> None:
        while request := started.get():
            with contextlib.suppress(queue.Empty):
                boxes = request.boxes.get(timeout=max(0, request.arrived + DEADLINE_S - time.time()))
                taken = datetime.datetime.fromtimestamp(request.arrived, datetime.UTC).isoformat()
                event = {"task": f"camera{camera}", "time": taken, "variant": request.variant, "answer": {"boxes": boxes}}
                os.write(1, json.dumps(event).encode() + b"\n")
