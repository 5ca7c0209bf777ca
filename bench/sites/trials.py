#!/usr/bin/env -S python3 -B
"""Many sites and one server, against their goals. bench/README.md has the method.

    bench/sites/trials.py [nat] [kills] [scale] [idle]

`nat` and `idle` need root, nftables and tc.
"""
import json
import os
import re
import signal
import socket
import ssl
import struct
import sys
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

from harness import Workspace, frozen_costs
from harness.network import SERVER, Internet, Router
from shops import Json, Shops, write_model

NAMES = ("north", "south", "east", "west", "centre")
MONTH_S = 30 * 86_400
SIMULATED_SITES = 500
PERIOD_S = 57


def behind_nat(shops: Shops, names: tuple[str, ...]) -> dict[str, Router]:
    """Each link has 2 Mbit/s up and 8 Mbit/s down."""
    internet = Internet()
    shops.places["hq"] = internet.server.entered
    routers = {name: Router(internet, f"203.0.113.{20 + i}") for i, name in enumerate(names)}
    for name, router in routers.items():
        shops.places[name] = router.inside.entered
        for device, rate in ("wan", "2mbit"), ("lan", "8mbit"):
            router.run(f"tc qdisc add dev {device} root tbf rate {rate} burst 16kb latency 200ms")
    return routers


def timed(step: str, work: Callable[[], object]) -> None:
    begin = time.monotonic()
    work()
    print(f"  {step}: {time.monotonic() - begin:.0f} s", flush=True)


def nat(work: Workspace) -> None:
    shops = Shops(work, SERVER)
    routers = behind_nat(shops, NAMES)
    for name, gain in ("v1", 1), ("v2", 0.99), ("blind", 0):
        write_model(work.folder / f"{name}.onnx", gain, 5_000_000)
    shops.start_server("v1.onnx")
    for name in NAMES:
        shops.join(name, "--report-period", "5s", "--monthly", "5GB")
    timed("join", lambda: shops.wait_until_all_run("v1"))
    shops.wait("a site has no server", lambda: all(row["budget_bytes"] for row in shops.rows().values()))
    for name in "north", "west":
        shops.sites[name].stop(signal.SIGINT)
        cluster = work.folder / name / "cluster.yaml"
        cluster.write_text(cluster.read_text().replace("tier: edge", "tier: edge, slowdown: 50"))
        (work.folder / f"{name}.jsonl").unlink()
        shops.start(name, "--dashboard", "off")
    shops.wait("no offloading", lambda: all(any("hq" in each["nodes"] for each in shops.events(name)) for name in ("north", "west")))
    routers["west"].run("ip link set wan down")
    timed("alarm for a lost site", lambda: shops.wait("no alarm", lambda: ("west", "silent", "start") in shops.alarms()))
    shops.watch("v2.onnx", "--first", "north", "--trial", "20s")
    timed("good model at the first site", lambda: shops.wait("no end of the trial", lambda: shops.rollout() == "all"))
    routers["west"].run("ip link set wan up")
    timed("at the others, and the lost site", lambda: shops.wait_until_all_run("v2"))
    shops.watch("blind.onnx", "--trial", "20s")
    timed("bad model stopped", lambda: shops.wait("it does not stop", lambda: shops.rollout() == "stopped"))
    time.sleep(15)
    print(f"  sites that ran the bad model: {sum(len(set(shops.hashes(name))) > 2 for name in NAMES)}")
    shops.watch("v1.onnx", "--trial", "20s")
    shops.wait_until_all_run("v1")
    shops.watch("--previous")
    timed("roll back", lambda: shops.wait_until_all_run("v2"))
    print(f"  alarms: {shops.alarms()}")
    for name in NAMES:
        month = shops.status(name)["monthly"]["used_bytes"]
        shops.sites[name].stop(signal.SIGINT)
        counts = next(line for line in reversed(shops.sites[name].lines) if line.startswith("frames of"))
        print(f"  {name}: {len(shops.events(name))} events, {sum("hq" in each["nodes"] for each in shops.events(name))} by the server; "
              f"{counts}; {month / 1e6:.1f} MB counted")


