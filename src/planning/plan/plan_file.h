// PlanFile: a plan, and what decides whether it also applies to other weights and samples
// (docs/internals/formats/plan-output.md). Values.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "planning/plan/plan.h"

namespace tideline {

// What a plan can keep only for the weights that it was made with.
inline constexpr std::array<std::string_view, 4> kWeightLimits{"accuracy", "leakage", "noise", "tolerance"};

struct PlanScope {
  Sha256 structure_sha256;
  // Both or neither (models/model/graph_hash.h). A plan that was made from profiles alone has neither.
  std::optional<Sha256> graph_sha256 = {};
  std::optional<Sha256> blocks_sha256 = {};
  std::vector<std::string> weight_limits = {};  // among kWeightLimits
  bool keeps_input = false;                     // only features may leave the source
  bool operator==(const PlanScope&) const = default;
};

struct PlanFile {
  Plan plan;
  std::optional<PlanScope> scope = {};  // nothing: the plan needs its own weights and chain
  bool operator==(const PlanFile&) const = default;
};

// As write_plan() and parse_plan(), which leave the scope out.
std::string write_plan_file(const PlanFile& file);
Result<PlanFile> parse_plan_file(std::string_view json, std::string_view name);

}  // namespace tideline
