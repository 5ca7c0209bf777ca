// Models that answer with fixed numbers in the shapes that exporters write, for tests only.
#pragma once

#include <string>
#include <vector>

#include "models/model/test_models.h"

namespace tideline::test {

struct Fixed {
  std::string name;
  Dims shape;
  std::vector<float> values;
};

// Answers with these numbers whatever its picture shows.
inline onnx::ModelProto answering(const std::vector<Fixed>& outputs, const Dims& input = {1, 3, 64, 64}) {
  onnx::ModelProto proto = empty_model();
  add_input(proto, "images", input);
  auto* mean = add_node(proto, "ReduceMean", {"images"}, {"mean"});
  add_attribute(mean, "keepdims", onnx::AttributeProto::INT)->set_i(0);
  add_weight(proto, "zero", {}, 0);
  add_node(proto, "Mul", {"mean", "zero"}, {"nothing"});
  for (const Fixed& output : outputs) {
    auto* weight = add_weight(proto, output.name + ".values", output.shape);
    weight->set_raw_data(output.values.data(), output.values.size() * sizeof(float));
    add_node(proto, "Add", {output.name + ".values", "nothing"}, {output.name});
    add_output(proto, output.name, output.shape);
  }
  return proto;
}

inline void say(onnx::ModelProto& proto, const std::string& key, const std::string& value) {
  auto* entry = proto.add_metadata_props();
  entry->set_key(key);
  entry->set_value(value);
}

inline void say_ultralytics(onnx::ModelProto& proto, const std::string& task, const std::string& names) {
  say(proto, "author", "Ultralytics");
  say(proto, "description", "Ultralytics YOLO11n model trained on yard.yaml");
  say(proto, "task", task);
  say(proto, "names", names);
  say(proto, "stride", "32");
}

// Places of a picture of 64 pixels: centre and size, then the scores.
inline std::vector<float> rows(std::size_t count, std::size_t scores, float scale = 1) {
  std::vector<float> values;
  for (std::size_t i = 0; i < count; ++i) {
    const float at = 8 + static_cast<float>(i * 7 % 48);
    for (const float place : {at, 64 - at, 10.0F, 12.0F}) values.push_back(place * scale);
    for (std::size_t c = 0; c < scores; ++c) values.push_back(i == 5 && c == 1 ? 0.9F : 0.01F * static_cast<float>((i + c) % 7));
  }
  return values;
}

inline std::vector<float> turned(const std::vector<float>& values, std::size_t columns) {
  std::vector<float> other(values.size());
  const std::size_t count = values.size() / columns;
  for (std::size_t row = 0; row < count; ++row)
    for (std::size_t column = 0; column < columns; ++column) other[column * count + row] = values[row * columns + column];
  return other;
}

}  // namespace tideline::test
