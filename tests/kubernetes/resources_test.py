"""The chart's resource definitions follow the schemas of the fleet and cluster files, and the example follows them."""
import json
import pathlib
import re
import sys
import unittest

import jsonschema
import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tools"))
import crds  # noqa: E402

CHART = ROOT / "deploy/helm/tideline"


def schema_of(kind):
    return yaml.safe_load((CHART / f"crds/{kind.lower()}.yaml").read_text())["spec"]["versions"][0]["schema"]["openAPIV3Schema"]


def keys_below(schema):
    for key, value in schema.get("properties", {}).items():
        yield key
        yield from keys_below(value)
    if "items" in schema:
        yield from keys_below(schema["items"])


class Resources(unittest.TestCase):
    def test_the_definitions_are_up_to_date(self):
        for path, text in crds.files().items():
            self.assertEqual(path.read_text(), text, "run tools/crds.py")

    def test_the_operator_accepts_the_same_keys(self):
        """Those of a task come from the table of options, which task_test compares with the resource."""
        source = (ROOT / "src/control/operator/resource_spec.cpp").read_text()
        fleet, task = (schema_of(kind)["properties"]["spec"] for kind in ("Fleet", "Task"))
        parts = {"Fleet": fleet, "Sink": task["properties"]["events"]["items"],
                 **{name: fleet["properties"][name.lower() + "s"]["items"] for name in ("Node", "Link", "Model")}}
        for name, part in parts.items():
            with self.subTest(name):
                allowed = re.findall(r'"(\w+)"', re.search(rf"k{name}Keys\[\]{{(.*?)}}", source, re.S)[1])
                # These are declared so that the API server keeps them for the operator to refuse.
                refused = {key for key, value in part["properties"].items()
                           if value.get("description", "").startswith("Not supported")}
                self.assertEqual(set(part["properties"]) - refused, set(allowed) - refused)

    def test_no_key_names_a_file_or_command(self):
        for kind in ("Fleet", "Task"):
            self.assertEqual({*keys_below(schema_of(kind))} & {"file", "command", "pictures", "profile", "profiles"}, set())

    def test_the_example_is_valid(self):
        resources = list(yaml.safe_load_all((ROOT / "examples/kubernetes/fleet.yaml").read_text()))
        self.assertEqual([each["kind"] for each in resources], ["Fleet", "Task", "Task"])
        for each in resources:
            jsonschema.Draft4Validator(schema_of(each["kind"])).validate(each)

    def test_the_schema_of_the_values_has_all_their_keys(self):
        schema = json.loads((CHART / "values.schema.json").read_text())
        values = yaml.safe_load((CHART / "values.yaml").read_text())
        jsonschema.validate(values, schema)
        for part in ("tls", "service", "podMonitor", "edge", "cloud", "operator"):
            self.assertEqual(values[part].keys(), schema["properties"][part]["properties"].keys())

    def test_the_chart_has_the_version_of_the_program(self):
        chart, version = yaml.safe_load((CHART / "Chart.yaml").read_text()), (ROOT / "VERSION").read_text().strip()
        self.assertEqual((chart["version"], chart["appVersion"]), (version, version))


if __name__ == "__main__":
    unittest.main()
