#include "control/coordinator/camera_gates.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"
#include "net/client/stage_cache.h"
#include "planning/choose/gated_exits.h"
#include "planning/choose/node_caches.h"
#include "runtime/gating/gated_requests.h"
#include "runtime/gating/result_origin.h"

namespace tideline::fleet {
Result<std::unique_ptr<CameraGates>> CameraGates::make(const LoadedModel& loaded) {
  std::unique_ptr<CameraGates> gates(new CameraGates(loaded));
  gates->exits_ = gated_exits(loaded);
  TIDELINE_TRY(gates->caches_, gated_caches(loaded));
  for (std::size_t i = 0; i < loaded.gates.size(); ++i) {
    const GateSection& gate = loaded.gates[i];
    if (!stands_at_source(gate)) continue;
    if (std::holds_alternative<ModelGate>(gate)) {
      log(LogLevel::kWarning,
          fmt::format("the gate `{}` is skipped: filter models do not run on cameras that nodes read", printable(name_of(gate))));
      continue;
    }
    wire::PictureGate& told = gates->of_pictures_.emplace_back();
    if (const auto* motion = std::get_if<MotionGate>(&gate)) {
      told = {.least = motion->least, .cells = motion->cells, .threshold = motion->threshold, .max_age_ms = motion->max_age_ms};
    } else {
      const auto& cache = std::get<CacheGate>(gate);
      told.cache = stage_cache_of({.distance = cache.distance,
                                   .size = cache.size,
                                   .check = cache.check,
                                   .eviction = cache.eviction,
                                   .max_age_ms = cache.max_age_ms},
                                  loaded.chain, loaded.chain.cuts.back(), gates->exits_);
    }
    gates->positions_.push_back(i);
  }
  return gates;
}

std::vector<GatedCache> CameraGates::caches(Use use) const {
  if (use == Use::kNone) return {};
  return use == Use::kAll ? caches_ : exact_only(caches_);
}

Status CameraGates::follow(const Plan& plan, const Cluster& cluster, Use use) {
  ProgramShape shape = shape_of(loaded_.chain);
  if (use != Use::kNone) shape.exits = exits_;
  shape.caches = caches(use);
  TIDELINE_TRY(Program program, lower(plan, cluster, shape));
  const MutexLock lock(mutex_);
  if (counts_) add_counts(before_, counts_->finish(of_cameras_));
  counts_.emplace(loaded_, shape.exits, shape.caches, program);
  program_ = std::move(program);
  use_ = use;
  of_cameras_.assign(loaded_.gates.size(), {});
  return {};
}

// Adds the gate's name. Also of answers that a node stored before this program started, so nothing here depends on follow().
void CameraGates::name_origin_of(const wire::StreamAnswer& told, RunAnswer& made) const {
  std::optional<std::size_t> at_source;
  for (const wire::CacheWord& word : told.gates)
    if (word.what == wire::CacheWord::What::kAnswered && word.cache < positions_.size()) at_source = positions_[word.cache];
  name_origin(loaded_, exits_, at_source, made);
}

void CameraGates::add(const wire::StreamAnswer& told, RunAnswer& made) {
  made.ending = told.ending;
  made.caches = told.caches;
  name_origin_of(told, made);
  const MutexLock lock(mutex_);
  if (!counts_) return;
  // A node names the stages' nodes, in the order of the route.
  auto stage = program_.stages.begin();
  for (StageReport& report : made.stages) {
    stage = std::find_if(stage, program_.stages.end(), [&](const ProgramStage& one) { return one.node == report.node; });
    if (stage == program_.stages.end()) break;
    report.stage = stage->id;
    ++stage;
  }
  std::size_t met = use_ == Use::kAll ? positions_.size() : 0;
  std::optional<std::size_t> answered;
  for (const wire::CacheWord& word : told.gates) {
    if (word.cache >= met) continue;
    GateCount& count = of_cameras_[positions_[word.cache]];
    if (word.what == wire::CacheWord::What::kAnswered) {
      ++count.answered;
      answered = positions_[word.cache];
    } else {
      count.add({.is_wrong = word.what == wire::CacheWord::What::kWrong});
    }
    met = word.cache + std::size_t{1};
  }
  for (std::size_t i = 0; i < met; ++i) ++of_cameras_[positions_[i]].seen;
  counts_->add(made, answered);
}

std::vector<GateCount> CameraGates::counts() const {
  const MutexLock lock(mutex_);
  std::vector<GateCount> sum = before_;
  if (counts_) add_counts(sum, counts_->finish(of_cameras_));
  return sum;
}

}  // namespace tideline::fleet
