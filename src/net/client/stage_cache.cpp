#include "net/client/stage_cache.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "models/gates/picture_look.h"
#include "net/wire/cache_rule.h"

namespace tideline {
namespace {

bool has_newer_rule(const std::optional<wire::StageCache>& cache) { return cache && cache->same_by > wire::kFirstRulesMax; }

void use_first_rules(std::optional<wire::StageCache>& cache, std::string_view node) {
  if (!cache) return;
  if ((cache->same_by & wire::kNeedsMagnitude) != 0) {
    cache->distance = 0;
    log(LogLevel::kWarning,
        fmt::format("a feature cache matches identical features only, without `distance`: node '{}' is too old to compare their "
                    "magnitude; update it",
                    node));
  }
  cache->same_by = wire::rule_in(cache->same_by);
  if (has_newer_rule(cache)) cache->same_by = static_cast<std::uint8_t>(SameBy::kNumbers);
}

}  // namespace

wire::StageCache stage_cache_of(const GatedCache& cache, const Chain& chain, const Cut& answer,
                                const std::vector<GatedExit>& exits) {
  wire::StageCache told{.size = cache.size};
  const auto bytes_of = [](const Cut& cut) { return cut.bytes + cut.tensors.size() * wire::StageCache::kTensorBytes; };
  told.answer_bytes = bytes_of(answer);
  for (const GatedExit& exit : exits) told.answer_bytes = std::max(told.answer_bytes, bytes_of(exit.chain->cuts.back()));
  told.answer_bytes = std::min(told.answer_bytes, limits::kFramePayloadBytesMax);
  told.distance = static_cast<std::uint16_t>(cache.distance);
  told.check = cache.check;
  told.eviction = static_cast<std::uint8_t>(cache.eviction);
  const SameRule same = &answer == &chain.cuts.back() ? cache.same : SameRule();
  told.same_by = static_cast<std::uint8_t>(same.by);
  told.classes = std::max(1U, same.classes);
  told.max_age_ms = cache.max_age_ms;
  return told;
}

bool needs_expiry(const wire::ProgramStage& stage) {
  return stage.relays_ages ||
         std::ranges::any_of(stage.gates, [](const wire::StageGate& gate) { return gate.cache && gate.cache->max_age_ms > 0; });
}

bool needs_expiry(const wire::StartStream& stream) {
  for (const wire::StartStream::Part& part : stream.parts)
    for (const wire::ProgramStage& stage : part.program.stages)
      if (needs_expiry(stage)) return true;
  return std::ranges::any_of(
      stream.gates, [](const wire::PictureGate& gate) { return (gate.cache ? gate.cache->max_age_ms : gate.max_age_ms) > 0; });
}

bool needs_sharing(const wire::ProgramStage& stage) {
  return stage.relays_sharing ||
         std::ranges::any_of(stage.gates, [](const wire::StageGate& gate) { return gate.cache && gate.cache->shared; });
}

bool needs_sharing(const wire::StartStream& stream) {
  for (const auto* parts : {&stream.parts, &stream.fallback_parts})
    for (const wire::StartStream::Part& part : *parts)
      for (const wire::ProgramStage& stage : part.program.stages)
        if (needs_sharing(stage)) return true;
  return false;
}

bool needs_result_types(const std::vector<wire::ProgramStage>& stages) {
  return std::ranges::any_of(stages, [](const wire::ProgramStage& stage) {
    return std::ranges::any_of(stage.gates, has_newer_rule, &wire::StageGate::cache);
  });
}

bool needs_result_types(const wire::StartStream& stream) {
  for (const auto* parts : {&stream.parts, &stream.fallback_parts})
    for (const wire::StartStream::Part& part : *parts)
      if (needs_result_types(part.program.stages)) return true;
  return std::ranges::any_of(stream.gates, has_newer_rule, &wire::PictureGate::cache);
}

std::vector<wire::ProgramStage> without_result_types(std::vector<wire::ProgramStage> stages, std::string_view node) {
  for (wire::ProgramStage& stage : stages)
    for (wire::StageGate& gate : stage.gates) use_first_rules(gate.cache, node);
  return stages;
}

wire::StartStream without_result_types(wire::StartStream stream, std::string_view node) {
  for (auto* parts : {&stream.parts, &stream.fallback_parts})
    for (wire::StartStream::Part& part : *parts) part.program.stages = without_result_types(std::move(part.program.stages), node);
  for (wire::PictureGate& gate : stream.gates) use_first_rules(gate.cache, node);
  return stream;
}

bool has_shared(const std::vector<GatedCache>& caches) {
  return std::ranges::any_of(caches, [](const GatedCache& cache) { return !cache.shared.empty(); });
}

std::vector<GatedCache> unshared(std::vector<GatedCache> caches) {
  for (GatedCache& cache : caches) cache.shared.clear();
  return caches;
}

std::vector<GatedCache> for_member(std::vector<GatedCache> caches, std::span<const std::uint8_t> id) {
  for (GatedCache& cache : caches)
    for (const std::uint8_t byte : id.first(sizeof(cache.member))) cache.member = cache.member << 8U | byte;
  return caches;
}

std::vector<GatedCache> exact_only(std::vector<GatedCache> caches) {
  for (GatedCache& cache : caches) cache.distance = cache.max_age_ms = 0;
  return unshared(std::move(caches));
}

std::optional<Millis> repeated_age(const std::vector<wire::CacheWord>& words) {
  for (const wire::CacheWord& word : words)
    if (word.age_ms) return Millis(*word.age_ms);
  return std::nullopt;
}

std::uint64_t geometry_among(const std::vector<TensorView>& inputs) {
  for (const TensorView& input : inputs)
    if (input.spec->dtype == DType::kUint8 && input.spec->shape.size() == 1)
      if (const std::uint64_t geometry = picture_geometry(input.bytes); geometry != 0) return geometry;
  return 0;
}

}  // namespace tideline
