// The gates at a source, made of a model's configuration or of the request for a stream on a node; and how a node reports what
// they did.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <vector>

#include "models/gates/filter_rule.h"
#include "models/load/input_template.h"
#include "models/load/load.h"
#include "net/wire/stream_messages.h"
#include "runtime/gating/source_gates.h"

namespace tideline {

// The positions in loaded.gates of those that stand at the source.
std::vector<std::size_t> source_gate_positions(const LoadedModel& loaded);

// Of the gates at these positions; null if there are none. `loaded` must outlive the result. kInvalidArgument when the model
// reads no single image, or a cache does not fit into the memory.
Result<std::shared_ptr<SourceGates>> make_source_gates(const LoadedModel& loaded, const std::vector<std::size_t>& positions);
// The same on a node, which has no model. `scorers`: for each filter, what computes its scores.
Result<std::shared_ptr<SourceGates>> make_source_gates(const wire::StartStream& request,
                                                       const std::vector<HostedFilter>& filters = {},
                                                       const std::vector<std::shared_ptr<Executor>>& scorers = {});
// REQUIRES: the model takes sound.
std::shared_ptr<SourceGates> make_silence_gate(const InputTemplate& model, const SilenceGate& gate);

// StreamAnswer::gates of a response, and back. In the words and in gate_outcome(), filters count from HostedFilter::kFirstNumber.
std::vector<wire::CacheWord> gate_words(const std::vector<wire::PictureGate>& gates, const InferResponse& response,
                                        const std::vector<HostedFilter>& filters = {});
std::optional<SourceGateOutcome> gate_outcome(const std::vector<wire::CacheWord>& words);

}  // namespace tideline
