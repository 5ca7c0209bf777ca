#include "runtime/gating/gated_requests.h"

#include <utility>

#include "planning/choose/gated_exits.h"
#include "planning/choose/node_caches.h"
#include "runtime/gating/result_origin.h"

namespace tideline {

GatedRequests::GatedRequests(const LoadedModel& loaded)
    : loaded_(loaded), picture_(picture_tensor(loaded.chain)), exits_(gated_exits(loaded)) {}

Result<std::unique_ptr<GatedRequests>> GatedRequests::make(const LoadedModel& loaded) {
  std::unique_ptr<GatedRequests> gates(new GatedRequests(loaded));
  TIDELINE_TRY(gates->source_, SourceGates::make(loaded));
  TIDELINE_TRY(gates->caches_, gated_caches(loaded));
  return gates;
}

Status GatedRequests::follow(const Plan& plan, const Cluster& cluster, const std::vector<GatedExit>& exits,
                             const std::vector<GatedCache>& caches) {
  ProgramShape shape = shape_of(loaded_.chain);
  shape.exits = exits;
  shape.caches = caches;
  TIDELINE_TRY(const Program program, lower(plan, cluster, shape));
  const MutexLock lock(mutex_);
  if (counts_) add_counts(before_, counts_->finish({}));
  counts_.emplace(loaded_, exits, caches, program);
  return {};
}

Result<GatedRequests::Passed> GatedRequests::pass(const std::vector<Tensor>& inputs, const SourceGates::Send& send,
                                                  const CancelToken& cancel) {
  Passed passed;
  if (source_ != nullptr) {
    std::uint64_t turn = 0;
    {
      const MutexLock lock(mutex_);
      turn = turns_++;
    }
    const auto picture = [&]() -> Result<std::span<const std::byte>> {
      return picture_ ? inputs[*picture_].data.span() : std::span<const std::byte>();
    };
    TIDELINE_TRY(passed.answer, source_->pass(turn, picture, send, cancel, passed.gate));
  } else {
    TIDELINE_TRY(passed.answer, send());
  }
  name_origin(loaded_, exits_, passed.gate, passed.answer);
  passed.is_from_here = passed.gate.has_value();
  const MutexLock lock(mutex_);
  counts_->add(passed.answer, passed.gate);
  passed.gate = counts_->gate_of(passed.answer, passed.gate);
  passed.is_repeated = passed.gate && !std::holds_alternative<ExitGate>(loaded_.gates[*passed.gate]);
  return passed;
}

std::vector<GateCount> GatedRequests::counts() const {
  const MutexLock lock(mutex_);
  std::vector<GateCount> sum = before_;
  if (counts_) add_counts(sum, counts_->finish(source_ ? source_->counts() : std::vector<GateCount>()));
  return sum;
}

void add_counts(std::vector<GateCount>& sum, const std::vector<GateCount>& more) {
  if (sum.empty()) {
    sum = more;
    return;
  }
  for (std::size_t i = 0; i < sum.size(); ++i) sum[i].add(more[i]);
}

}  // namespace tideline
