#include "node/daemon/gates.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "models/output/floats.h"
#include "net/client/absent.h"

namespace tideline {
namespace {

// The part of its time that a request keeps for the answer of an exit, should the nodes behind it not answer.
constexpr int kTimeToAnswer = 10;

}  // namespace

Result<std::shared_ptr<StageGates>> StageGates::make(const wire::ProgramStage& program, const Load& load,
                                                     const OpenCache& open_cache, const AskedNodes::Place& place,
                                                     ComputeSlot& slot, const StageOptions& options) {
  const auto piece = [&](const std::optional<Sha256>& segment, const std::vector<std::string>& inputs,
                         const std::vector<std::string>& outputs, const Codec& codec_in,
                         const Codec& codec_out) -> Result<std::shared_ptr<Stage>> {
    wire::ProgramStage part{.id = program.id, .segment = segment, .inputs = inputs, .outputs = outputs};
    part.codec_in = codec_in;
    part.codec_out = codec_out;
    std::shared_ptr<LoadedSegment> loaded;
    if (segment) {
      TIDELINE_TRY(loaded, load(*segment));
    }
    return Stage::make(part, std::move(loaded), nullptr, slot, options);
  };
  auto made = std::make_shared<StageGates>();
  made->node_ = options.node_name;
  std::vector<std::string> there = program.inputs;
  Codec codec = program.codec_in;
  bool has_exit = false;
  for (const wire::StageGate& told : program.gates) {
    Gate gate{.is_probability = told.is_probability, .ending = told.ending};
    gate.rule = {.measure = static_cast<ExitMeasure>(told.measure), .threshold = told.threshold};
    for (const auto& one : told.classes) gate.rule.classes.push_back({one.index, one.threshold});
    if (made->answers_last()) return Error{ErrorCode::kInvalidArgument, "a stage continues after its request's final result"};
    // The head reads plain numbers.
    if (told.before || !codec.is_raw() || made->gates_.empty() || (told.ask && there != told.tensors)) {
      TIDELINE_TRY(gate.before, piece(told.before, there, told.tensors, codec, {}));
      there = told.tensors;
      codec = {};
    }
    if (told.ask) {
      TIDELINE_TRY(gate.nodes, AskedNodes::make(*told.ask, place, has_exit));
      there = gate.nodes->names();
      made->gates_.push_back(std::move(gate));
      continue;
    }
    if (told.cache) {
      TIDELINE_TRY(gate.cache, open_cache(*told.cache));
      made->gates_.push_back(std::move(gate));
      continue;
    }
    has_exit = true;
    TIDELINE_TRY(gate.head, piece(told.head, there, told.scores, {}, {}));
    if (told.finish) {
      TIDELINE_TRY(gate.finish, piece(told.finish, told.scores, told.outputs, {}, {}));
    }
    made->gates_.push_back(std::move(gate));
  }
  if (made->answers_last()) return made;
  TIDELINE_TRY(made->rest_, piece(program.segment, there, program.outputs, codec, program.codec_out));
  return made;
}

bool StageGates::answers_last() const {
  return !gates_.empty() && gates_.back().nodes != nullptr && gates_.back().nodes->is_answer();
}

bool StageGates::keeps_state() const {
  return std::any_of(gates_.begin(), gates_.end(), [](const Gate& gate) { return gate.cache || gate.nodes; });
}

const Stage& StageGates::first() const { return *gates_.front().before; }

struct StageGates::Passage {
  SteadyTime deadline;
  std::uint64_t geometry = 0;
  RunTerms terms = {};
  std::vector<FeatureCache::Visit> visits = {};
  std::vector<wire::StageTiming> timings = {};
  std::vector<wire::Absent> absent = {};
  // Of a stage that asks others: the answer of the last exit, which was not sure.
  std::optional<TensorSet> said = {};
  std::uint8_t ending = 0;
  std::size_t at = 0;  // the gate that it has come to
};

Result<StageGates::Outcome> StageGates::compute(TensorSet& inputs, std::uint64_t geometry, wire::StageTiming& timing,
                                                BufferPool& buffers, SteadyTime deadline, const CancelToken& cancel,
                                                const RunTerms& terms) const {
  Passage passage{.deadline = deadline, .geometry = geometry, .terms = terms};
  Result<Outcome> outcome = pass(passage, inputs, timing, buffers, cancel);
  if (!outcome) {
    if (!passage.said || cancel.cancelled()) return outcome;
    // The nodes that are missing have said why.
    const auto gate = static_cast<std::uint8_t>(passage.at);
    if (passage.absent.empty() || passage.absent.back().gate != gate) {
      passage.absent.push_back(absent_node(node_, outcome.error()));
      passage.absent.back().gate = gate;
    }
    outcome = Outcome{.tensors = std::move(*passage.said), .ending = passage.ending, .is_answer = true};
  }
  outcome->visits = std::move(passage.visits);
  outcome->timings = std::move(passage.timings);
  outcome->absent = std::move(passage.absent);
  return outcome;
}

Result<StageGates::Outcome> StageGates::pass(Passage& passage, TensorSet& inputs, wire::StageTiming& timing, BufferPool& buffers,
                                             const CancelToken& cancel) const {
  const auto run = [&](Stage& piece, TensorSet& read) {
    wire::StageTiming part;
    auto made = piece.compute(read, part, buffers, passage.deadline, cancel, passage.terms);
    timing.queue_ns += part.queue_ns;
    timing.compute_ns += part.compute_ns;
    timing.decode_ns += part.decode_ns;
    timing.encode_ns += part.encode_ns;
    return made;
  };
  const bool asks = std::any_of(gates_.begin(), gates_.end(), [](const Gate& gate) { return gate.nodes != nullptr; });
  TensorSet here;
  TensorSet* there = &inputs;
  for (passage.at = 0; passage.at < gates_.size(); ++passage.at) {
    const Gate& gate = gates_[passage.at];
    if (gate.before) {
      TIDELINE_TRY(here, run(*gate.before, *there));
      there = &here;
    }
    if (gate.nodes) {
      std::vector<wire::Absent> absent;
      const SteadyTime began = std::chrono::steady_clock::now();
      auto asked = gate.nodes->ask(*there, buffers, passage.deadline, cancel, absent);
      timing.wait_ns += nanoseconds(std::chrono::steady_clock::now() - began);
      for (wire::Absent& one : absent) {
        one.gate = static_cast<std::uint8_t>(passage.at);
        passage.absent.push_back(std::move(one));
      }
      TIDELINE_CHECK_OK(asked);
      std::move(asked->timings.begin(), asked->timings.end(), std::back_inserter(passage.timings));
      if (gate.nodes->is_answer())
        return Outcome{.tensors = std::move(asked->tensors), .ending = asked->ending, .is_answer = true};
      here = std::move(asked->tensors);
      there = &here;
      continue;
    }
    if (gate.cache) {
      FeatureCache::Visit visit = FeatureCache::find(gate.cache, *there, passage.geometry, std::chrono::steady_clock::now());
      if (visit.known && !visit.is_checked)
        return Outcome{.tensors = FeatureCache::Known::tensors(visit.known),
                       .ending = visit.known->ending,
                       .is_answer = true,
                       .cache = gate.cache->hit_word(visit)};
      passage.visits.push_back(std::move(visit));
      continue;
    }
    TIDELINE_TRY(TensorSet scores, run(*gate.head, *there));
    TIDELINE_TRY(const bool leaves, may_leave(gate.rule, gate.is_probability, {&scores.about[0].spec, scores.bytes[0]}));
    if (!leaves && !asks) continue;
    if (gate.finish) {
      TIDELINE_TRY(scores, run(*gate.finish, scores));
    }
    if (leaves) return Outcome{.tensors = std::move(scores), .ending = gate.ending, .is_answer = true};
    passage.said = std::move(scores);
    passage.ending = gate.ending;
    // The gates behind must leave it time to answer.
    const SteadyTime now = std::chrono::steady_clock::now();
    passage.deadline = std::max(now, passage.deadline - (passage.deadline - now) / kTimeToAnswer);
  }
  TIDELINE_TRY(TensorSet outputs, run(*rest_, *there));
  return Outcome{.tensors = std::move(outputs)};
}

Result<bool> may_leave(const ExitRule& rule, bool is_probability, const TensorView& scores) {
  TIDELINE_TRY(const Floats floats, Floats::of(scores));
  const std::span<const float> values = floats.values();
  const std::vector<std::int64_t>& shape = scores.spec->shape;
  const std::size_t rows = shape.size() < 2 ? 1 : static_cast<std::size_t>(shape[0]);
  if (rows == 0 || values.empty()) return false;
  const std::size_t classes = values.size() / rows;
  for (std::size_t row = 0; row < rows; ++row) {
    const std::span<const float> one = values.subspan(row * classes, classes);
    if (!may_leave(rule, is_probability ? std::vector<double>(one.begin(), one.end()) : probabilities_of(one))) return false;
  }
  return true;
}

}  // namespace tideline
