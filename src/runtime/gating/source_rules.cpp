#include "runtime/gating/source_rules.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "core/platform/host.h"
#include "core/tensor/lists.h"
#include "models/gates/result_age.h"
#include "models/output/agreement.h"
#include "models/output/floats.h"
#include "models/signal/wav.h"
#include "runtime/gating/filter_model.h"
#include "runtime/gating/gated_reference.h"
#include "runtime/gating/silence_filter.h"

namespace tideline {
namespace {

Status check_cache_fits(std::uint64_t size, Bytes result_bytes) {
  const Bytes entry = result_bytes + PictureGates::kEntryBytes;
  const Bytes available = memory_share_bytes();
  if (size <= available / entry) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("a cache of {} results takes {}, and this process has {}: make its `size` at most {}", size,
                           format_bytes(entry * size), format_bytes(available), available / entry)};
}

Result<PictureGates::Cache> picture_cache_rule(const LoadedModel& loaded, const CacheGate& cache) {
  const std::vector<TensorSpec>& outputs = loaded.chain.cuts.back().tensors;
  Bytes result_bytes = 0;
  for (const TensorSpec& tensor : outputs)
    if (const auto bytes = byte_size(tensor.dtype, tensor.shape)) result_bytes += *bytes;
  TIDELINE_CHECK_OK(check_cache_fits(cache.size, result_bytes));
  return PictureGates::Cache{.size = cache.size,
                             .distance = cache.distance,
                             .eviction = cache.eviction,
                             .check = cache.check,
                             .max_age = std::chrono::milliseconds(cache.max_age_ms),
                             .is_classification = is_classification(same_rule(loaded.result_parts).by)};
}

// Puts the filter among the rules, in front of the handlers of the others. REQUIRES: its position is at most their number.
void add_filter(const HostedFilter& filter, const std::shared_ptr<Executor>& scorer, Nanos timeout, SourceGates::Rules& made) {
  made.rules.insert(made.rules.begin() + filter.position, PictureGates::External{filter.rule.check});
  made.filter = [filter, scorer, timeout, others = made.filter](std::size_t rule, std::span<const std::byte> image,
                                                                const CancelToken& cancel) -> std::optional<std::vector<Tensor>> {
    if (rule != filter.position) return others(rule, image, cancel);
    std::vector<Tensor> inputs(1);
    inputs[0].spec = {"picture", DType::kUint8, {std::ssize(image)}};
    inputs[0].data = Buffer::copy_of(image);
    // After any failure, the main model gets the image.
    const auto response = scorer->run({.inputs = share_inputs(std::move(inputs)), .timeout = timeout, .cancel = cancel});
    if (!response || response->outputs.empty()) return std::nullopt;
    const auto scores = Floats::of(view(response->outputs.front()));
    if (!scores) return std::nullopt;
    auto result = filter_result(filter.rule, scores->values());
    return result ? std::move(*result) : std::nullopt;
  };
  made.judge = [filter, others = made.judge](const std::vector<Tensor>& known, const std::vector<Tensor>& computed,
                                             SourceGateOutcome& outcome) {
    if (outcome.rule != filter.position) return others(known, computed, outcome);
    const bool is_found = finds(filter.rule, computed);
    outcome.is_wrong = is_found != finds(filter.rule, known);
    outcome.is_missed = is_found && outcome.is_wrong;
  };
}

}  // namespace

// model.yaml allows it only for sound, and then no other gate at the source.
std::shared_ptr<SourceGates> make_silence_gate(const InputTemplate& model, const SilenceGate& gate) {
  const auto filter = std::make_shared<SilenceFilter>(gate, Millis(1e3 * model.signal->hop / model.signal->rate));
  SourceGates::Rules made;
  made.decide = [filter, input = model.position, channel = model.signal->channel](const InferRequest& request, SteadyTime now) {
    if (input >= request.inputs->size()) return PictureGates::Decision();
    // Sound that cannot be decoded is sent, and the node refuses it.
    const auto clip = decode_wav((*request.inputs)[input].data.span(), channel);
    return filter->decide(clip ? std::span<const float>(clip->samples) : std::span<const float>(), request.frame, now);
  };
  return std::make_shared<SourceGates>(std::move(made));
}

std::vector<std::size_t> source_gate_positions(const LoadedModel& loaded) {
  std::vector<std::size_t> positions;
  for (std::size_t i = 0; i < loaded.gates.size(); ++i)
    if (stands_at_source(loaded.gates[i])) positions.push_back(i);
  return positions;
}

