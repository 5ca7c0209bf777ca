#!/usr/bin/env -S python3 -B
"""The service guide under real systemd, from installing the package to purging it: systemd_test.py [PACKAGE.deb]

The default is the package of `make package`. It needs root and `tools/setup guest`. The commands and options are read from the
guide, and a user with sudo types them in a guest without a network card. The guide's address is one of its loopback addresses.
"""
import json
import pathlib
import re
import shlex
import shutil
import sys
import tempfile
import unittest

from harness import ROOT, run
from PIL import Image

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "guides"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "packages"))

import reader_files
from guest import Guest, image
from reader import code_blocks
from support import built, next_version

GUIDE = "docs/operate/service.md"
NODE, FLEET = "tideline-node", "tideline-fleet"
SITE = f"/var/lib/{FLEET}"
ADDRESS = "192.0.2.10"
SIZE = 160
PERSON = (64, 64, 96, 96)

CAMERA_UNIT = f"""[Unit]
Before=network-online.target

[Service]
ExecStartPre=ip address replace {ADDRESS}/32 dev lo
ExecStart=busybox httpd -f -p 127.0.0.1:8080 -h /srv -c /etc/httpd.conf

[Install]
WantedBy=multi-user.target
"""
CLUSTER = {"version": 2, "nodes": [{"name": "gateway", "tier": "edge", "address": f"{ADDRESS}:7411"}]}
OTHER_FLEET = {"version": 1, "cluster": "cluster.yaml", "events": [{"file": "events.jsonl"}],
               "models": [{"name": "people", "file": "detector.onnx", "input": "door.jpg"}],
               "tasks": [{"name": "yard", "model": "people", "source": "gateway", "rate": "1/s", "deadline": "5s",
                          "frames": "yard.mp4"}]}


def block(page, words):
    """The page's one block of commands that has these words."""
    (body,) = (body for language, body in code_blocks(page) if language == "sh" and words in body)
    return body


def quoted(words):
    """A command or a path that the guide has in a sentence."""
    if f"`{words}`" not in " ".join((ROOT / GUIDE).read_text().split()):
        raise AssertionError(f"{GUIDE} no longer has `{words}`")
    return words


def write_files(folder, package):
    shutil.copy(package, folder)
    next_version(package, folder / "next.deb")
    reader_files.write_detector(folder / "detector.onnx", SIZE)
    picture = Image.new("RGB", (SIZE, SIZE), (90, 110, 100))
    picture.paste((255, 0, 0), PERSON)
    picture.save(folder / "door.jpg", quality=95)
    reader_files.ffmpeg(folder / "yard.mp4", "-loop", "1", "-r", "1", "-i", "door.jpg", "-t", "1800", "-pix_fmt", "yuv420p",
                        "-preset", "ultrafast")
    for name, content in (("cluster.yaml", CLUSTER), ("fleet.yaml", OTHER_FLEET)):
        (folder / name).write_text(json.dumps(content))


