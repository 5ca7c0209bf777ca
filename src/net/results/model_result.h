// ModelResult: what a model has found, with labels and in the pixels of the image. Events, answer.json, HTTP responses and the
// dashboard are all made from it; decode_result() (runtime/events) makes it from output tensors. Values.
//
// Numbers come from other nodes and may be NaN or infinite.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/tensor/tensor.h"

namespace tideline {

struct ScoredClass {
  std::optional<std::int64_t> class_id = {};  // none of text; -1: the model's number is no class
  std::optional<double> score = {};           // none of an argmax
  std::optional<std::string> label = {};

  // The label, else the number of the class, else "text": what filters and counts go by.
  std::string name() const;
};

struct SecondResult;

struct Detection {
  ScoredClass prediction = {};
  double x1 = 0, y1 = 0, x2 = 0, y2 = 0;
  // Of a text box, which may be rotated: its four corners. The box above then encloses them. Empty for objects.
  std::vector<std::array<double, 2>> corners = {};
  std::uint64_t track = 0;              // the same for one object in successive frames of a source; 0: not tracked
  std::vector<std::string> zones = {};  // of the task, that contain the middle of the box's lower edge
  std::shared_ptr<const SecondResult> second = nullptr;  // null: no second model has selected this box
};

// Objects or text boxes.
struct Detections {
  struct Size {
    std::uint32_t width = 0;
    std::uint32_t height = 0;
  };
  struct Frame {
    std::string file = {};          // in a batch, where the caller knows it
    std::optional<Size> size = {};  // after orientation
    std::vector<Detection> boxes = {};
    bool is_truncated = false;  // the boxes have reached their limit, so the image may have more
  };
  std::vector<Frame> frames = {};  // exactly one unless `is_batch`
  bool is_batch = false;
  bool is_in_image = false;  // otherwise coordinates are those of the model's input
};

struct Classes {
  std::vector<std::vector<ScoredClass>> rows = {};  // one for each input of a batch, the best class first
  // Of a text recogniser: one row, whose only entry has the text as its label. The row is empty if nothing was read.
  bool is_text = false;
};

// The field that contributes most to an anomaly score (docs/formats/model.md#reasons).
struct AlertReason {
  std::string field = {};
  std::string check = {};  // one of kReasonCheckNames
  double value = 0;
  double low = 0;  // the normal range of `value`
  double high = 0;
};
// "temperature is 38.2; normal is 54.1 to 106.5"
std::string describe(const AlertReason& reason);

struct FieldReading {
  std::string field = {};
  double value = 0;
};

// One of the `values` of model.yaml.
struct NamedValue {
  std::string name = {};
  double value = 0;
  std::string unit = {};
  std::string device_class = {};
  std::optional<bool> is_alert = {};       // none: it has no threshold
  std::optional<AlertReason> reason = {};  // if the model gives one, also without an alert
};

// Of all arrays of a result together; a mask of 3840 x 2160 pixels fits. Their JSON takes up to 21 bytes for each.
inline constexpr std::size_t kResultValuesMax = std::size_t{1} << 23;

// The outputs of a model whose steps end with neither boxes nor classes.
struct OutputArrays {
  struct Array {
    TensorSpec spec = {};
    std::variant<std::monostate, std::vector<float>, std::vector<std::int64_t>> values = {};  // none above kResultValuesMax
    std::optional<std::vector<std::string>> strings = {};  // the same, of a string tensor; UTF-8
  };
  std::vector<Array> arrays = {};
  std::vector<NamedValue> named = {};
  std::vector<FieldReading> readings = {};  // the window's last, if the model gives a reason
};

using ModelResult = std::variant<OutputArrays, Detections, Classes>;

// What a second model has made of the crop of one box, or why it has not (runtime/cascade).
struct SecondResult {
  std::optional<ModelResult> result = {};  // its boxes are in the coordinates of the frame
  std::string skipped = {};                // without a result: one word for programs
  std::string why = {};                    // ... and a sentence
};
// Of one frame.
struct SecondResults {
  std::vector<std::shared_ptr<const SecondResult>> by_box = {};
};
// Sets Detection::second of each box. `second` may be null.
ModelResult with_second_results(ModelResult result, const SecondResults* second);

// The boxes of a result that is of one image; null for every other result.
const std::vector<Detection>* boxes_of(const ModelResult& result);
// The same for its classes.
const std::vector<ScoredClass>* classes_of(const ModelResult& result);

// Whether the result says more than the output tensors do: boxes, classes or named values.
bool is_decoded(const ModelResult& result);

// To the seven digits of a float32, so that 0.7F equals a threshold of 0.7.
double to_float_digits(double value);

// Scores and coordinates to four decimals, as events have them.
ModelResult rounded(ModelResult result);

}  // namespace tideline
