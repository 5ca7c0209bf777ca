#include "runtime/gating/gate_counts.h"

#include <algorithm>
#include <cmath>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/base/units.h"
#include "models/output/agreement.h"

namespace tideline {
namespace {

// From here on the interval of an error rate is at most 3 points to either side.
constexpr std::uint64_t kFewChecks = 1000;

}  // namespace

GateCounts::GateCounts(const LoadedModel& loaded, const std::vector<GatedExit>& exits, const std::vector<GatedCache>& caches,
                       const Program& program) {
  for (std::size_t i = 0; i < loaded.gates.size(); ++i) {
    const GateSection& gate = loaded.gates[i];
    counts_.push_back({.gate = name_of(gate), .is_model = std::holds_alternative<ModelGate>(gate)});
    if (std::holds_alternative<CacheGate>(gate) && !stands_at_source(gate) && caches_.size() < caches.size()) {
      if (!std::get<CacheGate>(gate).shared.empty()) counts_.back().shared_hits = 0;
      caches_.push_back({.gate = i, .after = caches[caches_.size()].after});
    }
  }
  of_gate_.resize(counts_.size());
  for (const GatedExit& exit : exits) {
    const auto gate = std::find_if(loaded.gates.begin(), loaded.gates.end(), [&](const GateSection& section) {
      const auto* known = std::get_if<ExitGate>(&section);
      return known != nullptr && known->output == exit.chain->exit->output;
    });
    exits_.push_back({.gate = static_cast<std::size_t>(gate - loaded.gates.begin()), .after = exit.after()});
  }
  std::uint32_t done = 0;
  for (const ProgramStage& stage : program.stages) {
    for (const ProgramGate& gate : stage.gates) exits_[gate.exit].stage = stage.id;
    for (const std::uint32_t cache : stage.caches) caches_[cache].stage = stage.id;
    if (stage.blocks) done = stage.blocks->second + 1;
    if (stage.then == ProgramStage::Then::kCall) calls_[stage.id] = {.bytes = static_cast<double>(loaded.chain.cuts[done].bytes)};
  }
}

const GateCounts::Place* GateCounts::left_at(const RunAnswer& answer) const {
  // A cache may repeat what an exit behind it has said.
  for (const wire::CacheWord& word : answer.caches)
    if (word.what == wire::CacheWord::What::kAnswered && word.cache < caches_.size()) return &caches_[word.cache];
  return answer.ending > 0 && answer.ending <= exits_.size() ? &exits_[answer.ending - 1U] : nullptr;
}

std::optional<std::size_t> GateCounts::gate_of(const RunAnswer& answer, std::optional<std::size_t> gate) const {
  if (gate) return gate;
  const Place* const left = left_at(answer);
  return left == nullptr ? std::nullopt : std::optional(left->gate);
}

void GateCounts::learn(const RunAnswer& answer) {
  const bool is_early = left_at(answer) != nullptr;
  for (const StageReport& stage : answer.stages) {
    // Where a request left early, its last stage called nobody.
    const auto call = calls_.find(stage.stage);
    if (call == calls_.end() || (is_early && &stage == &answer.stages.back())) continue;
    const double sum = call->second.count == 0 ? 0 : call->second.bytes * static_cast<double>(call->second.count);
    call->second.bytes = (sum + static_cast<double>(stage.bytes)) / static_cast<double>(++call->second.count);
  }
}

void GateCounts::add(const RunAnswer& answer, std::optional<std::size_t> gate) {
  const std::optional<std::size_t> by = gate_of(answer, gate);
  Latencies& alike = by ? of_gate_[*by] : of_whole_;
  alike.sum_ms += answer.latency.count();
  ++alike.count;
  if (gate) return;  // the source has counted it
  learn(answer);
  const Place* const left = left_at(answer);
  // Of a cut's gates on one stage a request meets the caches first, then the exits, each in their order.
  bool is_behind = false;
  const auto meet = [&](const std::vector<Place>& places, std::pair<std::uint32_t, std::uint32_t> at) {
    for (const Place& place : places) {
      if (std::pair(place.after, place.stage) != at || is_behind) continue;
      ++counts_[place.gate].seen;
      is_behind = &place == left;
    }
  };
  std::set<std::pair<std::uint32_t, std::uint32_t>> cuts;
  for (const Place& place : caches_) cuts.emplace(place.after, place.stage);
  for (const Place& place : exits_) cuts.emplace(place.after, place.stage);
  for (const auto& at : cuts) {
    meet(caches_, at);
    meet(exits_, at);
  }
  if (left != nullptr) {
    GateCount& count = counts_[left->gate];
    ++count.answered;
    if (count.shared_hits && std::ranges::any_of(answer.caches, &wire::CacheWord::is_shared)) ++*count.shared_hits;
  }
  for (const wire::CacheWord& word : answer.caches)
    if (word.what != wire::CacheWord::What::kAnswered && word.cache < caches_.size())
      counts_[caches_[word.cache].gate].add({.is_wrong = word.what == wire::CacheWord::What::kWrong});
}

double GateCounts::bytes_from(std::uint32_t stage) const {
  double bytes = 0;
  for (auto call = calls_.lower_bound(stage); call != calls_.end(); ++call) bytes += call->second.bytes;
  return bytes;
}

std::vector<GateCount> GateCounts::finish(const std::vector<GateCount>& at_source) const {
  std::vector<GateCount> counts = counts_;
  for (std::size_t i = 0; i < at_source.size(); ++i) counts[i].add(at_source[i]);
  for (std::size_t i = 0; i < counts.size(); ++i) {
    std::uint32_t from = 0;
    for (const std::vector<Place>* places : {&exits_, &caches_})
      for (const Place& place : *places)
        if (place.gate == i) from = place.stage;
    counts[i].bytes_saved = static_cast<Bytes>(std::llround(bytes_from(from) * static_cast<double>(counts[i].answered)));
    // Without an answer of the whole model nobody knows.
    if (of_whole_.count > 0 && of_gate_[i].count > 0)
      counts[i].time_saved =
          Millis(static_cast<double>(of_gate_[i].count) * std::max(0.0, of_whole_.mean() - of_gate_[i].mean()));
  }
  return counts;
}

nlohmann::ordered_json gates_json(const std::vector<GateCount>& gates) {
  auto json = nlohmann::ordered_json::array();
  for (const GateCount& gate : gates) {
    json.push_back({{"gate", gate.gate},
                    {"seen", gate.seen},
                    {"answered", gate.answered},
                    {"checked", gate.checked},
                    {"wrong", gate.wrong},
                    {"bytes_saved", gate.bytes_saved},
                    {"time_saved_ms", gate.time_saved.count()}});
    if (gate.is_model) json.back()["missed"] = gate.missed;
    if (!gate.shared_hits) continue;
    json.back()["own_hits"] = gate.answered - *gate.shared_hits;
    json.back()["shared_hits"] = *gate.shared_hits;
  }
  return json;
}

std::string gate_text(const GateCount& gate) {
  std::string text = fmt::format("{}: {} hit{} in {} request{}", printable(gate.gate), gate.answered,
                                 gate.answered == 1 ? "" : "s", gate.seen, gate.seen == 1 ? "" : "s");
  if (gate.shared_hits) text += fmt::format(" ({} own, {} shared)", gate.answered - *gate.shared_hits, *gate.shared_hits);
  if (gate.checked > 0) text += fmt::format(", {} of {} wrong", gate.wrong, gate.checked);
  if (gate.checked > 0 && gate.checked < kFewChecks) {
    const auto checked = static_cast<double>(gate.checked);
    const EstimatedShare wrong = estimate_share(static_cast<double>(gate.wrong) / checked, checked);
    text += fmt::format(" (95 % interval: {:.0f} to {:.0f} %)", 100 * wrong.low, 100 * wrong.high);
  }
  if (gate.missed > 0) text += fmt::format(", {} of them missed", gate.missed);
  std::vector<std::string> saved;
  if (gate.bytes_saved > 0) saved.push_back(format_bytes(gate.bytes_saved));
  if (gate.time_saved > Millis(0)) saved.push_back(format_millis(gate.time_saved));
  if (!saved.empty()) text += fmt::format(", {} saved", fmt::join(saved, " and "));
  return text;
}

}  // namespace tideline
