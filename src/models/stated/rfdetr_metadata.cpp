#include "models/stated/rfdetr_metadata.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "models/input/normalisation.h"
#include "models/output/labels.h"

namespace tideline {
namespace {

bool read_rfdetr_channels(const nlohmann::json& list, std::array<float, 3>& values) {
  const auto is_usable = [](const nlohmann::json& item) { return item.is_number() && item >= 0 && item <= 1; };
  if (!list.is_array() || list.size() != values.size() || !std::all_of(list.begin(), list.end(), is_usable)) return false;
  list.get_to(values);
  return true;
}

// The ids of COCO have gaps, and the head has one logit more than `num_classes`.
Result<std::vector<std::string>> rfdetr_labels(nlohmann::json& metadata, std::int64_t logits) {
  const nlohmann::json& count = metadata["num_classes"];
  if (logits <= 0 && count.is_number_unsigned() && count < limits::kBoxClassesMax) logits = count.get<std::int64_t>() + 1;
  const nlohmann::json& by_id = metadata["class_id_to_name"];
  const nlohmann::json& listed = metadata["class_names"];
  const bool has_ids = by_id.is_object() && !by_id.empty();
  const bool is_contiguous = listed.is_array() && (std::ssize(listed) == logits || std::ssize(listed) + 1 == logits);
  if (logits <= 0 || std::cmp_greater(logits, limits::kBoxClassesMax) || !(has_ids || is_contiguous))
    return std::vector<std::string>();
  nlohmann::json names = nlohmann::json::array();
  for (std::size_t id = 0; std::cmp_less(id, logits); ++id) {
    const std::string number = std::to_string(id);
    names.push_back(number);
    if (has_ids ? by_id.contains(number) : id < listed.size()) names.back() = has_ids ? by_id[number] : listed[id];
  }
  return parse_labels(names.dump(), kRfdetrKey);
}

}  // namespace

Result<HubFiles> parse_rfdetr_metadata(std::string_view text, std::int64_t logits) {
  TIDELINE_TRY(nlohmann::json metadata, parse_json(text, kRfdetrKey));
  HubPreparation preparation{.file = fmt::format("`{}` in the file", kRfdetrKey), .has_values = true};
  if (!metadata.is_object() || !read_rfdetr_channels(metadata["means"], preparation.mean) ||
      !read_rfdetr_channels(metadata["stds"], preparation.std) ||
      !normalisation_problem(preparation.mean, preparation.std).empty())
    return Error{ErrorCode::kInvalidArgument, "expected `means` and `stds` with three numbers from 0 to 1 each"};
  if (metadata.contains("schema_version") && metadata["schema_version"] != 1) preparation.unread.emplace_back("schema_version");
  if (metadata.contains("pixel_scale") && metadata["pixel_scale"] != 1.0 / 255) preparation.unread.emplace_back("pixel_scale");
  TIDELINE_TRY(std::vector<std::string> labels, rfdetr_labels(metadata, logits));
  return HubFiles{.type = "rf_detr", .labels = std::move(labels), .preparation = std::move(preparation)};
}

}  // namespace tideline
