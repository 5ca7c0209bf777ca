"""The Debian packages pass Debian's checks, and their services and the archive's run and upgrade on a bare system.

Method: a root from debootstrap, entered with bubblewrap. No systemd runs there: each unit's command is started as the unit's
user, with its environment file, on a root that is read-only except for its state folder.
"""
import json
import re
import shlex
import shutil
import signal
import unittest

from harness import ROOT, free_port, run, wait_for
from support import (DETECTOR, DETECTOR_CONFIG, PACKAGES, PATH, PHOTO, PackageTest, assignments, bare_debian, built,
                     native_architecture, next_version, write_cluster)

NODE, FLEET = "tideline-node", "tideline-fleet"


class Checks(PackageTest):
    def test_lintian_reports_no_errors(self):
        built(f"tideline_*_{native_architecture()}.deb")
        run("lintian", "--fail-on", "error", *PACKAGES.glob("*.deb"))

    def test_the_engine_is_the_only_bundled_library(self):
        package = built(f"tideline_*_{native_architecture()}.deb")
        files = run("dpkg-deb", "--contents", package).stdout
        self.assertCountEqual(re.findall(r"\S+\.so\S*", files), ["./usr/lib/tideline/libonnxruntime.so.1",
                                                               "./usr/lib/tideline/libonnxruntime_providers_shared.so"])
        for name in ("third-party/onnxruntime/ThirdPartyNotices.txt", "third-party/fonts-dejavu-core/copyright", "tideline.1.gz",
                     "completions/tideline", "_tideline", "tideline.fish", "bin/tideline-camera", "doc/tideline/SECURITY.md",
                     "doc/tideline/LICENSE", "doc/tideline/html/index.html", "doc/tideline/html/search/search_index.js",
                     "share/tideline/demo/demo.py", "share/tideline/demo/models/ch_PP-OCRv4_rec_infer.onnx"):
            self.assertIn(name, files)
        self.assertNotIn("torch", run("dpkg-deb", "--field", package, "Depends").stdout)
        self.assertIn("libavdevice", run("dpkg-deb", "--field", package, "Recommends").stdout)

    def test_an_installed_folder_has_no_glibc_and_a_licence_for_each_library(self):
        run("cmake", "--install", ROOT / "build/release", "--prefix", self.folder)
        bundled = {path.name for path in self.folder.glob("lib/*.so*")}
        self.assertIn("libonnxruntime_providers_shared.so", bundled)
        glibc = {path.rpartition("/")[2] for path in run("dpkg-query", "--listfiles", "libc6").stdout.split()}
        self.assertEqual(bundled & glibc, set())
        licences = self.folder / "share/doc/tideline/third-party"
        index = dict(re.findall(r"^(\S+): (\S+)/", (licences / "INDEX").read_text(), re.M))
        covered = {(self.folder / "lib" / name).resolve() for name in index}
        self.assertEqual([name for name in bundled if (self.folder / "lib" / name).resolve() not in covered], [])
        self.assertTrue(all(any((licences / project).iterdir()) for project in index.values()))


