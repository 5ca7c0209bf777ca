// The model of `watch`: a file, a name of the hub, a model folder, or the default detector. Stateless.
#pragma once

#include <string>

#include "core/base/control.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "models/autoconfig/reading.h"
#include "models/model/model.h"

namespace tideline::watch {

inline constexpr const char* kDefaultDetectorNote =
    "no model named: using YOLOX-s (80 COCO classes, 36 MB, Apache License 2.0) of OpenCV's collection, "
    "hf:opencv/object_detection_yolox";

// The file has 36 MB.
inline constexpr Bytes kDefaultDetectorBytesMax = 100'000'000;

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
// Of a ChosenModel::name.
bool is_default_detector_name(const std::string& name);
// The default detector is known by its hash: a YOLOX with the classes of COCO.
ReadingOptions reading_options(bool is_default_detector, const std::string& photo);
// The default detector runs unattended, so it reports only boxes of a higher score than `init` would choose.
void set_default_thresholds(Reading& reading);
// Whether this is the default detector with the RGB input that 1.0.0 configured. `config`: the path of its model.yaml.
bool is_default_detector_with_rgb(const Model& model, const std::string& config);

}  // namespace tideline::watch
