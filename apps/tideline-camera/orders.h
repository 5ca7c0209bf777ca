// Orders: what the parent process writes to standard input (runtime/camera/camera_link.h): the settings, and then a demand
// whenever that changes. Not thread-safe.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/input/input_section.h"
#include "runtime/camera/camera_link.h"

namespace tideline::camera {

// A FrameDemand with its scales parsed.
struct Outputs {
  struct Scale {
    std::string text;
    InputSection section;
  };
  std::vector<Scale> scales = {};
  bool whole = true;
};

class Orders {
 public:
  // Once. Waits for the settings and the first demand.
  Result<CameraSettings> read_settings();
  // REQUIRES: read_settings().
  const KeyRule& key_rule() const { return key_rule_; }
  // By the newest demand; never waits.
  const Outputs& outputs();

 private:
  // Nothing at the end of the input, or if a read would block.
  std::optional<std::string> read_line();
  void set_demand(const std::string& line);

  std::string unread_;
  KeyRule key_rule_;
  Outputs outputs_;
};

}  // namespace tideline::camera