class BareRoot(PackageTest):
    system = ()

    def setUp(self):
        super().setUp()
        self.bare = bare_debian(*self.system)
        self.root = self.folder / "root"
        self.units = self.root / "lib/systemd/system"
        run("cp", "--archive", self.bare / "root", self.root)

    def enter(self, *options, bind="--bind"):
        return ["bwrap", bind, self.root, "/", "--dev", "/dev", "--proc", "/proc", "--ro-bind", "/sys", "/sys", "--unshare-pid",
                "--die-with-parent", "--clearenv", "--setenv", "PATH", f"/usr/local/bin:{PATH}", *options]

    def inside(self, script):
        return run(*self.enter("--setenv", "DEBIAN_FRONTEND", "noninteractive"), "sh", "-ec", script, timeout=1800).stdout

    def install(self, package, *others):
        """The host's apt downloads what the root lacks. `others`: names of Debian's packages."""
        archives = self.bare / "archives"
        apt = ["apt-get", "-o", f"Dir::State::status={self.root}/var/lib/dpkg/status", "-o", "Dir::Cache::pkgcache=",
               "-o", "Debug::NoLocking=true", "-qq", "--no-install-recommends", "install", package, *others]
        run(*apt, "-o", f"Dir::Cache::archives={archives}", "--download-only", timeout=1800)
        (self.folder / "empty/partial").mkdir(parents=True, exist_ok=True)
        listing = run(*apt, "-o", f"Dir::Cache::archives={self.folder}/empty", "--print-uris").stdout
        needed = [f"/mnt/{line.split()[1]}" for line in listing.splitlines() if not line.startswith("'file:")]
        shutil.copy(package, self.root / "tmp")
        run(*self.enter("--setenv", "DEBIAN_FRONTEND", "noninteractive", "--ro-bind", archives, "/mnt"), "apt-get", "-qq",
            "-o", "Dpkg::Options::=--force-unsafe-io", "--no-install-recommends", "install", f"/tmp/{package.name}", *needed)

    def command_of(self, service, key):
        unit = assignments(self.units / f"{service}.service")
        variables = {name: " ".join(shlex.split(value))
                     for name, value in assignments(self.root / unit["EnvironmentFile"].lstrip("-/")).items()}
        state = f"/var/lib/{unit['StateDirectory']}"
        words = re.sub(r"\$\{?(\w+)\}?", lambda match: variables[match[1]], unit[key]).split()
        return [*self.enter("--bind", f"{self.root}{state}", state, "--perms", "1777", "--tmpfs", "/tmp",
                            "--chdir", unit["WorkingDirectory"], "--setenv", "HOME", state, bind="--ro-bind"),
                "setpriv", "--reuid", unit["User"], "--regid", unit["User"], "--init-groups", *words]

    def make_site(self):
        """One node with TLS, and a fleet that finds text in a video."""
        site, address = self.root / f"var/lib/{FLEET}", f"127.0.0.1:{free_port()}"
        for source, name in ((DETECTOR, "text.onnx"), (DETECTOR_CONFIG, "text.yaml"), (PHOTO, "page.png")):
            shutil.copy(source, site / name)
        run("ffmpeg", "-loglevel", "error", "-loop", "1", "-framerate", "1", "-i", PHOTO, "-t", "600", "-vf", "scale=384:192",
            "-pix_fmt", "yuv420p", "-preset", "ultrafast", site / "page.mp4")
        write_cluster(site / "cluster.yaml", gateway=address)
        (site / "fleet.yaml").write_text(json.dumps({
            "version": 1, "cluster": "cluster.yaml", "answers": [{"file": "events.jsonl"}],
            "models": [{"name": "text", "file": "text.onnx", "config": "text.yaml", "input": "page.png"}],
            "tasks": [{"name": "page", "model": "text", "source": "gateway", "rate": "1/s", "deadline": "20s",
                       "frames": "page.mp4"}]}))
        self.inside(f"""tideline trust init /srv/ca
                        tideline trust issue /srv/ca gateway --role node --out /var/lib/{NODE}/trust
                        tideline trust issue /srv/ca site --role caller --out /var/lib/{FLEET}/trust
                        chown -R {NODE}: /var/lib/{NODE}
                        chown -R {FLEET}: /var/lib/{FLEET}""")
        for service, options in ((NODE, f"--name gateway --listen {address}"), (FLEET, "--dashboard off --profile-time 1")):
            with (self.root / f"etc/default/{service}").open("a") as file:
                file.write(f'OPTIONS="{options} --trust trust"\n')

    def events(self):
        path = self.root / f"var/lib/{FLEET}/events.jsonl"
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def run_services(self):
        before = len(self.events())
        node = self.new_service(NODE, self.command_of(NODE, "ExecStart"), "listening on").start()
        fleet = self.new_service(FLEET, self.command_of(FLEET, "ExecStart")).start()
        wait_for(lambda: f"no events: {fleet.lines}", lambda: fleet.check_alive() or len(self.events()) >= before + 3, 300)
        self.assertGreaterEqual(len(self.events()[-1]["answer"]["boxes"]), 5, "the page has more lines of text")
        run(*self.command_of(FLEET, "ExecReload"))
        for service in (fleet, node):
            service.stop(signal.SIGKILL)
        wait_for("the services' processes stay", lambda: not any(service.reader.is_alive() for service in (fleet, node)))

    def kept(self):
        return self.inside(f"find /var/lib/{NODE} /var/lib/{FLEET} -type f -exec sha256sum {{}} + -printf '%p %u %m\\n' | sort")

    def check_units(self):
        """With the host's systemd, which must find the program."""
        copies = [self.folder / f"{service}.service" for service in (NODE, FLEET)]
        for copy in copies:
            unit = (self.units / copy.name).read_text()
            program = re.search(r"^ExecStart=(\S+)", unit, re.M)[1]
            copy.write_text(unit.replace(f"={program}", f"={self.root}{self.inside(f'realpath {program}').strip()}"))
        run("systemd-analyze", "verify", "--recursive-errors=no", "--man=no", *copies)
        for copy in copies:
            run("systemd-analyze", "security", "--offline=true", "--threshold=25", copy)
            self.assertEqual(assignments(copy)["LimitNOFILE"], "131072")
            hiding_devices = {"PrivateDevices", "DevicePolicy", "DeviceAllow", "ProtectClock", "PrivateUsers"}
            self.assertEqual(hiding_devices & set(assignments(copy)), set())
        for group in assignments(copies[1])["SupplementaryGroups"].split():
            self.inside(f"getent group {group}")


