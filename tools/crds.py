#!/usr/bin/env python3
"""Writes the chart's Fleet and Task definitions from the JSON schemas of the fleet and cluster files. Run it after editing those.

Kubernetes takes only structural schemas: no references, and one type for each key. A key with several forms is left to the
operator, which checks every resource again. Defaults are dropped, because the API server would write them into the resources.
"""
import json
from pathlib import Path
from typing import Any

import yaml

Schema = dict[str, Any]

ROOT = Path(__file__).resolve().parent.parent
FOLDER = ROOT / "deploy/helm/tideline/crds"
GROUP, VERSION = "tideline.example", "v1alpha1"
COPIED = ("description", "type", "enum", "pattern", "required", "minimum", "maximum", "minLength", "maxLength", "minItems",
          "maxItems", "minProperties", "maxProperties")
# Sink keys that name a file or a command of the coordinator's host, and their options.
HOST_SINK_KEYS = ("file", "command", "pictures", "bytes")
SECRET_KEYS = ("password_file", "token_file", "ca", "certificate", "key")
SECRET = {"description": "SECRET/KEY, of a Secret in the chart's operator.secrets.", "type": "string",
          "pattern": "^[a-z0-9][a-z0-9.-]*/[A-Za-z0-9._-]+$"}
STRING: Schema = {"type": "string"}
INTEGER: Schema = {"type": "integer"}
STRINGS: Schema = {"type": "array", "items": STRING}


def structural(schema: Schema, definitions: Schema) -> Schema:
    if "$ref" in schema:
        rest = {key: value for key, value in schema.items() if key != "$ref"}
        return structural({**definitions[schema["$ref"].removeprefix("#/$defs/")], **rest}, definitions)
    result = {key: schema[key] for key in COPIED if key in schema}
    if "const" in schema:
        result["enum"] = [schema["const"]]
    if "enum" in result:
        result["type"] = sorted({{str: "string", int: "integer", bool: "boolean"}[type(value)] for value in result["enum"]})
    types = result.pop("type", [])
    types = {types} if isinstance(types, str) else set(types)
    # A quantity with a fraction is written as text there.
    if types == {"integer", "string"} or (types == {"number", "string"} and "pattern" in result):
        result["x-kubernetes-int-or-string"] = True
    elif len(types) == 1:
        result["type"] = types.pop()
    else:
        return {**{key: result[key] for key in result.keys() & {"description"}}, "x-kubernetes-preserve-unknown-fields": True}
    for bound, exclusive in (("minimum", "exclusiveMinimum"), ("maximum", "exclusiveMaximum")):
        if exclusive in schema:
            result.update({bound: schema[exclusive], exclusive: True})
    if result.get("type") == "array":
        result["items"] = structural(schema.get("items", {}), definitions)
    if "properties" in schema:
        # task_test writes this list from the table of options.
        allowed = without(schema["properties"], *schema.get("x-not-in-resources", ()))
        result["properties"] = {key: structural(value, definitions) for key, value in allowed.items()}
    elif isinstance(schema.get("additionalProperties"), dict):
        result["additionalProperties"] = structural(schema["additionalProperties"], definitions)
    elif result.get("type") == "object":
        result["x-kubernetes-preserve-unknown-fields"] = True
    return result


def file_keys(name: str) -> Schema:
    schema = json.loads((ROOT / f"docs/formats/{name}.schema.json").read_text())
    keys: Schema = structural(schema, schema["$defs"])["properties"]
    return keys


def record(properties: Schema, *required: str) -> Schema:
    return {"type": "object", **({"required": list(required)} if required else {}), "properties": properties}


def rule(expression: str, message: str) -> Schema:
    return {"x-kubernetes-validations": [{"rule": expression, "message": message}]}


def without(properties: Schema, *keys: str) -> Schema:
    return {key: value for key, value in properties.items() if key not in keys}


def refused(properties: Schema, *keys: str) -> Schema:
    """The API server would drop an undeclared key, and the resource would run without it."""
    return {key: {**properties[key], "description": "Not supported: the operator refuses it."} for key in keys}


def with_sinks(spec: Schema, sinks: Schema) -> Schema:
    """`sinks`: the fleet file's."""
    sink = record({**without(sinks["items"]["properties"], *HOST_SINK_KEYS), **dict.fromkeys(SECRET_KEYS, SECRET)})
    sink["properties"] |= refused(sink["properties"], "tasks", "except_tasks")
    sink |= rule("[has(self.mqtt), has(self.post), has(self.node_sink)].exists_one(given, given)",
                 "a sink needs one of mqtt, post and node_sink; resources cannot name files or commands")
    spec["properties"] |= {"events": {**sinks, "items": sink},
                           "answers": {**sinks, "description": "An alias of events.", "items": sink}}
    return spec | rule("!(has(self.events) && has(self.answers))", "answers is an alias of events; give only one")


