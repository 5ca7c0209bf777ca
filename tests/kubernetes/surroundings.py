"""What the pods find outside the cluster, under the host names of examples/kubernetes: cameras, models and an MQTT broker."""
import base64
import getpass
import hashlib

from control_plane import HOST
from harness import run

import frames
from receivers import MqttReceiver

HOSTS = dict.fromkeys(("cameras.example", "models.example", "broker.example"), HOST)
# The last one needs no password.
CAMERAS = ("door", "yard", "hall")
CAMERA_PASSWORD, BROKER_PASSWORD = "p@ss/word#1", "broker secret"
# Cameras send every second frame: 5 a second.
FRAME_STEP = 2


class Web(frames.QuietServer):
    """Cameras as Motion JPEG, and `files`."""

    class Handler(frames.QuietHandler):
        def do_GET(self):
            name = self.path[1:]
            login = "Basic " + base64.b64encode(f"viewer:{CAMERA_PASSWORD}".encode()).decode()
            if name in self.server.files:
                self.reply(200, {"Content-Length": len(self.server.files[name])})
                self.wfile.write(self.server.files[name])
            elif name not in CAMERAS:
                self.reply(404, {"Content-Length": 0})
            elif name != CAMERAS[-1] and self.headers["Authorization"] != login:
                self.reply(401, {"Content-Length": 0, "WWW-Authenticate": 'Basic realm="camera"'})
            else:
                self.stream(CAMERAS.index(name))

        def reply(self, status, headers):
            self.send_response(status)
            for header in headers.items():
                self.send_header(*header)
            self.end_headers()

        def stream(self, camera):
            """All readers get the same frames, so two of them would publish one frame twice."""
            self.reply(200, {"Content-Type": "multipart/x-mixed-replace; boundary=frame"})
            for _ in range(frames.FRAMES_MAX // FRAME_STEP):
                number = (self.server.clock.frame() // FRAME_STEP + 1) * FRAME_STEP
                self.server.clock.sleep_until(number + 0.01)
                image = frames.jpeg(camera, number)
                self.wfile.write(b"--frame\r\nContent-Type: image/jpeg\r\nContent-Length: %d\r\n\r\n%s\r\n" % (len(image), image))

    def __init__(self, clock):
        self.clock, self.files = clock, {"detector.onnx": frames.detector(False)}
        super().__init__((HOST, 80), self.Handler)

    def publish(self, name, content):
        """Returns the keys that name it in a resource."""
        self.files[name] = content
        return {"url": f"http://models.example/{name}", "sha256": hashlib.sha256(content).hexdigest()}


class TlsBroker(MqttReceiver):
    """Pods need TLS and a password. The test's subscriber has a plain listener that they cannot reach."""

    def __init__(self, folder, arrivals, log):
        folder.mkdir()
        super().__init__(("127.0.0.1", 1883), folder, arrivals, log)
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "broker.key",
            "-out", "ca.crt", "-subj", "/CN=broker.example", "-addext", "subjectAltName=DNS:broker.example", cwd=folder)
        run("mosquitto_passwd", "-c", "-b", "passwords", "tideline", BROKER_PASSWORD, cwd=folder)
        self.authority = folder / "ca.crt"
        self.server.config_file.write_text(
            f"per_listener_settings true\nuser {getpass.getuser()}\nmax_queued_messages 0\n"
            f"persistence true\npersistence_location {folder}/\n"
            "listener 1883 127.0.0.1\nallow_anonymous true\n"
            f"listener 8883 {HOST}\ncertfile ca.crt\nkeyfile broker.key\npassword_file passwords\n")