class ArchiveServices(BareRoot):
    """The commands are those of the install page. systemctl is a mock that records its calls."""
    system = ("trixie",)
    script = "share/tideline/systemd/install"

    def follow_the_page(self):
        blocks = re.findall(r"^```sh\n(.*?)^```", (ROOT / "docs/start/install.md").read_text(), re.M | re.S)
        (commands,) = (block for block in blocks if self.script in block)
        self.inside(commands.replace("sudo ", "").replace("amd64", native_architecture()))

    def check_refusals(self):
        install = f"/opt/tideline/{self.script}"
        obstacles = {"/usr/local/bin/tideline": "is not a link", f"/lib/systemd/system/{NODE}.service": "remove that package",
                     f"/etc/systemd/system/{FLEET}.service": "would override"}
        for before, command, after, message in (
                (":", f"runuser -u nobody {install}", ":", "needs root"),
                (":", f"{install} --purge", ":", "expected no argument"),
                (":", f"{install} --remove", ":", "not installed"),
                ("mv /opt/tideline /home", f"/home/tideline/{self.script}", "mv /home/tideline /opt", "cannot read /home"),
                ("chmod 700 /opt", install, "chmod 755 /opt", "other users cannot run"),
                *((f"touch {path}", install, f"rm {path}", message) for path, message in obstacles.items())):
            self.assertIn(message, self.inside(f"{before}; if {command} 2>&1; then exit 1; fi; {after}"))
            self.assertEqual(self.inside("find /usr/local -name '*tideline*'"), "")

    def test_install_run_upgrade_and_remove(self):
        shutil.copy(built(f"tideline_*_{native_architecture()}.tar.gz"), self.root)
        self.units = self.root / "usr/local/lib/systemd/system"
        self.follow_the_page()
        self.check_units()
        self.inside(f"test -s {assignments(self.units / f'{NODE}.service')['Documentation'].removeprefix('file:')}")
        self.assertIn("video", self.inside(f"id -nG {NODE}").split())
        self.assertEqual(self.inside("stat -c %a /etc/default/tideline-* /var/lib/tideline-*").split(), ["600"] * 2 + ["750"] * 2)
        self.make_site()
        self.run_services()

        before = self.kept(), self.inside("cat /etc/default/tideline-*")
        self.inside("""mkdir -p /run/systemd/system
                       printf '#!/bin/sh\\necho "$@" >>/calls\\n' >/usr/bin/systemctl
                       chmod +x /usr/bin/systemctl
                       rm -r /opt/tideline""")
        self.follow_the_page()
        self.inside(f"tideline --version; /opt/tideline/{self.script} --remove")
        self.check_refusals()
        self.assertEqual((self.kept(), self.inside("cat /etc/default/tideline-*")), before)
        self.assertEqual((self.root / "calls").read_text().splitlines(),
                         ["daemon-reload", f"try-restart {NODE} {FLEET}", f"disable --now {NODE} {FLEET}", "daemon-reload"])


