"""The far ends of the sinks: mosquitto with a subscriber, an HTTP server and a file. Each records what arrives, in order."""
import collections
import json
import threading

from frames import QuietHandler, QuietServer, frame_of
from harness import Broker, Service

# `event` is None if the text is not a JSON object. `route` is the task that the topic or the URL names.
Arrival = collections.namedtuple("Arrival", "destination route text event frame")


class Arrivals:
    def __init__(self):
        self.all = []
        self.newest = collections.defaultdict(lambda: -1)  # by destination and task: the frame
        self.lock = threading.Lock()

    def add(self, destination, route, text):
        try:
            event = json.loads(text)
        except ValueError:
            event = None
        event = event if isinstance(event, dict) else None
        frame = frame_of(event)
        with self.lock:
            self.all.append(Arrival(destination, route, text, event, frame))
            if frame is not None:
                key = destination, event.get("task")
                self.newest[key] = max(self.newest[key], frame)


class MqttReceiver:
    """Destinations are topics: DESTINATION/TASK. The subscriber's session persists, so it misses nothing across a restart."""

    def __init__(self, address, folder, arrivals, log):
        self.address, self.arrivals = address, arrivals
        self.other_topics = {}  # status, state and discovery: the last payload
        self.server = Broker("persistence true", f"persistence_location {folder}/", listen="{}:{}".format(*address), log=log,
                             folder=folder)
        self.client = [*self.server.client, "-q", "1"]
        subscribe = ["mosquitto_sub", *self.client, "-c", "-i", "subscriber", "-t", "#", "-F", "%t %x"]
        self.subscriber = Service("subscriber", subscribe, "test/ready/flag", self.on_line, folder)
        self.log = log

    def start(self):
        self.server.start()
        self.server.publish("test/ready/flag", "1", retain=True)
        self.subscriber.start()

    def on_line(self, name, line):
        topic, _, payload = line.partition(" ")
        try:
            text = bytes.fromhex(payload).decode(errors="replace")
        except ValueError:
            self.log(name, line)
            return
        levels = topic.split("/")
        if len(levels) == 2 and levels[1] != "status":
            self.arrivals.add(*levels, text)
        else:
            self.other_topics[topic] = text

    def sink(self, destination):
        return {"mqtt": "{}:{}".format(*self.address), "topic": destination + "/{task}"}

    def close(self):
        self.subscriber.close()
        self.server.close()


class HttpReceiver(QuietServer):
    """Destinations are paths: /DESTINATION/TASK. `status` is the reply; None closes the connection without one."""

    class Handler(QuietHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            size = int(self.headers["Content-Length"])
            body, status = self.rfile.read(size), self.server.status
            if status is None or len(body) < size:
                self.close_connection = True
                return
            if status == 200:
                destination, _, route = self.path[1:].partition("/")
                self.server.arrivals.add(destination, route, body.decode(errors="replace"))
            self.send_response(status)
            self.send_header("Content-Length", "0")
            self.end_headers()

    def __init__(self, address, arrivals):
        self.arrivals, self.status = arrivals, 200
        super().__init__(address, self.Handler)

    def sink(self, destination):
        return {"post": "http://{}:{}/{}/{{task}}".format(*self.server_address, destination)}


class FileReceiver:
    """Follows a file by whole lines."""

    def __init__(self, path, arrivals):
        self.path, self.arrivals, self.offset = path, arrivals, 0

    def poll(self):
        if not self.path.exists():
            return
        with open(self.path, "rb") as file:
            file.seek(self.offset)
            lines = file.read().split(b"\n")[:-1]
        for line in lines:
            self.offset += len(line) + 1
            self.arrivals.add("file", None, line.decode(errors="replace"))
