// Events with results for tests.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "runtime/sinks/event.h"

namespace tideline::answers {

inline Detection box_named(std::string label, double score, std::int64_t class_id = 0) {
  return {.prediction = {.class_id = class_id, .score = score, .label = std::move(label)},
          .x1 = 100,
          .y1 = 100,
          .x2 = 300,
          .y2 = 200};
}

inline ModelResult one_frame(std::vector<Detection> boxes) {
  Detections detections;
  detections.frames.emplace_back().boxes = std::move(boxes);
  return detections;
}

// With that result, and the line that says it.
inline Event with_result(Event event, ModelResult result) {
  event.result = std::make_shared<const ModelResult>(std::move(result));
  event.line = event_json(event);
  return event;
}

}  // namespace tideline::answers
