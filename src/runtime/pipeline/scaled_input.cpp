#include "runtime/pipeline/scaled_input.h"

#include <algorithm>
#include <variant>

#include "core/base/cache_rules.h"
#include "runtime/camera/frame_scale.h"

namespace tideline {
namespace {

// Motion filters and caches reduce a frame to their grid. From twice its size the result is that of the whole frame.
constexpr std::uint32_t kGatedSideMin = 2 * kMotionGridSide;

}  // namespace

std::string frame_scale(const LoadedModel& loaded) {
  const auto is_filter_model = [](const GateSection& gate) { return std::holds_alternative<ModelGate>(gate); };
  if (!picture_tensor(loaded.chain) || std::ranges::any_of(loaded.gates, is_filter_model)) return {};
  InputSection section = *loaded.chain.input;
  // A model that refuses a camera's JPEGs does so under every plan.
  if (section.batch > 1 || section.encoding == ImageEncoding::kPng) return {};
  const std::uint32_t shortest = section.follow ? section.follow->shortest : std::min(section.width, section.height);
  if (!loaded.gates.empty() && shortest < kGatedSideMin) {
    if (section.follow) return {};
    section.width = std::max(section.width, kGatedSideMin);
    section.height = std::max(section.height, kGatedSideMin);
    section.resize = ResizeMode::kCrop;
  }
  return camera::scale_of(section);
}

bool accepts_pixels(const LoadedModel& loaded) {
  return picture_tensor(loaded.chain) && loaded.chain.input->encoding == ImageEncoding::kAny;
}

bool takes_pixels_at_source(const LoadedModel& loaded, const Plan& plan, const Cluster& cluster) {
  if (!accepts_pixels(loaded) || plan.tiling || plan.segments.empty()) return false;
  const PlanSegment& first = plan.segments.front();
  return first.node == cluster.nodes[static_cast<std::size_t>(cluster.source)].name && (plan.route.empty() || first.at == 0);
}

bool takes_scaled_pixels(const LoadedModel& loaded, const Plan& plan, const Cluster& cluster, bool has_budget) {
  return has_budget ? accepts_pixels(loaded) : takes_pixels_at_source(loaded, plan, cluster);
}

}  // namespace tideline
