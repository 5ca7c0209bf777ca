"""Tideline's side: `plan --max-loss` measures the options, and `fleet plan` says how many frames a site admits."""
import dataclasses
import json
import os
import pathlib
import resource
import shutil
import struct
import subprocess
import time
import zlib
from collections.abc import Iterable

from rivals import PACKET_BYTES, judge, timed
from scene import CAMERA_HZ, Array, Json, Scene, cached

BINARY = os.path.abspath(os.environ.get("TIDELINE_BINARY", "build/bench/bin/tideline"))
RTT_MS, DEADLINE_MS, DOWNLINK = 20, 1000, "20Mbit/s"
INFEASIBLE = 4
MESSAGE_BYTES = 128


@dataclasses.dataclass(frozen=True)
class Site:
    slowdown: float
    mbit_s: float
    cores: int = 4

    def loads(self, route: Json) -> list[float]:
        """The busy parts of gateway, uplink and server at one frame a second."""
        return [self.slowdown * route["gateway_ms"] / 1e3 / self.cores, 8e-6 * route["bytes"] / self.mbit_s,
                route["server_ms"] / 1e3 / self.cores]

    def latency_ms(self, route: Json) -> float:
        link_ms = RTT_MS + 8e-3 * route["bytes"] / self.mbit_s if route["bytes"] else 0
        return self.slowdown * route["gateway_ms"] + link_ms + route["server_ms"]

    def cluster(self, gateway: str = "127.0.0.1:1", server: str = "127.0.0.1:2") -> Json:
        return {"version": 2, "source": "gateway",
                "nodes": [{"name": "gateway", "tier": "edge", "address": gateway, "workers": self.cores,
                           "slowdown": self.slowdown},
                          {"name": "server", "tier": "cloud", "address": server, "workers": self.cores}],
                "links": [{"from": "gateway", "to": "server", "bandwidth": f"{self.mbit_s}Mbit/s", "bandwidth_back": DOWNLINK,
                           "rtt": f"{RTT_MS}ms"}]}


