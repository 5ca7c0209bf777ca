"""The checker accepts a correct run, and finds each kind of violation in it."""
import json
import unittest

import frames
from deployment import Fleet, Task
from invariants import Generation, History, Loss, check
from receivers import Arrivals

FLEET = Fleet(tasks=(Task("door", 1, "gateway"),), sinks=("file", "http-a"))


def event(frame, swapped=False, **changes):
    boxes = [{**dict(zip(("x1", "y1", "x2", "y2", "score"), box)), "class": frames.class_index(box[5], swapped),
              "label": frames.LABELS[box[5]]} for box in frames.expected_boxes(1, frame)]
    return {"id": f"run-{frame:x}", "task": "door", "source": "gateway",
            "answer": {"picture": {"width": frames.WIDTH, "height": frames.HEIGHT}, "boxes": boxes}, **changes}


class Invariants(unittest.TestCase):
    def setUp(self):
        self.history = History(generations=[Generation(FLEET, started=0)], drained=199)
        self.sent = [(destination, event(frame)) for frame in range(200) for destination in FLEET.sinks]
        self.status = {"sinks": [{"lost": 0, "delivered": 200}], "tasks": [{"name": "door", "state": "running", "lost": 0}]}

    def kinds(self):
        arrivals = Arrivals()
        for destination, each in self.sent:
            arrivals.add(destination, None, each if isinstance(each, str) else json.dumps(each))
        return {kind for kind, _ in check(self.history, arrivals.all, self.status)}

    def lose(self, first, last):
        del self.sent[2 * first:2 * last]

    def test_repeats_are_correct(self):
        self.sent += self.sent[:10]
        self.assertEqual(self.kinds(), set())

    def test_wrong_destination(self):
        self.sent.append(("http-b", event(5)))
        self.assertEqual(self.kinds(), {"destination"})

    def test_missing_at_one_destination(self):
        del self.sent[50]
        self.assertEqual(self.kinds(), {"missing"})

    def test_missing_everywhere(self):
        self.lose(50, 51)
        self.assertEqual(self.kinds(), {"loss"})

    def test_order(self):
        self.sent[50], self.sent[52] = self.sent[52], self.sent[50]
        self.assertEqual(self.kinds(), {"order"})

    def test_an_id_used_twice(self):
        self.sent.append(("file", event(199, id="run-c6")))
        self.assertIn("id", self.kinds())

    def test_boxes_of_a_model_that_never_ran(self):
        self.sent[14] = "file", event(7, swapped=True)
        self.assertEqual(self.kinds(), {"content"})

    def test_wrong_label(self):
        self.sent[14][1]["answer"]["boxes"][2]["label"] = "horse"
        self.assertEqual(self.kinds(), {"content"})

    def test_a_torn_line_needs_a_full_disk(self):
        self.sent.append(("file", '{"id": "ru'))
        self.assertEqual(self.kinds(), {"content"})
        self.history.full_disks = 1
        self.assertEqual(self.kinds(), set())

    def test_a_fault_excuses_loss_only_within_its_bound(self):
        self.history.losses.append(Loss("kill", "gateway", first=100, last=130))
        self.lose(100, 130)
        self.assertEqual(self.kinds(), set())
        self.lose(60, 100)
        self.assertEqual(self.kinds(), {"loss"})

    def test_overflow_must_be_reported(self):
        self.history.losses.append(Loss("overflow", "gateway", first=100, last=130, is_reported=True))
        self.lose(100, 130)
        self.status["tasks"][0]["lost"] = 29
        self.assertEqual(self.kinds(), {"status"})
        self.status["tasks"][0]["lost"] = 30
        self.assertEqual(self.kinds(), set())


if __name__ == "__main__":
    unittest.main()
