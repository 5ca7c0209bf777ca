// One small model for each output format of docs/guides/models.md. Each detects 0, 1 or 2 known objects, by the number
// of white stripes in its picture, and writes them as that format's exporter does. The encoders here share no code with the
// product's decoders.
#pragma once

#include <array>
#include <cmath>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "models/autoconfig/test_answers.h"
#include "models/model/test_models.h"

namespace tideline::formats {

using test::Dims;
using Row = std::vector<float>;

inline constexpr std::int64_t kSide = 96;  // of a model's input
inline constexpr std::int64_t kClassCount = 3;
inline constexpr std::int64_t kCells = 12 * 12 + 6 * 6 + 3 * 3;

struct Object {
  float x1, y1, x2, y2, score;
  std::size_t id;
  float cx() const { return (x1 + x2) / 2; }
  float cy() const { return (y1 + y2) / 2; }
  float width() const { return x2 - x1; }
  float height() const { return y2 - y1; }
  float label() const { return static_cast<float>(id); }
  Row corners(float scale = 1) const { return {x1 * scale, y1 * scale, x2 * scale, y2 * scale}; }
  Row centre(float scale = 1) const { return {cx() * scale, cy() * scale, width() * scale, height() * scale}; }
  Row scores(float own, float others = 0.001F) const {
    Row all(kClassCount, others);
    all[id] = own;
    return all;
  }
};
// Neither is of class 0, which must not be taken for counting from 1.
inline constexpr std::array<Object, 2> kObjects{{{12, 20, 36, 68, 0.9F, 1}, {54, 30, 78, 54, 0.8F, 2}}};
inline constexpr float kRelative = 1.0F / kSide;

inline Row operator+(Row row, const Row& more) {
  row.insert(row.end(), more.begin(), more.end());
  return row;
}
inline float logit(float probability) { return std::log(probability / (1 - probability)); }

struct Output {
  std::string name;
  Dims shape;                      // -1: one row for each object
  std::function<Row(int)> values;  // for a number of objects
  bool is_int64 = false;
};

enum class Takes { kNchw, kNhwc, kNhwcBytes, kArray };
enum class Finds { kBoxes, kClasses, kText };

struct Format {
  std::string name;
  std::vector<Output> outputs;
  std::map<std::string, std::string> metadata = {};
  std::string config = {};  // config.json beside the model
  Takes takes = Takes::kNchw;
  Finds finds = Finds::kBoxes;
  std::int64_t side = kSide;
};

using Encoder = std::function<Row(const Object&)>;

// `count` rows: the objects `copies` times each, as before a suppression, then boxes with a score near 0.
inline std::function<Row(int)> table(std::int64_t count, const Encoder& encode, int copies = 1) {
  return [=](int objects) {
    Row values;
    for (std::int64_t i = 0; i < count; ++i) {
      const auto at = static_cast<float>(i * 7 % 80);
      const Object nothing{at, 80 - at, at + 12, 94 - at, 0.002F, static_cast<std::size_t>(i % kClassCount)};
      values = std::move(values) + encode(i / copies < objects ? kObjects.at(static_cast<std::size_t>(i / copies)) : nothing);
    }
    return values;
  };
}
inline Output rows(const std::string& name, std::int64_t count, const Encoder& encode, int copies = 1) {
  return {name, {1, count, static_cast<std::int64_t>(encode(kObjects[0]).size())}, table(count, encode, copies)};
}
inline Output columns(const Encoder& encode) {
  const std::size_t numbers = encode(kObjects[0]).size();
  return {"output0", {1, static_cast<std::int64_t>(numbers), kCells}, [=](int objects) {
            return test::turned(table(kCells, encode, 3)(objects), numbers);
          }};
}
inline Output found(const std::string& name, const Dims& shape, const Encoder& encode, bool is_int64 = false) {
  return {name, shape, table(2, encode), is_int64};
}

// Offsets from the cell and logarithms of the size, in cells of 8 pixels.
inline Row raw_yolox(int objects) {
  Row values;
  for (std::int64_t cell = 0; cell < kCells; ++cell) {
    Row row{0.5F, 0.4F, 1.2F, 2.1F, 0.002F, 0.3F, 0.2F, 0.1F};
    for (int k = 0; k < objects; ++k) {
      const Object& o = kObjects.at(static_cast<std::size_t>(k));
      const auto x = static_cast<std::int64_t>(o.cx() / 8), y = static_cast<std::int64_t>(o.cy() / 8);
      if (cell == y * 12 + x)
        row = Row{std::fmod(o.cx() / 8, 1.0F), std::fmod(o.cy() / 8, 1.0F), std::log(o.width() / 8), std::log(o.height() / 8),
                  o.score} +
              o.scores(1);
    }
    values = std::move(values) + row;
  }
  return values;
}

// [1, 3, h, w, 5 + classes] before the sigmoid; the objects are at the anchor of 30 x 61 pixels, the first of stride 16.
inline Output raw_yolov5(std::int64_t stride) {
  const std::int64_t side = kSide / stride;
  return {"stride" + std::to_string(stride), {1, 3, side, side, 5 + kClassCount}, [=](int objects) {
            Row values(static_cast<std::size_t>(3 * side * side * (5 + kClassCount)), -8);
            for (int k = 0; k < objects && stride == 16; ++k) {
              const Object& o = kObjects.at(static_cast<std::size_t>(k));
              const auto offset = [](float centre) { return logit((std::fmod(centre / 16, 1.0F) + 0.5F) / 2); };
              const Row row = Row{offset(o.cx()), offset(o.cy()), logit(std::sqrt(o.width() / 30) / 2),
                                  logit(std::sqrt(o.height() / 61) / 2), logit(o.score)} +
                              o.scores(12, -8);
              const std::int64_t cell = static_cast<std::int64_t>(o.cy() / 16) * side + static_cast<std::int64_t>(o.cx() / 16);
              std::copy(row.begin(), row.end(), values.begin() + cell * (5 + kClassCount));
            }
            return values;
          }};
}

// Object k is written against the first prior of cell k: a square of 30 pixels around (4 + 8 k, 4).
inline Format ssd300() {
  constexpr std::size_t kPriors = 8732;
  const auto places = [](int objects) {
    Row values(kPriors * 4, 0);
    for (int k = 0; k < objects; ++k) {
      const Row box = kObjects.at(static_cast<std::size_t>(k)).centre(300.0F / kSide);
      const Row row{(box[0] - static_cast<float>(4 + 8 * k)) / 3, (box[1] - 4) / 3, std::log(box[2] / 30) / 0.2F,
                    std::log(box[3] / 30) / 0.2F};
      std::copy(row.begin(), row.end(), values.begin() + std::ptrdiff_t{16} * k);
    }
    return values;
  };
  const auto scores = [](int objects) {
    Row values;
    for (std::size_t i = 0; i < kPriors; ++i) {
      const bool is_object = i % 4 == 0 && i / 4 < static_cast<std::size_t>(objects);
      values = std::move(values) +
               (is_object ? Row{0} + kObjects.at(i / 4).scores(logit(kObjects.at(i / 4).score), -20) : Row{6, -3, -3, -3});
    }
    return values;
  };
  return {.name = "ssd300", .outputs = {{"loc", {1, kPriors, 4}, places}, {"conf", {1, kPriors, 4}, scores}}, .side = 300};
}

inline Row text_map(int objects) {
  Row values(kSide * kSide, 0);
  for (int k = 0; k < objects; ++k) {
    const Object& o = kObjects.at(static_cast<std::size_t>(k));
    for (int y = -4; y < 4; ++y)
      for (int x = -8; x < 8; ++x)
        values[static_cast<std::size_t>((static_cast<int>(o.cy()) + y) * kSide + static_cast<int>(o.cx()) + x)] = o.score;
  }
  return values;
}

// The class of a classifier is the number of objects.
inline Output classes(const std::string& name, float own, float others) {
  return {
      name, {1, kClassCount}, [=](int objects) { return Object{.id = static_cast<std::size_t>(objects)}.scores(own, others); }};
}

inline std::vector<Format> all_formats() {
  const std::string names = "{0: 'cat', 1: 'dog', 2: 'fox'}";
  const auto ultralytics = [&](const std::string& task) {
    return std::map<std::string, std::string>{{"author", "Ultralytics"}, {"task", task}, {"stride", "32"}, {"names", names}};
  };
  const auto hub = [](const std::string& type) {
    return R"({"model_type": ")" + type + R"(", "id2label": {"0": "cat", "1": "dog", "2": "fox"}})";
  };
  using O = const Object&;
  const Encoder yolov8 = [](O o) { return o.centre() + o.scores(o.score); };
  const Encoder finished = [](O o) { return o.corners() + Row{o.score, o.label()}; };
  const Encoder corners = [](O o) { return o.corners(); };
  const Encoder relative = [](O o) { return o.centre(kRelative); };
  const Encoder score = [](O o) { return Row{o.score}; };
  const Encoder from_zero = [](O o) { return Row{o.label()}; };
  const Encoder from_one = [](O o) { return Row{o.label() + 1}; };
  const Output masks{"output1", {1, 32, 8, 8}, [](int) { return Row(std::size_t{32} * 64, 0.5F); }};
  return {
      {"yolov8", {columns(yolov8)}, ultralytics("detect")},
      {"yolov8-seg", {columns([=](O o) { return yolov8(o) + Row(32, -1.5F); }), masks}, ultralytics("segment")},
      {"yolov8-pose", {columns([=](O o) { return yolov8(o) + Row(51, 40); })}, ultralytics("pose")},
      {"yolo26", {rows("output0", 300, finished)}, ultralytics("detect")},
      {"yolo26-seg", {rows("output0", 300, [=](O o) { return finished(o) + Row(32, -1.5F); }), masks}, ultralytics("segment")},
      {"rtdetr-l", {rows("output0", 300, [=](O o) { return relative(o) + o.scores(o.score); })}, ultralytics("detect")},
      {"rtdetr-rows",
       {rows("output0", 300,
             [=](O o) {
               return relative(o) + Row{o.score, o.label()};
             })},
       ultralytics("detect")},
      {"yolov5",
       {rows(
           "output0", 3 * kCells, [](O o) { return o.centre() + Row{o.score} + o.scores(1); }, 3)},
       {{"stride", "32"}, {"names", names}}},
      {"raw-heads", {raw_yolov5(8), raw_yolov5(16), raw_yolov5(32)}},
      {"raw-cells", {{"output", {1, kCells, 5 + kClassCount}, raw_yolox}}},
      {"transposed", {rows("output", kCells, yolov8, 3)}},
      {"deepstream", {rows("output", kCells, finished, 3)}},
      {"nas-pair",
       {rows("a", kCells, corners, 3), rows(
                                           "b", kCells, [](O o) { return o.scores(o.score); }, 3)}},
      {"nas-flat", {found("output", {-1, 7}, [=](O o) { return Row{0} + finished(o); })}},
      {"nas-batch",
       {found("boxes", {1, -1, 4}, corners), found("scores", {1, -1}, score), found("classes", {1, -1}, from_zero, true)}},
      {"yolov7-nms",
       {found("output", {-1, 7},
              [](O o) {
                return Row{0} + o.corners() + Row{o.label(), o.score};
              })}},
      {"class-first",
       {found("output", {-1, 6},
              [](O o) {
                return Row{o.label(), o.score} + o.corners();
              })}},
      {"mmdeploy",
       {found("dets", {1, -1, 5}, [](O o) { return o.corners() + Row{o.score}; }), found("labels", {1, -1}, from_zero, true)}},
      {"torchvision", {found("boxes", {-1, 4}, corners), found("labels", {-1}, from_one, true), found("scores", {-1}, score)}},
      {.name = "tensorflow",
       .outputs = {found("detection_boxes", {1, -1, 4},
                         [](O o) {
                           return Row{o.y1 * kRelative, o.x1 * kRelative, o.y2 * kRelative, o.x2 * kRelative};
                         }),
                   found("detection_classes", {1, -1}, from_one), found("detection_scores", {1, -1}, score)},
       .takes = Takes::kNhwcBytes},
      {.name = "hub-softmax",
       .outputs = {rows("logits", 100, [](O o) { return o.scores(logit(o.score), -20) + Row{0}; }),
                   rows("pred_boxes", 100, relative)},
       .config = hub("detr")},
      {.name = "hub-sigmoid",
       .outputs = {rows("logits", 300, [](O o) { return o.scores(logit(o.score), -9); }), rows("pred_boxes", 300, relative)},
       .config = hub("rt_detr")},
      ssd300(),
      {.name = "ppocr-det",
       .outputs = {{"map", {1, 1, kSide, kSide}, text_map}},
       .metadata = {{"description", "PP-OCR"}},
       .finds = Finds::kText},
      {.name = "logits", .outputs = {classes("logits", 4, -1)}, .config = hub("resnet"), .finds = Finds::kClasses},
      {.name = "keras", .outputs = {classes("predictions", 0.8F, 0.1F)}, .takes = Takes::kNhwc, .finds = Finds::kClasses},
      {.name = "table", .outputs = {classes("probabilities", 0.8F, 0.1F)}, .takes = Takes::kArray, .finds = Finds::kClasses},
  };
}

inline void add_int64s(onnx::ModelProto& proto, const std::string& name, const Dims& values) {
  onnx::TensorProto* tensor = proto.mutable_graph()->add_initializer();
  tensor->set_name(name);
  tensor->set_data_type(onnx::TensorProto::INT64);
  tensor->add_dims(static_cast<std::int64_t>(values.size()));
  for (const std::int64_t value : values) tensor->add_int64_data(value);
}

// "present": whether the second and the third of three stripes are brighter than the first, whatever the normalisation; "count".
inline void add_stripe_counter(onnx::ModelProto& proto, const Format& format) {
  const auto set = [](onnx::NodeProto* node, const char* name, std::int64_t value) {
    test::add_attribute(node, name, onnx::AttributeProto::INT)->set_i(value);
  };
  const bool is_array = format.takes == Takes::kArray;
  const std::int64_t side = is_array ? 3 : format.side;
  const std::int64_t step = is_array || format.takes == Takes::kNchw ? 1 : 3;
  const Dims shape = is_array ? Dims{1, 3} : step == 1 ? Dims{1, 3, side, side} : Dims{1, side, side, 3};
  test::add_input(proto, "images", shape,
                  format.takes == Takes::kNhwcBytes ? onnx::TensorProto::UINT8 : onnx::TensorProto::FLOAT);
  add_int64s(proto, "all", {-1});
  add_int64s(proto, "first", {side / 6 * step});
  add_int64s(proto, "others", {side / 2 * step, side * 5 / 6 * step});
  test::add_weight(proto, "margin", {}, 0.3F);
  set(test::add_node(proto, "Cast", {"images"}, {"floats"}), "to", onnx::TensorProto::FLOAT);
  test::add_node(proto, "Reshape", {"floats", "all"}, {"flat"});
  test::add_node(proto, "Gather", {"flat", "first"}, {"dark"});
  test::add_node(proto, "Gather", {"flat", "others"}, {"stripes"});
  test::add_node(proto, "Sub", {"stripes", "dark"}, {"contrast"});
  test::add_node(proto, "Greater", {"contrast", "margin"}, {"present"});
  if (std::count(format.outputs[0].shape.begin(), format.outputs[0].shape.end(), -1) > 0) return;
  set(test::add_node(proto, "Cast", {"present"}, {"ones"}), "to", onnx::TensorProto::INT64);
  set(test::add_node(proto, "ReduceSum", {"ones"}, {"count"}), "keepdims", 0);
}

inline std::string onnx_of(const Format& format) {
  onnx::ModelProto proto = test::empty_model();
  add_stripe_counter(proto, format);
  for (const Output& output : format.outputs) {
    Dims shape = output.shape;
    const auto open = std::find(shape.begin(), shape.end(), -1);
    const std::string made = output.is_int64 ? output.name + ".floats" : output.name;
    Row values = output.values(2);
    if (open != shape.end()) {
      *open = 2;
      auto* node = test::add_node(proto, "Compress", {output.name + ".values", "present"}, {made});
      test::add_attribute(node, "axis", onnx::AttributeProto::INT)->set_i(open - shape.begin());
    } else {
      shape.insert(shape.begin(), 3);
      values = output.values(0) + output.values(1) + values;
      test::add_node(proto, "Gather", {output.name + ".values", "count"}, {made});
    }
    test::add_weight(proto, output.name + ".values", shape)->set_raw_data(values.data(), values.size() * sizeof(float));
    if (output.is_int64)
      test::add_attribute(test::add_node(proto, "Cast", {made}, {output.name}), "to", onnx::AttributeProto::INT)
          ->set_i(onnx::TensorProto::INT64);
    test::add_output(proto, output.name, output.shape, output.is_int64 ? onnx::TensorProto::INT64 : onnx::TensorProto::FLOAT);
  }
  for (const auto& [key, value] : format.metadata) test::say(proto, key, value);
  return proto.SerializeAsString();
}

}  // namespace tideline::formats