Result<std::shared_ptr<SourceGates>> make_source_gates(const LoadedModel& loaded, const std::vector<std::size_t>& positions) {
  if (positions.empty()) return std::shared_ptr<SourceGates>();
  if (const auto* silence = std::get_if<SilenceGate>(&loaded.gates[positions.front()]))
    return make_silence_gate(input_template(loaded), *silence);
  const std::optional<std::size_t> picture = picture_tensor(loaded.chain);
  if (!picture || !loaded.chain.input || loaded.chain.input->batch != 1)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the gate `{}` looks at one image at a time: model.yaml needs an input section without a batch",
                             name_of(loaded.gates[positions.front()]))};
  SourceGates::Rules made{.rules = {}, .picture = *picture};
  const auto models = std::make_shared<std::map<std::size_t, FilterModel>>();  // by position among the rules
  for (const std::size_t position : positions) {
    const GateSection& gate = loaded.gates[position];
    if (const auto* model = std::get_if<ModelGate>(&gate)) {
      TIDELINE_TRY(FilterModel filter, FilterModel::load(loaded, *model));
      models->emplace(made.rules.size(), std::move(filter));
      made.rules.emplace_back(PictureGates::External{model->check});
    } else if (const auto* motion = std::get_if<MotionGate>(&gate)) {
      made.rules.emplace_back(
          PictureGates::Motion{motion->least, motion->cells, motion->threshold, std::chrono::milliseconds(motion->max_age_ms)});
    } else {
      TIDELINE_TRY(const PictureGates::Cache cache, picture_cache_rule(loaded, std::get<CacheGate>(gate)));
      made.rules.emplace_back(cache);
    }
  }
  made.filter = [models](std::size_t rule, std::span<const std::byte> image, const CancelToken& cancel) {
    // An image that the filter model cannot read is left to the main model.
    auto outputs = models->at(rule).answer(image, cancel);
    return outputs ? std::move(*outputs) : std::nullopt;
  };
  made.judge = [&loaded, positions](const std::vector<Tensor>& known, const std::vector<Tensor>& computed,
                                    SourceGateOutcome& outcome) {
    const EarlyVerdict verdict = judge_early(loaded, loaded.gates[positions[outcome.rule]], known, computed);
    outcome.is_wrong = verdict.is_wrong;
    outcome.is_missed = verdict.is_missed;
  };
  return std::make_shared<SourceGates>(std::move(made));
}

Result<std::shared_ptr<SourceGates>> make_source_gates(const wire::StartStream& request, const std::vector<HostedFilter>& filters,
                                                       const std::vector<std::shared_ptr<Executor>>& scorers) {
  if (request.gates.empty() && filters.empty()) return std::shared_ptr<SourceGates>();
  SourceGates::Rules made{.rules = {}, .picture = std::min<std::size_t>(request.picture, request.tensors.size())};
  for (const wire::PictureGate& gate : request.gates) {
    if (!gate.cache) {
      made.rules.emplace_back(PictureGates::Motion{gate.least, gate.cells, gate.threshold, max_age_or_default(gate.max_age_ms)});
      continue;
    }
    const wire::StageCache& cache = *gate.cache;
    TIDELINE_CHECK_OK(check_cache_fits(cache.size, cache.answer_bytes));
    const SameRule same{static_cast<SameBy>(cache.same_by), cache.classes};
    made.rules.emplace_back(PictureGates::Cache{.size = cache.size,
                                                .distance = cache.distance,
                                                .eviction = static_cast<Eviction>(cache.eviction),
                                                .check = cache.check,
                                                .max_age = max_age_or_default(cache.max_age_ms),
                                                .is_classification = is_classification(same.by)});
    made.judge = [same](const std::vector<Tensor>& known, const std::vector<Tensor>& computed, SourceGateOutcome& outcome) {
      outcome.is_wrong = !says_the_same(parts_of(same, known.size()), views_of(known), views_of(computed));
    };
    // The memory was checked for results of the size that the request states.
    made.may_keep = [bytes_max = cache.answer_bytes](const std::vector<Tensor>& outputs) {
      Bytes bytes = outputs.size() * wire::StageCache::kTensorBytes;
      for (const Tensor& tensor : outputs) bytes += tensor.data.size();
      return bytes <= bytes_max;
    };
  }
  for (std::size_t i = 0; i < filters.size(); ++i) {
    if (filters[i].position > made.rules.size())
      return Error{ErrorCode::kInvalidArgument, "a filter model has an invalid position"};
    add_filter(filters[i], scorers[i], std::chrono::microseconds(request.patience_us), made);
  }
  return std::make_shared<SourceGates>(std::move(made));
}

std::vector<wire::CacheWord> gate_words(const std::vector<wire::PictureGate>& gates, const InferResponse& response,
                                        const std::vector<HostedFilter>& filters) {
  using What = wire::CacheWord::What;
  if (!response.at_source) return {};
  SourceGateOutcome outcome = *response.at_source;
  std::size_t before = 0;  // filters in front of the gate
  while (before < filters.size() && filters[before].position < outcome.rule) ++before;
  const bool is_filter = before < filters.size() && filters[before].position == outcome.rule;
  outcome.rule = is_filter ? HostedFilter::kFirstNumber + before : outcome.rule - before;
  wire::CacheWord word{static_cast<std::uint8_t>(outcome.rule), What::kAnswered};
  if (outcome.is_checked) word.what = outcome.is_wrong ? What::kWrong : What::kRight;
  // A caller that states no maximum age is of a release that reads no ages.
  const auto has_age = [](const wire::PictureGate& gate) { return (gate.cache ? gate.cache->max_age_ms : gate.max_age_ms) > 0; };
  if (!outcome.is_checked && response.origin.age && (outcome.rule >= gates.size() || has_age(gates[outcome.rule])))
    word.age_ms = whole_ms(std::chrono::duration_cast<Nanos>(*response.origin.age));
  word.is_shared = word.age_ms && response.origin.is_shared;
  // The released words have no status for a miss, so it is reported as wrong twice.
  return std::vector(outcome.is_missed ? 2U : 1U, word);
}

std::optional<SourceGateOutcome> gate_outcome(const std::vector<wire::CacheWord>& words) {
  if (words.empty()) return std::nullopt;
  return SourceGateOutcome{.rule = words.back().cache,
                           .is_checked = words.back().what != wire::CacheWord::What::kAnswered,
                           .is_wrong = words.back().what == wire::CacheWord::What::kWrong,
                           .is_missed = words.size() > 1};
}

}  // namespace tideline
