"""A link between two network namespaces, whose uplink follows a trace behind a deep queue."""
import collections
import contextlib
import fcntl
import os
import select
import struct
import subprocess
import threading
import time
from collections.abc import Iterator

import numpy as np
from setting import DOWNLINK_KBIT, GATEWAY_IP, RTT_S, SERVER_IP, background
from traces import rates_of

QUEUE_BYTES = 128_000


class Capacity:
    """A trace that repeats after `seconds` and has the mean rate over them. Before time 0 the rate is the mean."""

    def __init__(self, trace: str, mean_kbit: float, seconds: float = 1) -> None:
        rates = np.array(rates_of(trace, seconds)) + 1e-6
        self.mean, self.seconds = mean_kbit * 125, seconds
        self.times = np.linspace(0, seconds, len(rates) + 1)
        self.totals = np.cumsum([0, *rates]) / rates.sum() * self.mean * seconds

    def bytes_by(self, moment: float) -> float:
        rounds, rest = divmod(moment, self.seconds)
        return moment * self.mean if moment < 0 else float(rounds * self.totals[-1] + np.interp(rest, self.times, self.totals))

    def time_of(self, total: float) -> float:
        rounds, rest = divmod(total, self.totals[-1])
        return total / self.mean if total < 0 else float(rounds * self.seconds + np.interp(rest, self.totals, self.times))


class Lane:
    """One direction of the link: a deep first-in, first-out queue that drops at its tail."""

    def __init__(self, capacity: Capacity) -> None:
        self.capacity, self.free_at = capacity, -1e6
        self.due = collections.deque[tuple[float, bytes]]()
        self.carried: list[tuple[float, int, float]] = []  # departure, bytes, wait

    def accept(self, now: float, packet: bytes) -> None:
        capacity = self.capacity
        ahead = capacity.bytes_by(max(now, self.free_at))
        if ahead - capacity.bytes_by(now) <= QUEUE_BYTES:
            self.free_at = capacity.time_of(ahead + len(packet))
            self.due.append((self.free_at + RTT_S / 2, packet))
            self.carried.append((self.free_at, len(packet), self.free_at - now))


@contextlib.contextmanager
def relay(uplink: Lane, zero: float, far_pid: int, congestion: str) -> Iterator[None]:
    """Carries IP packets between this network namespace and that of a process."""
    set_interface, tun_without_header = 0x400454CA, 0x1001
    ends, lanes, stop = [], [uplink, Lane(Capacity("constant", DOWNLINK_KBIT))], threading.Event()
    for name, pid, own, other in ("near", os.getpid(), GATEWAY_IP, SERVER_IP), ("far", far_pid, SERVER_IP, GATEWAY_IP):
        ends.append(os.open("/dev/net/tun", os.O_RDWR))
        fcntl.ioctl(ends[-1], set_interface, struct.pack("16sH", name.encode(), tun_without_header))
        subprocess.run(["ip", "link", "set", name, "netns", str(pid)], check=True)
        steps = (f"link set lo up\naddr add {own} dev {name}\nlink set {name} up\n"
                 f"route add {other} dev {name} congctl {congestion}\n")
        subprocess.run(["nsenter", "-n", "-t", str(pid), "ip", "-batch", "-"], input=steps, text=True, check=True)

    def carry() -> None:
        while not stop.is_set():
            wait = min([0.2, *(zero + lane.due[0][0] - time.time() for lane in lanes if lane.due)])
            for end in select.select(ends, [], [], max(0.001, wait))[0]:
                lanes[ends.index(end)].accept(time.time() - zero, os.read(end, 2048))
            for lane, end in zip(lanes, reversed(ends), strict=True):
                while lane.due and zero + lane.due[0][0] <= time.time():
                    os.write(end, lane.due.popleft()[1])

    thread = background(carry)
    try:
        yield
    finally:
        stop.set()
        thread.join()
        for end in ends:
            os.close(end)
