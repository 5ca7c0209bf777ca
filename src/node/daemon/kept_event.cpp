#include "node/daemon/kept_event.h"

#include <cmath>
#include <cstring>

#include <nlohmann/json.hpp>

#include "core/platform/wall_time.h"
#include "models/output/boxes.h"
#include "models/output/output_steps.h"
#include "models/output/text_boxes.h"

namespace tideline {
namespace {

using Json = nlohmann::ordered_json;

// Larger arrays are in their files.
constexpr std::size_t kEventValuesMax = 1'000;

// In the order of the rows, each with so many numbers; those that are missing are left out.
template <typename Entry>
Json rows(std::span<const std::byte> bytes, std::size_t width, std::size_t score, const Entry& entry) {
  Json list = Json::array();
  std::vector<float> row(width);
  for (std::size_t at = 0; at + width * sizeof(float) <= bytes.size(); at += width * sizeof(float)) {
    std::memcpy(row.data(), bytes.data() + at, width * sizeof(float));
    if (row[score] != kMissing) list.push_back(entry(row));
  }
  return list;
}

// JSON has no number for what is none.
Json rounded(float value) { return std::isfinite(value) ? Json(std::round(value * 1e4) / 1e4) : Json(nullptr); }

Json box_json(const std::vector<float>& row) {
  const bool is_class = row[5] >= 0 && row[5] <= 1e6F;
  return {{"x1", rounded(row[0])}, {"y1", rounded(row[1])},    {"x2", rounded(row[2])},
          {"y2", rounded(row[3])}, {"score", rounded(row[4])}, {"class", is_class ? static_cast<int>(row[5]) : -1}};
}

Json text_box_json(const std::vector<float>& row) {
  Json corners = Json::array();
  for (std::size_t i = 0; i < 4; ++i) corners.push_back(Json::array({rounded(row[2 * i]), rounded(row[2 * i + 1])}));
  return {{"corners", std::move(corners)}, {"score", rounded(row[8])}};
}

// The last output steps give their tensors these names (output_name()).
Json answer_of(const TensorSet& answer) {
  const TensorSpec& first = answer.about[0].spec;
  const auto is = [&](std::string_view name, std::int64_t width) {
    return answer.size() == 1 && first.name.starts_with(name) && first.dtype == DType::kFloat32 && first.shape.size() == 2 &&
           first.shape[1] == width;
  };
  if (is("boxes", 6)) return {{"coordinates", "model_input"}, {"boxes", rows(answer.bytes[0], 6, 4, box_json)}};
  if (is("text_boxes", 9)) return {{"coordinates", "model_input"}, {"boxes", rows(answer.bytes[0], 9, 8, text_box_json)}};
  Json outputs = Json::array();
  for (std::size_t i = 0; i < answer.size(); ++i) {
    const TensorSpec& spec = answer.about[i].spec;
    Json& output = outputs.emplace_back(Json{{"name", spec.name}, {"type", to_string(spec.dtype)}, {"shape", spec.shape}});
    if (spec.dtype == DType::kFloat32 && answer.bytes[i].size() <= kEventValuesMax * sizeof(float)) {
      output["values"] = Json::array();
      for (std::size_t at = 0; at + sizeof(float) <= answer.bytes[i].size(); at += sizeof(float)) {
        float value = 0;
        std::memcpy(&value, answer.bytes[i].data() + at, sizeof(float));
        output["values"].push_back(std::isfinite(value) ? Json(value) : Json(nullptr));
      }
    }
  }
  return {{"outputs", std::move(outputs)}};
}

}  // namespace

std::string kept_event_json(const std::string& id, const std::string& node, std::uint64_t number, std::int64_t taken_ms,
                            const TensorSet& answer) {
  const Json event{{"id", id},
                   {"time", time_text(taken_ms)},
                   {"number", number},
                   {"nodes", Json::array({node})},
                   {"answer", answer.size() == 0 ? Json{{"outputs", Json::array()}} : answer_of(answer)}};
  return event.dump(-1, ' ', false, Json::error_handler_t::replace) + "\n";
}

}  // namespace tideline
