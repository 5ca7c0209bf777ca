// A result as a node stores it (wire::StreamAnswer), read back for its event. Nodes and coordinators both use these, so their
// events of one result are equal. Pure functions.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "net/wire/stream_messages.h"
#include "runtime/events/model_signature.h"
#include "runtime/events/result_details.h"
#include "runtime/executors/executor.h"

namespace tideline {

// The index of a last tensor that holds a result's details (result_details.h), and is no output.
inline constexpr std::uint16_t kDetailsTensor = 0xffff;

struct StoredResult {
  InferRequest request;  // without inputs
  InferResponse response;
  SampledFrame sampled = {};
};

// `payload`: of this result, whose frame follows its tensors. kCorrupt when it does not fit the signature.
// REQUIRES: answer.failed == 0.
Result<StoredResult> read_stored_outputs(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                         const ModelSignature& signature);
// The same with a group's output steps applied, and its missing devices named.
Result<StoredResult> read_event_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                       const ModelSignature& signature);
// Only its latency and stages, which is all that the result of a crop has.
RunAnswer stored_times(const wire::StreamAnswer& answer);
// The event's id, which is the same each time that the result is read.
std::string event_id_of(std::uint64_t run, const wire::StreamAnswer& answer);

}  // namespace tideline
