#include "node/streams/stream_gates.h"

#include <algorithm>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "core/platform/host.h"
#include "core/tensor/lists.h"
#include "models/gates/result_age.h"
#include "models/output/same_answer.h"
#include "net/client/stage_cache.h"

namespace tideline::streams {
namespace {

const wire::StageCache* cache_among(const std::vector<wire::PictureGate>& gates) {
  const auto found =
      std::find_if(gates.begin(), gates.end(), [](const wire::PictureGate& gate) { return gate.cache.has_value(); });
  return found == gates.end() ? nullptr : &*found->cache;
}

std::vector<PictureGates::Rule> rules_of(const std::vector<wire::PictureGate>& gates) {
  std::vector<PictureGates::Rule> rules;
  for (const wire::PictureGate& gate : gates) {
    if (!gate.cache) {
      rules.emplace_back(PictureGates::Motion{gate.least, gate.cells, gate.threshold, max_age_or_default(gate.max_age_ms)});
      continue;
    }
    rules.emplace_back(PictureGates::Cache{.size = gate.cache->size,
                                           .distance = gate.cache->distance,
                                           .eviction = static_cast<Eviction>(gate.cache->eviction),
                                           .check = gate.cache->check,
                                           .max_age = max_age_or_default(gate.cache->max_age_ms),
                                           .is_classification = is_classification(static_cast<SameBy>(gate.cache->same_by))});
  }
  return rules;
}

// Whether the cache has room for it, as the request has promised.
bool is_small_enough(const wire::StageCache* cache, const std::vector<Tensor>& answer) {
  Bytes bytes = answer.size() * wire::StageCache::kTensorBytes;
  for (const Tensor& tensor : answer) bytes += tensor.data.size();
  return cache == nullptr || bytes <= cache->answer_bytes;
}

}  // namespace

StreamGates::StreamGates(std::vector<wire::PictureGate> gates) : gates_(std::move(gates)), rules_(rules_of(gates_)) {}

Result<std::unique_ptr<StreamGates>> StreamGates::make(const wire::StartStream& request) {
  if (const wire::StageCache* cache = cache_among(request.gates)) {
    const Bytes room = memory_share_bytes();
    const Bytes entry = cache->answer_bytes + PictureGates::kEntryBytes;
    if (cache->size > room / entry)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("[streams] a cache of {} answers takes {}, and there are {} for this node: make its `size` at "
                               "most {}",
                               cache->size, format_bytes(cache->size * entry), format_bytes(room), room / entry)};
  }
  return std::unique_ptr<StreamGates>(new StreamGates(request.gates));
}

StreamGates::Way StreamGates::look_at(const std::string& picture) {
  const SteadyTime now = std::chrono::steady_clock::now();
  const auto look = tideline::look_at(std::as_bytes(std::span(picture)));
  return look ? rules_.decide(*look, now) : Way{};
}

Result<RunAnswer> StreamGates::repeat(const Way& way, wire::StreamAnswer& said) const {
  const SharedResult::Value* const known = way.known->get();
  if (known == nullptr) {
    // Answers are settled in order, so one that is still pending will never come.
    way.known->fail();
    return Error{ErrorCode::kOverloaded, "[streams] the picture looks like the one before, which has had no answer"};
  }
  said.gates.push_back({static_cast<std::uint8_t>(*way.gate), wire::CacheWord::What::kAnswered});
  const wire::PictureGate& gate = gates_[*way.gate];
  if ((gate.cache ? gate.cache->max_age_ms : gate.max_age_ms) > 0)
    said.gates.back().age_ms = whole_ms(way.since_sent + known->age);
  RunAnswer answer{.outputs = copies_of(known->outputs), .stages = {}};
  answer.ending = known->ending;
  return answer;
}

void StreamGates::settle(const Way& way, const Result<RunAnswer>& answer, wire::StreamAnswer& said) const {
  if (!way.own) return;
  if (!answer || !is_small_enough(cache_among(gates_), answer->outputs)) return way.own->fail();
  way.own->set({copies_of(answer->outputs), answer->ending,
                std::chrono::duration_cast<Nanos>(repeated_age(answer->caches).value_or(Millis(0)))});
  const SharedResult::Value* const known = way.gate ? way.known->get() : nullptr;
  if (known == nullptr) return;
  const wire::StageCache& cache = *gates_[*way.gate].cache;
  const bool is_right =
      says_the_same({static_cast<SameBy>(cache.same_by), cache.classes}, views_of(known->outputs), views_of(answer->outputs));
  said.gates.push_back(
      {static_cast<std::uint8_t>(*way.gate), is_right ? wire::CacheWord::What::kRight : wire::CacheWord::What::kWrong});
}

}  // namespace tideline::streams
