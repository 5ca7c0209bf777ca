"""As much of a Kubernetes API server as the operator uses, in memory: lists, watches, and writes with resource versions."""
import copy
import json
import threading
import urllib.parse
import uuid

import frames


def merge(target, patch):
    for key, value in patch.items():
        if value is None:
            target.pop(key, None)
        elif isinstance(value, dict):
            merge(target.setdefault(key, {}), value)
        else:
            target[key] = value


class MockApi(frames.QuietServer):
    class Handler(frames.QuietHandler):
        def handle_request(self):
            url = urllib.parse.urlsplit(self.path)
            kind, name = (*url.path.partition("/namespaces/test/")[2].split("/"), None)[:2]
            query = dict(urllib.parse.parse_qsl(url.query))
            body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
            if "watch" in query:
                self.watch(kind, int(query["resourceVersion"]))
                return
            with self.server.changed:
                status, reply = self.server.reply(self.command, kind, name, body)
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(reply).encode())

        do_GET = do_POST = do_PUT = do_PATCH = handle_request

        def watch(self, kind, version):
            self.send_response(200)
            self.end_headers()
            log = self.server.log
            while True:
                with self.server.changed:
                    if not self.server.changed.wait_for(lambda seen=version: len(log) > seen, 60):
                        return
                    events, version = log[version:], len(log)
                self.wfile.write("".join(line for of, line in events if of == kind).encode())

    def __init__(self):
        self.objects, self.log, self.changed = {}, [], threading.Condition()
        self.is_down = False
        super().__init__(("127.0.0.1", 0), self.Handler)

    def reply(self, method, kind, name, body):
        if self.is_down:
            return 503, {}
        name = body["metadata"]["name"] if method == "POST" else name
        if name is None:
            items = [each for (of, _), each in self.objects.items() if of == kind]
            return 200, {"metadata": {"resourceVersion": str(len(self.log))}, "items": items}
        present = self.get(kind, name)
        if method == "POST":
            return (409, {}) if present else (201, self.store(kind, body))
        if present is None:
            return 404, {}
        if method == "PUT":
            is_current = body["metadata"]["resourceVersion"] == present["metadata"]["resourceVersion"]
            return (200, self.store(kind, body)) if is_current else (409, {})
        if method == "PATCH":
            if body.get("metadata", {}).get("resourceVersion") not in (None, present["metadata"]["resourceVersion"]):
                return 409, {}
            merge(present, body)
            self.store(kind, present)
        return 200, present

    def store(self, kind, item):
        with self.changed:
            item["metadata"].setdefault("uid", str(uuid.uuid4()))
            item["metadata"]["resourceVersion"] = str(len(self.log) + 1)
            self.objects[kind, item["metadata"]["name"]] = item
            event = "MODIFIED"
            if "deletionTimestamp" in item["metadata"] and not item["metadata"].get("finalizers"):
                event = "DELETED"
                del self.objects[kind, item["metadata"]["name"]]
            self.log.append((kind, json.dumps({"type": event, "object": item}) + "\n"))
            self.changed.notify_all()
            return item

    def get(self, kind, name):
        with self.changed:
            return copy.deepcopy(self.objects.get((kind, name)))

    def apply(self, kind, name, spec):
        with self.changed:
            item = self.get(kind, name) or {"metadata": {"name": name, "generation": 0}}
            item["metadata"]["generation"] += 1
            self.store(kind, {**item, "spec": spec})

    def delete(self, kind, name):
        with self.changed:
            item = self.get(kind, name)
            item["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
            self.store(kind, item)