def kills(work: Workspace) -> None:
    """The server or the first site is killed when that site reaches a step."""
    shops = Shops(work, SERVER)
    behind_nat(shops, NAMES[:2])
    write_model(work.folder / "v0.onnx", 1, 2_000_000)
    shops.start_server("v0.onnx")
    for name in NAMES[:2]:
        shops.join(name, "--report-period", "1s")
    shops.wait_until_all_run("v0")
    north = work.folder / "north"

    def phase() -> str:
        return str(json.loads((north / "trust/uplink/membership.json").read_text())["phase"])

    steps: dict[str, Callable[[], object]] = {
        "the order": lambda: True,
        "the download": lambda: any(each.stat().st_size for each in north.glob("models/*/*.part")),
        "the staged edit": lambda: list(north.glob(".edit-*")) or phase() == "trial",
        "the trial": lambda: phase() == "trial",
        "the verdict": lambda: shops.rollout() in ("all", "done", "stopped")}
    good, number = "v0", 0
    for victim, is_good, names in ("north", True, steps), ("hq", True, steps), ("north", False, ("the trial", "the verdict")):
        for step in names:
            number += 1
            write_model(work.folder / f"v{number}.onnx", 1 - number / 1000 if is_good else -number, 2_000_000)
            shops.watch(f"v{number}.onnx", "--first", "north", "--trial", "3s")
            deadline = time.monotonic() + 120
            while not steps[step]() and time.monotonic() < deadline:
                time.sleep(0.002)
            shops.sites[victim].stop(signal.SIGKILL)
            shops.start(victim, "--dashboard", "off")
            good = f"v{number}" if is_good else good
            end = "done" if is_good else "stopped"
            shops.wait("the rollout does not end", lambda end=end: shops.rollout() == end)  # type: ignore[misc]
            shops.wait("a site has another version", lambda good=good: all(  # type: ignore[misc]
                row["model"].startswith(f"{good} ") and row["model_hash"] == shops.hashes("south")[-1] == shops.hashes(name)[-1]
                for name, row in shops.rows().items()))
            print(f"  {victim} killed at {step} of a {'good' if is_good else 'bad'} model: both sites run {good}", flush=True)


def ask(connection: ssl.SSLSocket, request: Json) -> Json:
    body = json.dumps(request).encode()
    connection.sendall(b"TLI1" + struct.pack(">I", len(body)) + body)
    with connection.makefile("rb") as reply:
        return dict(json.loads(reply.read(struct.unpack(">4xI", reply.read(8))[0])))


def processor_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def scale(work: Workspace) -> None:
    shops = Shops(work)
    write_model(work.folder / "v1.onnx")
    shops.start_server("v1.onnx", "--dashboard", "127.0.0.1:0")
    contexts = []
    for number in range(SIMULATED_SITES):
        name = f"shop{number}"
        shops.invite(name)
        work.tideline(f"trust join {shops.host}:{shops.ports[0]} --token-file {name}.token --out {name}")
        contexts.append(context := ssl.create_default_context(cafile=work.folder / name / "authority.pem"))
        context.check_hostname = False
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(work.folder / name / "certificate.pem", work.folder / name / "key.pem")
    print("  one more:", work.tideline("fleet invite hq more --gateway", exit_code=7).stderr.strip())
    report = {"run": "1a2b3c4d", "program": "2.0.0+5817abc6", "model": "v1 695e75", "model_hash": "0123456789ab", "cameras": 2,
              "cameras_up": 2, "month_bytes": 3_100_000_000, "budget_bytes": 5_000_000_000}
    connections: dict[int, ssl.SSLSocket] = {}
    for title in "connecting", "reporting":
        begin, used = time.monotonic(), processor_seconds(shops.sites["hq"].pid)
        for number, context in enumerate(contexts):
            time.sleep(max(0, begin + number * PERIOD_S / len(contexts) - time.monotonic()))
            if number not in connections:
                connections[number] = work.enter_context(context.wrap_socket(socket.create_connection((shops.host, shops.ports[0]))))
            assert "orders" in ask(connections[number], {"request": "refresh", "revocation_number": 2**40, "report": report})
        share = (processor_seconds(shops.sites["hq"].pid) - used) / (time.monotonic() - begin)
        print(f"  {title}: {100 * share:.1f} % of a core")
    begin = time.monotonic()
    up = sum(row["state"] == "up" for row in shops.rows().values())
    print(f"  fleet status: {up} sites up, in {time.monotonic() - begin:.2f} s")
    url = re.findall(r"page at (\S+)", shops.sites["hq"].output)[-1]
    for path in "state", "metrics":
        begin = time.monotonic()
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url + path) as reply:
            print(f"  /{path}: {len(reply.read()) / 1e3:.0f} kB in {time.monotonic() - begin:.2f} s")


def idle(work: Workspace) -> None:
    shops = Shops(work, SERVER)
    router = behind_nat(shops, ("north",))["north"]
    write_model(work.folder / "v1.onnx")
    shops.start_server("v1.onnx")
    shops.join("north")
    shops.wait("the site has no server", lambda: shops.status("north").get("links"))
    # Heartbeats and polls take this long to slow down.
    time.sleep(90)
    rules = "".join(f"tcp {end} {port} counter; " for port in shops.ports for end in ("sport", "dport"))
    router.run("nft -f -", f"table ip bytes_used {{ chain both {{ type filter hook forward priority -10; {rules}}}; }}")
    time.sleep(seconds := 8 * PERIOD_S)
    counts = [int(each) * MONTH_S / seconds / 1e6 for each in re.findall(r" bytes (\d+)", router.run("nft list table ip bytes_used"))]
    print(f"  IP bytes in a month: {sum(counts[:2]):.0f} MB of reports, {sum(counts[2:]):.0f} MB to the server's node")


if __name__ == "__main__":
    trials = {trial.__name__: trial for trial in (nat, kills, scale, idle)}
    for chosen in sys.argv[1:] or trials:
        print(chosen, flush=True)
        with frozen_costs(), Workspace() as workspace:
            trials[chosen](workspace)
