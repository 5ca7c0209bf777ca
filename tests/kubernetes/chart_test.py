"""What Helm renders from the chart. It needs `tools/setup kubernetes`, and no cluster."""
import json
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/helm/tideline"
HELM = ROOT / "build/third_party/kubernetes/bin/helm"
WORKLOADS = {"edge": "DaemonSet", "cloud": "Deployment", "operator": "Deployment"}


class Chart(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="tideline-chart-"))
        self.addCleanup(shutil.rmtree, self.folder)

    def helm(self, values, *arguments, fails=False):
        (self.folder / "values.json").write_text(json.dumps(values))
        done = subprocess.run([HELM, *arguments, "--values", self.folder / "values.json"], capture_output=True, text=True,
                              timeout=120, env={"HOME": str(self.folder)}, check=False)
        self.assertEqual(done.returncode != 0, fails, done.stdout + done.stderr)
        return done.stderr if fails else done.stdout

    def render(self, release="tideline", **values):
        """The objects by kind and name."""
        text = self.helm({"image": "localhost/tideline", **values}, "template", release, CHART)
        return {(each["kind"], each["metadata"]["name"]): each for each in yaml.safe_load_all(text) if each}

    def pod(self, objects, component):
        return objects[WORKLOADS[component], f"tideline-{component}"]["spec"]["template"]

    def test_lint(self):
        self.helm({"image": "localhost/tideline", "podMonitor": {"enabled": True}, "openTo": ["10.0.0.0/8"]}, "lint", "--strict",
                  CHART)

    def test_a_new_version_replaces_the_pods_but_keeps_their_selectors(self):
        objects = self.render()
        for component, kind in WORKLOADS.items():
            labels = self.pod(objects, component)["metadata"]["labels"]
            self.assertEqual(labels["app.kubernetes.io/version"], (ROOT / "VERSION").read_text().strip())
            self.assertNotIn("app.kubernetes.io/version", objects[kind, f"tideline-{component}"]["spec"]["selector"]["matchLabels"])

    def test_each_component_takes_variables_and_volumes(self):
        extra = {"env": [{"name": "https_proxy", "value": "http://proxy.example:3128"}], "envFrom": [{"secretRef": {"name": "a"}}],
                 "volumes": [{"name": "extra", "configMap": {"name": "extra"}}],
                 "volumeMounts": [{"name": "extra", "mountPath": "/opt/extra"}], "runtimeClassName": "nvidia"}
        objects = self.render(edge={**extra, "credentialsSecret": "cameras", "cameras": {"door": "/dev/video0"}}, cloud=extra,
                              operator=extra)
        for component in WORKLOADS:
            pod = self.pod(objects, component)["spec"]
            [container] = pod["containers"]
            for key in ("env", "envFrom", "volumeMounts"):
                self.assertIn(extra[key][0], container[key])
            self.assertIn(extra["volumes"][0], pod["volumes"])
            self.assertEqual(pod["runtimeClassName"], "nvidia")
            self.assertEqual(len(container["env"]), 2)
            self.assertEqual(len(container["envFrom"]), 2 if component == "edge" else 1)
            self.assertCountEqual(*([each["name"] for each in part] for part in (pod["volumes"], container["volumeMounts"])))
        self.assertIn("volumes", self.helm({"edge": {"volumes": [{"name": "trust"}]}}, "template", CHART, fails=True))

    def test_devices_need_privileges_and_only_that_component_gets_them(self):
        edge = {"devices": ["/dev/video0"], "podSecurityContext": {"supplementalGroups": [44]}}
        self.assertIn("edge.securityContext.privileged", self.helm({"image": "a", "edge": edge}, "template", CHART, fails=True))
        objects = self.render(edge={**edge, "securityContext": {"privileged": True, "readOnlyRootFilesystem": False}})
        pod = self.pod(objects, "edge")["spec"]
        self.assertIn({"name": "device-0", "hostPath": {"path": "/dev/video0"}}, pod["volumes"])
        self.assertIn({"name": "device-0", "mountPath": "/dev/video0"}, pod["containers"][0]["volumeMounts"])
        self.assertLessEqual({"runAsUser": 65532, "supplementalGroups": [44]}.items(), pod["securityContext"].items())
        self.assertEqual(pod["containers"][0]["securityContext"],
                         {"privileged": True, "readOnlyRootFilesystem": False, "capabilities": {"drop": ["ALL"]}})
        for component in ("cloud", "operator"):
            self.assertEqual(self.pod(objects, component), self.pod(self.render(), component))

    def test_only_named_networks_need_no_credentials(self):
        def access(component, **values):
            [container] = self.pod(self.render(**values), component)["spec"]["containers"]
            return [each for each in container["args"] if each.startswith(("--trust", "--open-to", "--owner"))]

        self.assertEqual(access("edge"), ["--trust=/etc/tideline/trust", "--owner=operator"])
        for component in WORKLOADS:
            self.assertEqual(access(component, tls={"enabled": False}, openTo=["10.0.0.0/8"]), ["--open-to=10.0.0.0/8"])
        for values in ({"tls": {"enabled": False}}, {"podMonitor": {"enabled": True}}):
            self.assertIn("openTo", self.helm({"image": "localhost/tideline", **values}, "template", CHART, fails=True))

    def test_services_and_monitors_select_their_pods_and_ports(self):
        objects = self.render(podMonitor={"enabled": True, "labels": {"release": "metrics"}, "endpoint": {"interval": "15s"}},
                              openTo=["10.0.0.0/8"])
        for component in WORKLOADS:
            pod, name = self.pod(objects, component), f"tideline-{component}"
            service, monitor = objects["Service", name]["spec"], objects["PodMonitor", name]
            for selector in (service["selector"], monitor["spec"]["selector"]["matchLabels"]):
                self.assertLessEqual(selector.items(), pod["metadata"]["labels"].items())
                self.assertIn(component, selector.values())
            ports = {each["name"] for each in pod["spec"]["containers"][0]["ports"]}
            self.assertLessEqual({each["targetPort"] for each in service["ports"]}, ports)
            self.assertLessEqual({"release": "metrics", "app.kubernetes.io/component": component}.items(),
                                 monitor["metadata"]["labels"].items())
            self.assertEqual(monitor["spec"]["podMetricsEndpoints"],
                             [{"port": "metrics", "path": "/metrics", "scheme": "http", "interval": "15s"}])
        objects = self.render("1.site", edge={"enabled": False}, operator={"replicas": 0})
        self.assertEqual(objects.keys(), {("Deployment", "1.site-tideline-cloud"), ("Service", "x1-site-tideline-cloud")})

    def test_as_a_dependency(self):
        parent = self.folder / "parent"
        shutil.copytree(CHART, parent / "charts/tideline")
        (parent / "Chart.yaml").write_text("apiVersion: v2\nname: parent\nversion: 1.0.0\n"
                                           "dependencies: [{name: tideline, version: '*', condition: tideline.enabled}]\n")
        for is_enabled in (True, False):
            values = {"global": {"site": "north"}, "tideline": {"enabled": is_enabled, "image": "localhost/tideline"}}
            self.assertEqual("DaemonSet" in self.helm(values, "template", parent), is_enabled)
        self.assertEqual(self.render(enabled=False), {})


if __name__ == "__main__":
    unittest.main()
