"""What all sides of the benchmark share: the constants of the site, and helpers for threads and waits."""
import argparse
import hashlib
import threading
import time
from collections.abc import Callable
from typing import Any

Json = dict[str, Any]
Options = argparse.Namespace

CAMERA_HZ, DEADLINE_S = 5, 1.0
RTT_S, DOWNLINK_KBIT, SERVER_WORKERS = 0.05, 20_000, 2
GATEWAY_IP, SERVER_IP, PORT, CAMERA_PORT = "192.0.2.1", "192.0.2.2", 7411, 8080
# Idle threads of NumPy would spin on the cores that are measured.
ONE_THREAD = {"OPENBLAS_NUM_THREADS": "1"}


def background(work: Callable[..., object], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.time()))


def key_of(*parts: object) -> str:
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:10]