def tideline(folder: pathlib.Path, *words: object) -> Json:
    """Its JSON output, with `processor_s`."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    done = subprocess.run([BINARY, *map(str, words), "-o", "json"], cwd=folder, env=os.environ | {"XDG_CACHE_HOME": str(folder)},
                          capture_output=True, text=True, check=False)
    if done.returncode not in (0, INFEASIBLE) or "planned exactly" in done.stderr:
        raise RuntimeError(f"tideline {words}: {done.stderr}")
    return json.loads(done.stdout or "{}") | {"processor_s": sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before}


def write_frames(folder: pathlib.Path, frames: Iterable[Array]) -> None:
    """As PNG without filters or compression, which is how `tideline-camera` delivers scaled frames."""
    def chunk(body: bytes) -> bytes:
        return struct.pack(">I", len(body) - 4) + body + struct.pack(">I", zlib.crc32(body))
    folder.mkdir()
    for number, frame in enumerate(frames):
        header = b"IHDR" + struct.pack(">IIBBBBB", frame.shape[1], frame.shape[0], 8, 2, 0, 0, 0)
        rows = b"IDAT" + zlib.compress(b"".join(b"\0" + row.tobytes() for row in frame), 0)
        (folder / f"{number:04}.png").write_bytes(b"\x89PNG\r\n\x1a\n" + chunk(header) + chunk(rows) + chunk(b"IEND"))


def variant_name(option: Json) -> str:
    return f"{option['variant']}.{option['sha256'][:8]}" if option["variant"] else ""


def image_codec(option: Json) -> str:
    return option["codec"] if ":" in option["codec"] else ""


def segment_ms(profile: Json, first: int, end: int) -> float:
    edges = profile["segment_overhead_ms"] + profile["cuts"][first]["start_ms"] + profile["cuts"][end]["end_ms"]
    return edges + sum(block["time_ms"] for block in profile["blocks"][first:end]) if first < end else 0


def rescale(profile: Json, whole_ms: float) -> None:
    factor = whole_ms / profile["whole_ms"]
    for part in (profile, *profile["blocks"], *profile["cuts"]):
        part.update({key: factor * value for key, value in part.items() if key.endswith("_ms")})


class Budget:
    """One model with one `max_loss`, in percent."""

    def __init__(self, scene: Scene, loss: int) -> None:
        self.scene, self.loss, self.folder = scene, loss, scene.folder / f"loss-{loss}"
        self.sampled = scene.folder / "sampled"
        if not self.sampled.exists():
            write_frames(self.sampled, scene.frames("sampled"))
        self.fit = cached(self.folder / "fit.json", self.prepare)
        self.options = [option for option in self.fit["stored"]["options"] if option["is_within_budget"]]
        self.files = {"": scene.model} | {variant_name(option): self.folder / f"options/{option['sha256']}.onnx"
                                         for option in self.options if option["variant"]}
        self.profiles = cached(self.folder / "profiles.json", self.profile)
        # The host's speed drifts between two profiles, so a variant gets the ratio of runs that take turns, like a rival.
        for name in filter(None, self.files):
            times = timed(scene, self.files[name])
            rescale(self.profiles[name], self.profiles[""]["whole_ms"] * times["ms"] / times["original_ms"])

    def prepare(self) -> Json:
        words = ["plan", self.scene.model, "--config", self.scene.config, "--input", self.sampled, "--max-loss", f"{self.loss}%",
                 "--bandwidth", "1Mbit/s", "--slowdown", 8, "--profile-time", 0.1]
        cold, warm = (tideline(self.folder, *words)["processor_s"] for _ in range(2))
        (store,) = (self.folder / "tideline/max-loss").iterdir()
        stored = json.loads((store.rename(self.folder / "options") / "options.json").read_text())
        return {"processor_s": cold - warm, "stored": stored}

    def profile(self) -> Json:
        profiles = {}
        for name, file in self.files.items():
            profiles[name] = tideline(self.folder, "profile", file, "--config", self.scene.config, "--time", "2s", "--input",
                                      self.sampled / "0150.png", "--codecs", "raw+range" if "bottleneck" in name else "none")
            del profiles[name]["processor_s"]
        return profiles

    def route(self, variant: str, blocks: int) -> Json:
        """With so many blocks on the gateway. Its agreement is the judge's."""
        profile = self.profiles[variant]
        count = len(profile["blocks"])
        size = profile["cuts"][blocks]["bytes"] if blocks < count else 0
        plain: Json = {"codec": "", "bytes": size, "encode_ms": 0, "decode_ms": 0}
        option = min((each for each in self.options if each["codec"] and (variant_name(each), each["cut"]) == (variant, blocks)),
                     key=lambda each: each["bytes"], default=plain)
        codec = image_codec(option)
        judged = judge(self.scene, self.files[variant], codec) if variant or codec else {"agreement": 1, "people": None}
        name = f"{variant.split('.')[0]}+{codec}".strip("+") or "exact"
        return {"name": name + (f" cut at {blocks}" if option is plain and blocks < count else ""),
                "gateway_ms": segment_ms(profile, 0, blocks) + option["encode_ms"],
                "bytes": option["bytes"] and option["bytes"] + MESSAGE_BYTES + PACKET_BYTES,
                "server_ms": segment_ms(profile, blocks, count) + option["decode_ms"],
                "agreement": judged["agreement"], "people": judged["people"]}

    def routes(self, with_plain_cuts: bool = False) -> list[Json]:
        ways = {(variant_name(option), option["cut"]) for option in self.options if option["codec"]}
        for name, profile in self.profiles.items():
            if "bottleneck" not in name:
                count = len(profile["blocks"])
                ways |= {(name, blocks) for blocks in range(0 if with_plain_cuts else count, count + 1)}
        return [self.route(*way) for way in sorted(ways)]

    def install(self, folder: pathlib.Path) -> None:
        """Puts the profiles there, and the options where a coordinator would have stored them."""
        (folder / "profile.json").write_text(json.dumps(self.profiles[""]))
        self.write_fleet(folder, Site(1, 1).cluster(), 1)
        store = folder / tideline(folder, "fleet", "plan", "fleet.yaml", "--quiet")["tasks"][0]["max_loss_folder"]
        variants = [{"name": name, "profile": profile} for name, profile in self.profiles.items() if name]
        (folder / "profile.json").write_text(json.dumps(self.profiles[""] | ({"variants": variants} if variants else {})))
        shutil.copytree(self.folder / "options", store)
        (store / "options.json").write_text(json.dumps(self.fit["stored"] | {"fitted_ms": int(1e3 * time.time())}))
        store.touch()

    def write_fleet(self, folder: pathlib.Path, cluster: Json, rate_hz: float, cameras: int = 0) -> None:
        """By default, as many equal cameras as get at least CAMERA_HZ."""
        cameras = cameras or max(1, int(rate_hz / CAMERA_HZ))
        model = {"name": "net", "file": str(self.scene.model), "config": str(self.scene.config), "input": "frames",
                 "profiles": "profile.json"}
        task = {"name": "camera", "model": "net", "source": "gateway", "rate": f"{rate_hz / cameras:.4f}/s", "count": cameras,
                "deadline": f"{DEADLINE_MS}ms", "max_loss": f"{self.loss}%", "tiles": "off", "drop": "oldest"}
        (folder / "site.yaml").write_text(json.dumps(cluster))
        (folder / "fleet.yaml").write_text(json.dumps({"version": 1, "cluster": "site.yaml", "models": [model], "tasks": [task],
                                                       "events": [{"file": "events.jsonl"}]}))

    def plan(self, folder: pathlib.Path, site: Site, rate_hz: float) -> list[Json]:
        """The tasks, if all are admitted."""
        self.write_fleet(folder, site.cluster(), rate_hz)
        plan = tideline(folder, "fleet", "plan", "fleet.yaml")
        return plan["tasks"] if plan.get("refused") == 0 else []

    def admitted(self, folder: pathlib.Path, site: Site, bound_hz: float) -> Json:
        """The highest admitted rate, in steps of 2 % from the bound down: admission need not be monotone."""
        for step in range(2, 50 if bound_hz > 0 else 0):
            rate_hz = bound_hz * (1 - step / 50)
            rates: dict[str, float] = {}
            agreement = 0.0
            for task in self.plan(folder, site, rate_hz):
                for way in task["routes"]:
                    route = self.route(way.get("variant", ""), way["blocks_on_gateway"])
                    rates[route["name"]] = rates.get(route["name"], 0) + way["rate_hz"]
                    agreement += route["agreement"] * way["rate_hz"] / rate_hz
            if rates:
                return {"rate_hz": rate_hz, "routes": rates, "agreement": agreement}
        return {"rate_hz": 0, "routes": {}, "agreement": 1}
