"""Reads Prometheus' text format, and has promtool check it."""
import subprocess
import urllib.request

from harness import THIRD_PARTY

PROMTOOL = THIRD_PARTY / "promtool"
TIMEOUT_S = 90


def fetch(url: str, data: bytes | None = None, headers: dict[str, str] | None = None) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(urllib.request.Request(url, data, headers or {}), timeout=TIMEOUT_S) as response:
        return str(response.read().decode())


def samples(text: str) -> dict[str, float]:
    """By name and labels, without the prefix `tideline_`."""
    pairs = (line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))
    return {series.removeprefix("tideline_"): float(value) for series, value in pairs}


def check_with_promtool(text: str) -> None:
    done = subprocess.run([PROMTOOL, "check", "metrics"], input=text, capture_output=True, text=True, timeout=TIMEOUT_S)
    if done.returncode != 0:
        raise AssertionError(f"promtool exited with {done.returncode}: {done.stdout}{done.stderr}")
