"""Cells of options.py that take several commands: tasks that are submitted, and sites that are resumed."""
import re
import shutil
import signal

from checks import require
from harness import wait_for
from option_runs import EVENTS, Task, read_events, write_fleet
from option_site import Site


def clear_events(site: Site) -> None:
    shutil.rmtree(site.folder / "out", ignore_errors=True)
    (site.folder / "out").mkdir()


def submit_to_a_node_camera(site: Site) -> None:
    clear_events(site)
    file = site.folder / write_fleet(site, Task({"exit": "early"}, "exits"), None)
    file.write_text(file.read_text().replace("{", f'{{"events": [{{"file": "{EVENTS}"}}], ', 1))
    submit = "fleet submit fleet.yaml more --model exits --source gateway --camera door --rate 5 --deadline 30s".split()
    with site.service("fleet", "fleet up fleet.yaml --state out/state --dashboard off".split(), "control at") as fleet:
        fleet.start()
        require("need the same `exit`" in site.tideline(*submit, exit_code=None).stderr, "the whole model was admitted")
        site.tideline(*submit, "--exit", "early", "--zone", "middle=0.3,0.3,0.7,0.3,0.7,0.7,0.3,0.7")
        events = wait_for("no box in the zone",
                          lambda: [each for each in read_events(site) if each["answer"]["boxes"][0].get("zones") == ["middle"]])
        require((events[0]["task"], events[0].get("exit")) == ("more", "early"), str(events[0]))
        site.tideline("fleet", "remove", "fleet.yaml", "more")
        fleet.stop(signal.SIGINT)


def resume_a_private_site(site: Site) -> None:
    def pace_after(*options: str) -> tuple[float, ...]:
        clear_events(site)
        with site.service("watch", ["watch", *options, *"--site home --dashboard off --profile-time 0.1".split()]) as watch:
            watch.start()
            wait_for("no event", lambda: read_events(site) or watch.check_alive())
            watch.stop(signal.SIGINT)
        return tuple(map(float, re.findall(r"(?:rate|deadline): ([\d.]+)", (site.folder / "home/fleet.yaml").read_text())))

    options = "--cluster net-parties.yaml --private --server server --dealer helper --rate 1000 --deadline 40.5s"
    rate, deadline = pace_after("net.onnx", site.cameras.url("door"), "--events", EVENTS, *options.split())
    require(rate < 500 and deadline == 40.5, f"{rate}/s within {deadline} s")
    require(pace_after("--deadline", "50.5s")[1] == 50.5, "the stored deadline has stayed")


SESSIONS = [("session fleet exit+zone", submit_to_a_node_camera), ("session watch private+deadline", resume_a_private_site)]
