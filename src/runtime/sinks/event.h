// One answer on its way to the places that are told of it. A value.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

namespace tideline::answers {

struct Event {
  std::string task;
  std::string source;
  std::int64_t taken_ms = 0;  // when the source had the picture, since 1970
  std::string line;           // JSON (docs/formats/event.schema.json), without a line's end
  // The picture's file as the model was given it; null where the answer is of none.
  std::shared_ptr<const std::string> picture = nullptr;
  int orientation = 1;             // in which the picture is to be seen, as orient_image() has it
  bool has_upstream_copy = false;  // a node keeps the result until it is acknowledged, and otherwise sends it again
};

}  // namespace tideline::answers
