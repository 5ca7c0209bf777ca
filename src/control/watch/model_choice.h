// The model of `watch`: a file, a name of the hub, a model folder, or the default detector. Stateless.
#pragma once

#include <string>

#include "core/base/control.h"
#include "core/base/result.h"

namespace tideline::watch {

inline constexpr const char* kDefaultDetectorNote =
    "no model named: using YOLOX-s (80 COCO classes, 36 MB, Apache License 2.0) of OpenCV's collection, "
    "hf:opencv/object_detection_yolox";

struct ChosenModel {
  std::string file = {};    // absolute
  std::string config = {};  // of a model folder; absolute
  std::string pinned = {};  // of a model of the hub: its name with file and commit
  std::string name = {};    // stays when the model is retrained or moved
};

// Whether the first argument is meant as a model. `is_last`: no other follows.
bool names_model(const std::string& word, bool is_last);
// An empty `word` is the default detector, which must have its pinned hash.
Result<ChosenModel> choose_model(const std::string& word, const Control& control);
// The model.yaml of the default detector.
std::string default_detector_yaml();

}  // namespace tideline::watch
