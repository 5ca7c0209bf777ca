#include "planning/fleet/task_budget.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <utility>

#include "planning/choose/lossy_options.h"
#include "planning/choose/scene_variant.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_variants.h"
#include "planning/plan/image_cuts.h"

namespace tideline::fleet {

double allowed_loss(const Fleet& fleet, const FleetTask& task) {
  return std::min(*task.max_loss, fleet.models[task.model].accuracy - task.min_accuracy.value_or(0));
}

void give_lossy_options(Fleet& fleet, FleetTask& task, LossyOptions lossy) {
  const double accuracy = fleet.models[task.model].accuracy;
  task.min_accuracy = accuracy - allowed_loss(fleet, task);
  const auto is_outside = [](const LossyOption& option) { return !option.is_within_budget; };
  // After a breach the figures are those of another scene.
  if (lossy.fitted_ms != 0) std::ranges::copy_if(lossy.options, std::back_inserter(lossy.outside), is_outside);
  std::erase_if(lossy.options, is_outside);
  std::ranges::stable_sort(lossy.options, std::greater<>(), &LossyOption::agreement);
  for (LossyOption& option : lossy.options) {
    if (option.variant.empty()) continue;
    option.variant = scene_variant_name(option);
    // Tasks of one camera share it.
    if (is_image_codec(option.codec) || with_variant(fleet, task, option.variant).model != task.model) continue;
    add_variant(fleet, task.model, option.variant, variant_file(lossy.folder, option), accuracy - planned_loss(option.agreement));
    fleet.models.back().is_fitted = true;
  }
  task.lossy = std::move(lossy);
}

const LossyOption* option_at(const FleetTask& task, const std::string& variant, std::uint32_t blocks) {
  const LossyOption* smallest = nullptr;
  for (const LossyOption& option : task.lossy.options) {
    if (option.cut != blocks || option.codec.empty() || option.variant != variant) continue;
    if (smallest == nullptr || option.bytes < smallest->bytes) smallest = &option;
  }
  return smallest;
}

double sparse_factor(const FleetTask& task, const TaskRoute& route, double rate_hz) {
  // The busiest two seconds of a street scene took 1.24 times the mean of its sample. A full uplink does not catch up.
  constexpr double kBusySceneFactor = 1.25;
  const LossyOption* const option = option_at(task, route.variant, route.blocks);
  if (option == nullptr) {
    // Each replica would need the camera's whole stream, so replicas get pictures. Pixels are counted at the camera's size.
    const bool is_video_replica = task.camera.video_bytes_per_s > 0 && route.blocks == 0 && rate_hz < task.rate_hz;
    const camera::FrameFormat& format = task.camera.format;
    const Bytes picture = sends_pixels(task) ? Bytes{3} * format.width * format.height : format.jpeg_bytes;
    return is_video_replica ? std::max(1.0, static_cast<double>(picture) / video_bytes(task)) : 1;
  }
  return kBusySceneFactor * std::pow(std::max(1.0, task.lossy.rate_hz / rate_hz), option->growth);
}

std::string codec_key(const FleetTask& task) {
  return task.max_loss ? std::to_string(task.lossy.options.size()) + task.lossy.folder : task.codec;
}

}  // namespace tideline::fleet