class ServiceGuide(unittest.TestCase):
    package = None

    def setUp(self):
        self.package = self.package or built("tideline_*_amd64.deb")
        files = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        write_files(files, self.package)
        # The guest cannot download the dependencies.
        needed = [entry.split()[0] for entry in run("dpkg-deb", "--field", self.package, "Depends").stdout.split(",")]
        self.guest = guest = self.enterContext(Guest(image("service", [*needed, "sudo", "busybox"]), files))
        guest.write("/etc/systemd/system/camera.service", CAMERA_UNIT)
        guest.run("""useradd --create-home --groups systemd-journal owner
                     echo 'owner ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/owner
                     chmod 700 /home/owner
                     chmod 755 /mnt
                     cp /mnt/tideline_*.deb /mnt/detector.onnx /home/owner
                     cp /mnt/door.jpg /srv
                     echo /:viewer:secret >/etc/httpd.conf
                     systemctl enable --now camera""")

    @staticmethod
    def as_owner(commands):
        return ("cd /home/owner; setpriv --reuid owner --regid owner --init-groups --reset-env "
                f"bash -e -o pipefail -c {shlex.quote(commands)}")

    def type(self, commands):
        return self.guest.run(self.as_owner(commands))

    def unit(self, name):
        shown = self.guest.run(f"systemctl show {name} -p ActiveState,SubState,UnitFileState,MainPID,NRestarts,ExecMainStatus")
        return dict(line.split("=", 1) for line in shown.splitlines())

    def process_of(self, name):
        unit = self.unit(name)
        self.assertEqual(unit["SubState"], "running", self.journal(name))
        return unit["MainPID"]

    def journal(self, name):
        return self.guest.run(f"journalctl --no-pager -o cat -u {name}")

    def tasks(self):
        status = json.loads(self.type(f"sudo tideline fleet status {SITE}/fleet.yaml -o json"))
        return {task["name"]: task for task in status["tasks"]}

    def expect_event(self, task="door", folder=SITE):
        """One that is newer than this call."""
        path = f"{folder}/events.jsonl"
        before = int(self.guest.run(f"cat {path} 2>/dev/null | wc -l || true"))
        self.guest.wait_for(f'[ -e {path} ] && [ "$(wc -l <{path})" -gt {before} ]')
        event = json.loads(self.guest.run(f"sed -n {before + 1}p {path}"))
        (box,) = event["answer"]["boxes"]
        self.assertEqual((event["task"], box["label"], box["x1"], box["y1"], box["x2"], box["y2"]), (task, "person", *PERSON))

    def set_options(self, name, line):
        self.type(f"sudo sed -i {shlex.quote(f's|^OPTIONS=.*|{line}|')} /etc/default/{name}")

    def kill_and_expect_restart(self, name):
        before = self.unit(name)
        self.guest.run(f"kill -KILL {self.process_of(name)}")
        self.guest.wait_for(f'[ "$(systemctl show --value -p NRestarts {name})" -gt {before["NRestarts"]} ] && '
                            f"systemctl -q is-active {name}")
        self.assertNotEqual(self.process_of(name), before["MainPID"])

    def install(self):
        self.type(block("docs/start/install.md", "apt install ./").splitlines()[0].replace("arm64", "amd64"))
        for name in (NODE, FLEET):
            unit = self.unit(name)
            self.assertEqual((unit["UnitFileState"], unit["ActiveState"]), ("disabled", "inactive"))
        self.guest.run("test -s /usr/share/doc/tideline/html/index.html")

    def move_a_site_to_the_service(self):
        self.guest.run("systemd-run --unit watch --uid owner --working-directory /home/owner -p KillSignal=SIGINT "
                       "-p KillMode=mixed tideline watch detector.onnx door=http://viewer:secret@127.0.0.1:8080/door.jpg "
                       "--site home --rate 1 --events home/events.jsonl")
        self.expect_event(folder="/home/owner/home")
        self.guest.run("systemctl stop watch")
        # The reload fails unless systemctl has waited for the coordinator.
        self.type(block(GUIDE, "cp -a home") + "sudo " + quoted("systemctl reload tideline-fleet"))
        self.expect_event()
        self.assertIn("200 OK", self.guest.run("busybox wget -S -O /dev/null http://127.0.0.1:7300/ 2>&1"))
        self.type("sudo " + quoted(f"tideline doctor {SITE} --no-links"))

    def reload(self):
        process, reload = self.process_of(FLEET), "sudo " + quoted("systemctl reload tideline-fleet")
        self.type(f"sudo sed -i 's/\"door\"/porch/; s/name: door/name: porch/' {SITE}/fleet.yaml; {reload}")
        self.assertEqual(list(self.tasks()), ["porch"])
        self.guest.wait_for(f"tail -1 {SITE}/events.jsonl | grep -q porch")

        self.type(f"echo 'colour: blue' | sudo tee -a {SITE}/fleet.yaml")
        self.assertNotEqual(self.guest.attempt(self.as_owner(reload))[0], 0)
        self.guest.wait_for(f"journalctl -u {FLEET} | grep colour")
        self.expect_event("porch")
        self.type(f"sudo sed -i /^colour/d {SITE}/fleet.yaml; {reload}")
        self.assertEqual(self.process_of(FLEET), process)

    def restart_after_a_kill(self):
        self.kill_and_expect_restart(FLEET)
        self.expect_event("porch")

    def invite_a_machine(self):
        printed = self.type(block(GUIDE, f"fleet invite {SITE}"))
        options = re.search(r"tideline node (.*) --token-file -$", printed, re.M)[1]
        token = re.search(r"tljoin\S+", printed)[0]
        self.type(f"echo {token} | sudo tee {quoted(f'/var/lib/{NODE}/token')}")
        self.set_options(NODE, f'OPTIONS="{options} {quoted("--token-file token")}"')
        self.type(quoted(f"sudo systemctl enable --now {NODE}"))
        self.guest.wait_for(f"grep -q server {SITE}/cluster.yaml", 180)
        # The token is used up by now.
        self.kill_and_expect_restart(NODE)
        self.assertIn("server", self.type(f"sudo tideline doctor {SITE} --no-links"))

    def settings(self):
        return self.guest.run(f"cat /etc/default/tideline-* {SITE}/*.yaml; "
                              f"find /var/lib/{NODE} {SITE} -name key.pem -exec sha256sum {{}} + | sort")

    def upgrade(self):
        processes, settings = {self.process_of(name) for name in (NODE, FLEET)}, self.settings()
        self.type("sudo apt install /mnt/next.deb")
        self.assertFalse(processes & {self.process_of(name) for name in (NODE, FLEET)})
        self.expect_event("porch")
        self.assertEqual(self.settings(), settings)

    def reboot(self):
        self.guest.reboot()
        self.assertEqual([self.unit(name)["NRestarts"] for name in (NODE, FLEET)], ["0", "0"])
        self.expect_event("porch")
        self.assertIn("server", self.type(f"sudo tideline doctor {SITE} --no-links"))

    def retry_all_but_a_wrong_command_line(self):
        self.type(f"sudo systemctl disable --now {NODE} {FLEET}")
        self.assertEqual([self.unit(name)["ActiveState"] for name in (NODE, FLEET)], ["inactive", "inactive"])
        self.guest.run(f"find /var/lib/{NODE} {SITE} -mindepth 1 -delete")
        self.set_options(NODE, 'OPTIONS="--colour blue"')
        for name in (NODE, FLEET):
            self.assertNotEqual(self.guest.attempt(f"systemctl start {name}")[0], 0)
        # Its fleet file is missing.
        self.guest.wait_for(f'[ "$(systemctl show --value -p NRestarts {FLEET})" -gt 0 ]')
        node = self.unit(NODE)
        self.assertEqual((node["ActiveState"], node["ExecMainStatus"], node["NRestarts"]), ("failed", "2", "0"))
        self.guest.run(f"systemctl stop {FLEET}")

    def run_another_fleet(self):
        self.guest.run(f"""cp /mnt/{{cluster.yaml,fleet.yaml,detector.onnx,door.jpg,yard.mp4}} {SITE}
                           chown -R {FLEET}: {SITE}""")
        invite, join = block(GUIDE, "trust join").splitlines()
        self.type(f"{invite} >/tmp/invitation & until grep tljoin1 /tmp/invitation; do sleep 1; done | {join}; wait $!")
        self.set_options(FLEET, 'OPTIONS=""')
        for name, line in re.findall(r"^# /etc/default/(\S+)\n(.*)$", block(GUIDE, "OPTIONS="), re.M):
            self.set_options(name, line)
        *commands, follow = block(GUIDE, "journalctl").splitlines()
        self.assertIn("yard", self.type("\n".join(commands)))
        self.expect_event("yard")
        # As the reader ends it with Ctrl-C.
        self.assertIn("Started", self.type(f"timeout 3 {follow} || [ $? = 124 ]"))

        monitor = block(GUIDE, "tideline status")
        self.assertIn("gateway", self.type(monitor))
        self.type(f"sudo systemctl stop {NODE}")
        self.assertEqual(self.guest.attempt(self.as_owner(monitor))[0], 5)
        self.type(f"sudo systemctl start {NODE}; {monitor}")
        self.expect_event("yard")

    def purge(self):
        self.assertIn(f"{SITE} is kept", self.type(f"sudo {quoted('apt purge')} -y tideline"))
        self.assertEqual([self.unit(name)["ActiveState"] for name in (NODE, FLEET)], ["inactive", "inactive"])
        self.assertEqual(self.guest.run("find /etc /usr -name '*tideline*'; grep -l '^tideline' /proc/*/comm || true"), "")
        self.guest.run(f"id {NODE}; id {FLEET}; test -s {SITE}/fleet.yaml.state")
        self.guest.run(f"test -s /var/lib/{NODE}/.local/state/tideline/trust/joined/key.pem")

    def test_the_guide(self):
        for step in (self.install, self.move_a_site_to_the_service, self.reload, self.restart_after_a_kill, self.invite_a_machine,
                     self.upgrade, self.reboot, self.retry_all_but_a_wrong_command_line, self.run_another_fleet, self.purge):
            print(step.__name__.replace("_", " "), file=sys.stderr)
            step()


if __name__ == "__main__":
    if sys.argv[1:] and sys.argv[1].endswith(".deb"):
        ServiceGuide.package = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
