"""A link under real TCP: IP packets pass between two network namespaces at a rate, with a delay, loss and a queue. Needs root."""
import collections
import contextlib
import dataclasses
import fcntl
import heapq
import itertools
import os
import random
import select
import struct
import subprocess
import sys
import threading
import time

from .waiting import wait_for

TUNSETIFF, TUN_WITHOUT_HEADER = 0x400454CA, 0x1001
QUEUE_BYTES = 64_000
NUMBERS = itertools.count(1)


@dataclasses.dataclass(frozen=True)
class Shape:
    """Rates are in bit/s; 0 drops every packet."""

    up: float = 10e6
    down: float = 30e6
    rtt_s: float = 0.05
    loss: float = 0


def enter_network_namespace() -> None:
    """Runs this program again with a network of its own."""
    if not os.environ.pop("TIDELINE_IN_NETWORK_NAMESPACE", None):
        os.execvpe("unshare", ["unshare", "--net", *sys.orig_argv], {**os.environ, "TIDELINE_IN_NETWORK_NAMESPACE": "1"})
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


class Relay(contextlib.ExitStack):
    """`host` is the address of the far end, and `inside` the prefix of a command that runs there. Assign `shape` at any time."""

    def __init__(self) -> None:
        super().__init__()
        number = next(NUMBERS)
        self.shape, self.host, self.sent_bytes = Shape(), f"10.77.{number}.2", [0, 0]
        self.bytes_by_port: collections.Counter[int] = collections.Counter()  # both ways, by the lower of the two ports
        # It holds the far namespace until its input is closed.
        holder = self.enter_context(subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE))
        wait_for("a namespace", lambda: os.readlink(f"/proc/{holder.pid}/ns/net") != os.readlink("/proc/self/ns/net"))
        self.inside = ["nsenter", "--net", "--target", str(holder.pid)]
        self.ends = [self.open_device(f"near{number}"), self.open_device(f"far{number}")]
        subprocess.run(["ip", "link", "set", f"far{number}", "netns", str(holder.pid)], check=True)
        for prefix, device, address in ([], f"near{number}", f"10.77.{number}.1"), (self.inside, f"far{number}", self.host):
            script = f"link set lo up\naddress add {address}/30 dev {device}\nlink set {device} up\n"
            subprocess.run([*prefix, "ip", "-batch", "-"], input=script, text=True, check=True)
        self.stopped = threading.Event()
        thread = threading.Thread(target=self.forward)
        thread.start()
        self.callback(thread.join)
        self.callback(self.stopped.set)

    def open_device(self, name: str) -> int:
        device = os.open("/dev/net/tun", os.O_RDWR)
        self.callback(os.close, device)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", name.encode(), TUN_WITHOUT_HEADER))
        return device

    def forward(self) -> None:
        in_flight: list[tuple[float, int, bytes]] = []
        free_at, arrives_at, chance = [0.0, 0.0], [0.0, 0.0], random.Random(1)
        while not self.stopped.is_set():
            timeout = max(0.002, in_flight[0][0] - time.monotonic()) if in_flight else 0.5
            for end in select.select(self.ends, [], [], timeout)[0]:
                packet, way, now, shape = os.read(end, 2048), self.ends.index(end), time.monotonic(), self.shape
                rate = (shape.up, shape.down)[way] / 8
                if not rate or chance.random() < shape.loss or (free_at[way] - now) * rate > QUEUE_BYTES:
                    continue
                self.sent_bytes[way] += len(packet)
                self.bytes_by_port[min(struct.unpack_from("!HH", packet, 20))] += len(packet)
                free_at[way] = max(free_at[way], now) + len(packet) / rate
                arrives_at[way] = max(arrives_at[way] + 1e-6, free_at[way] + shape.rtt_s / 2)
                heapq.heappush(in_flight, (arrives_at[way], way, packet))
            while in_flight and in_flight[0][0] <= time.monotonic():
                _, way, packet = heapq.heappop(in_flight)
                os.write(self.ends[1 - way], packet)