def fleet_spec() -> Schema:
    fleet, cluster = file_keys("fleet"), file_keys("cluster")
    name = fleet["models"]["items"]["properties"]["name"]
    download = {"url": {"type": "string", "pattern": "^https?://", "maxLength": 4096},
                "sha256": {"description": "Of the downloaded file.", "type": "string", "pattern": "^[0-9a-fA-F]{64}$"},
                "token_file": SECRET, "ca": SECRET}
    by_name = {"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}
    files = {"description": "Files beside the model, such as labels.", **by_name,
             "items": record({"name": name, **download}, "name", "url", "sha256")}
    model = record({"name": name, **download, "config": {"description": "The text of model.yaml.", **STRING}, "files": files,
                    "input": {"description": "A sample input: the name of one of files.", **STRING}}, "name", "url", "sha256")
    node, link = cluster["nodes"]["items"], cluster["links"]["items"]
    # No fleet plans with prices or availability.
    node["properties"] = without(node["properties"], "profile", "price", "availability")
    link["properties"] = without(link["properties"], "price", "availability")
    link["properties"] |= refused(link["properties"], "monthly", "billing_day")
    link["properties"]["shared"] = {"description": "Divides the bandwidth among the links of each from node.", "type": "boolean"}
    spec = record({
        "selector": {"description": "The pods that are this fleet's nodes. Default: all node pods of the namespace.",
                     **record({"matchLabels": {"type": "object", "additionalProperties": STRING}})},
        "nodes": {"description": "Machines outside the cluster.", **by_name, "maxItems": cluster["nodes"]["maxItems"],
                  "items": node},
        "links": {"description": "from and to name a node, or with tier:TIER every node of a tier.", "type": "array",
                  "maxItems": cluster["links"]["maxItems"], "items": link},
        "models": {**by_name, "minItems": 1, "maxItems": fleet["models"]["maxItems"], "items": model},
        # An operator always uses the queueing model.
        **without(fleet, "version", "cluster", "models", "tasks", "model", "events", "answers"),
        **refused(fleet, "power_budget", "history"),
    }, "models")
    return with_sinks(spec, fleet["events"])


def task_spec() -> Schema:
    fleet = file_keys("fleet")
    keys = without(fleet["tasks"]["items"]["properties"], "events", "answers")
    keys |= refused(fleet["events"]["items"]["properties"], "classes")
    keys["source"]["description"] = "A node, or nodes with shares that add up to 1."
    keys["frames"]["description"] = "A camera of the source node, or a URL. Default: the model's input."
    spec = record({"fleet": {"description": "The name of a Fleet in this namespace.", **STRING, "minLength": 1}, **keys},
                  "fleet", "model", "source", "rate", "deadline")
    return with_sinks(spec, fleet["events"])


def definition(kind: str, description: str, spec: Schema, status: Schema, columns: list[tuple[str, str, str, int]]) -> Schema:
    """`columns`: name, type, path, and 1 for those that only `-o wide` shows."""
    condition = record({"type": STRING, "status": STRING, "reason": STRING, "message": STRING, "observedGeneration": INTEGER,
                        "lastTransitionTime": {**STRING, "format": "date-time"}}, "type", "status")
    status = record({"observedGeneration": INTEGER, "state": STRING, "reason": STRING, **status,
                     "conditions": {"type": "array", "items": condition}})
    schema = {"description": description,
              **record({"metadata": record({"name": {**STRING, "maxLength": 63}}), "spec": spec, "status": status}, "spec")}
    columns = [*columns, ("Age", "date", ".metadata.creationTimestamp", 0), ("Reason", "string", ".status.reason", 0)]
    plural = kind.lower() + "s"
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.{GROUP}"},
            "spec": {"group": GROUP, "scope": "Namespaced",
                     "names": {"kind": kind, "plural": plural, "singular": kind.lower(), "categories": ["tideline"]},
                     "versions": [{"name": VERSION, "served": True, "storage": True, "subresources": {"status": {}},
                                   "additionalPrinterColumns": [dict(zip(("name", "type", "jsonPath", "priority"), column))
                                                                for column in columns],
                                   "schema": {"openAPIV3Schema": schema}}]}}


def files() -> dict[Path, str]:
    state = "State", "string", ".status.state", 0
    fleet = definition("Fleet", "Nodes, links, models and default sinks for Tasks.", fleet_spec(),
                       {"leader": STRING, "term": INTEGER, "nodes": INTEGER, "tasks": INTEGER, "running": INTEGER},
                       [state, *((key.title(), "integer", f".status.{key}", 0) for key in ("nodes", "tasks", "running")),
                        ("Leader", "string", ".status.leader", 0), ("Term", "integer", ".status.term", 1)])
    task = definition("Task", "A model that runs on a source of frames, at a rate and with a deadline.", task_spec(),
                      {"placement": STRING, "nodes": STRINGS, "notes": STRINGS},
                      [("Fleet", "string", ".spec.fleet", 0), state, ("Placement", "string", ".status.placement", 0),
                       *((key.title(), "string", f".spec.{key}", 1) for key in ("model", "rate", "deadline"))])
    # The copy through JSON has no shared objects, which YAML would write as aliases.
    return {FOLDER / f"{name}.yaml": "# Generated by tools/crds.py. Do not edit.\n"
            + yaml.safe_dump(json.loads(json.dumps(value)), sort_keys=False, width=100)
            for name, value in (("fleet", fleet), ("task", task))}


if __name__ == "__main__":
    for path, text in files().items():
        path.write_text(text)
