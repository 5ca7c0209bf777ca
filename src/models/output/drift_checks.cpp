#include "models/output/drift_checks.h"

#include <algorithm>
#include <cmath>

namespace tideline {
namespace {

// `bench/drift/replay.py` shows the effect of these.
// The checked share without evidence. It rises geometrically, to all results at kFullCheckEvidence.
constexpr double kCheckedShareMin = 0.03;
constexpr double kFullCheckEvidence = 1, kBreachEvidence = 3;
// The share at half of kFullCheckEvidence.
constexpr double kSuspectShare = 0.17;
// Neighbouring frames fail together, so the checks among this many results are one observation. The evidence of n observations is
// below the root of n, so an incident has to span ten batches.
constexpr std::uint64_t kBatchResults = 10;
// For each batch. Otherwise the noise of hours at the edge of the budget would drown a change.
constexpr double kExcessDecay = 0.99;
// The noise is at least the allowed loss of this many frames, so that one wrong box among many raises little suspicion.
constexpr double kNoiseFramesMin = 10;
// A class that has been absent for this many checks no longer raises the share: more of them would settle nothing.
constexpr std::uint64_t kAbsentChecksMax = 10;
constexpr std::size_t kReportedChecks = 60;

}  // namespace

void DriftChecks::Excess::add(double lost, double allowed, std::uint64_t now) {
  if (now >= batch_end) {
    sum = std::max(0.0, kExcessDecay * sum + batch);
    squares = sum > 0 ? kExcessDecay * kExcessDecay * squares + batch * batch : 0;
    batch = 0;
    batch_end = now + kBatchResults;
  }
  batch += lost - allowed;
  evidence = sum + batch > 0 ? (sum + batch) / std::hypot(std::sqrt(squares), batch, kNoiseFramesMin * allowed) : 0;
}

DriftChecks::DriftChecks(const ResultParts& parts, std::optional<BoxThreshold> threshold, double max_loss)
    : parts_(parts), max_loss_(max_loss), unseen_{.scene = {parts, threshold, kReportedChecks}, .share = kCheckedShareMin} {}

bool DriftChecks::count_result(const std::string& option, bool can_check) {
  ++results_;
  // Options earn checks equally, so a route with few frames is judged as soon as any. One that is out of use stays due.
  const auto earning = std::ranges::count_if(options_, [](const auto& entry) { return entry.second.credit < 1; });
  for (auto& [name, each] : options_)
    if (each.credit < 1) each.credit += each.share / static_cast<double>(earning);
  if (option.empty()) return false;
  double& credit = options_.try_emplace(option, unseen_).first->second.credit;
  if (credit < 1 || !can_check) return false;
  // The remainder keeps the checks out of step with a periodic input.
  credit -= 1;
  return true;
}

bool DriftChecks::suspects(const std::string& option) const {
  const auto found = options_.find(option);
  return found != options_.end() && found->second.share >= kSuspectShare;
}

void DriftChecks::compare(const std::string& option, std::span<const Tensor> reference, std::span<const Tensor> result) {
  const auto found = options_.find(option);
  if (found == options_.end()) return;
  Option& checked = found->second;
  ++checked.checks;
  for (const auto& [subject, lost, total] : checked.scene.add(reference, result)) {
    // The losses of values are squares, and may be unbounded or NaN.
    const double budget = parts_[subject.first].type == ResultType::kValues ? max_loss_ * max_loss_ : max_loss_;
    Excess& excess = checked.excesses[subject];
    excess.add(std::fmin(lost, total > 0 ? total : 1), budget * total, results_);
    excess.last_check = checked.checks;
  }
  double evidence = 0;
  for (const auto& [subject, excess] : checked.excesses) {
    if (checked.checks - excess.last_check >= kAbsentChecksMax) continue;
    // A few losses raise the share too, because only the next frames can show that they are many.
    evidence = std::max(evidence, excess.evidence);
    if (excess.evidence >= kBreachEvidence && !checked.scene.has_lost_few(subject)) checked.is_outside = true;
  }
  checked.share = std::pow(kCheckedShareMin, 1 - std::min(evidence / kFullCheckEvidence, 1.0));
}

DriftChecks::Agreements DriftChecks::measured() const {
  Agreements all;
  for (const auto& [name, option] : options_)
    if (option.scene.frames() > 0) all.emplace(name, option.scene);
  return all;
}

DriftChecks::Agreements DriftChecks::take_breaches() {
  Agreements breaches;
  for (const auto& [name, option] : options_)
    if (option.is_outside) breaches.emplace(name, option.scene);
  for (const auto& [name, scene] : breaches) options_.erase(name);
  return breaches;
}

}  // namespace tideline