class BareSystem(BareRoot):
    def test_install_run_upgrade_and_purge(self):
        package = built(f"tideline_*_{native_architecture()}.deb")
        self.install(package)
        self.check_units()
        self.assertIn("video", self.inside(f"id -nG {NODE}").split())
        self.assertIn("/usr/share/doc/tideline", self.inside("tideline plan --help"))
        self.make_site()
        self.run_services()
        self.inside(f"! setpriv --reuid {NODE} --regid {NODE} --init-groups test -r /var/lib/{FLEET}/trust/key.pem")

        state, options = self.kept(), self.inside("cat /etc/default/tideline-*")
        self.assertIn("fleet.yaml.state", state)
        self.install(next_version(package, self.folder / "next.deb"))
        self.assertTrue(self.inside("dpkg-query --show tideline").strip().endswith("+1"))
        self.assertEqual((self.kept(), self.inside("cat /etc/default/tideline-*")), (state, options))
        self.run_services()

        state = self.kept()
        self.assertIn(f"/var/lib/{NODE} is kept", self.inside("dpkg --purge tideline"))
        self.assertEqual(self.kept(), state)
        self.assertEqual(self.inside("find /etc /usr /lib/ -name '*tideline*'"), "")

    def test_the_demo_and_the_manual_need_no_compiler(self):
        """Nothing here depends on how many results are on time."""
        self.install(built(f"tideline_*_{native_architecture()}.deb"), "python3")
        self.inside("for name in cc c++ gcc clang make cmake; do if command -v $name; then exit 1; fi; done")
        self.assertIn("Install", (self.root / "usr/share/doc/tideline/html/docs/start/install.html").read_text())
        for name in ("bench/results/site.json", "src/control/serve/openapi.json", "src/runtime/events/task.proto"):
            self.assertTrue((self.root / "usr/share/doc/tideline" / name).exists(), name)
        self.assertRegex((self.root / "usr/share/doc/tideline/deploy/helm/tideline/Chart.yaml").read_text(),
                         r'commit: "([0-9a-f]{40}|unknown)"')
        said = run(*self.enter("--unshare-net", "--chdir", "/tmp", "--setenv", "HOME", "/tmp"), "setpriv", "--reuid=nobody",
                   "--regid=nogroup", "--clear-groups", "/usr/share/tideline/demo/demo.py").stdout
        self.assertIn("http://127.0.0.1:", said)
        self.assertRegex(said, r"tasks admitted, of \d+ +[1-9]")
        self.assertIn("best fixed cut", (self.root / "tmp/tideline-demo.html").read_text())

    def test_the_training_package_adds_the_training_program(self):
        if not list(PACKAGES.glob(f"tideline-train_*_{native_architecture()}.deb")):
            self.skipTest("built without training")
        self.install(built(f"tideline_*_{native_architecture()}.deb"))
        self.assertIn("training is not installed", self.inside("touch job.yaml; tideline train job.yaml 2>&1 || true"))
        self.install(built(f"tideline-train_*_{native_architecture()}.deb"))
        self.assertIn("tideline-train", self.inside("tideline-train --version"))
        self.assertIn("job.yaml", self.inside("tideline train job.yaml 2>&1 || true"))

    def test_a_wheel_build_names_the_missing_packages_and_installs_none(self):
        (self.root / "srv/tools").mkdir()
        shutil.copy(ROOT / "tools/setup", self.root / "srv/tools")
        said = self.inside("! /srv/tools/setup wheel 2>&1")
        self.assertRegex(said, r"sudo apt-get install g\+\+ .*libonnx-dev .*python3-dev")
        self.assertNotIn("nodejs", said)
        self.assertFalse((self.root / "usr/bin/g++").exists())


if __name__ == "__main__":
    unittest.main()
