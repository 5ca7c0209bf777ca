// A result as a node stores it (wire::StreamAnswer), read back for its event. Nodes and coordinators both use these, so their
// events of one result are equal. Pure functions.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "net/wire/stream_messages.h"
#include "runtime/events/model_signature.h"
#include "runtime/executors/executor.h"

namespace tideline {

// `payload`: of this result, whose frame follows its tensors. `has_run_steps`: false where the output steps are still to be
// applied. kCorrupt when it does not fit the signature. REQUIRES: answer.failed == 0.
Result<RunAnswer> read_stored_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                     const ModelSignature& signature, bool has_run_steps);
// What events need of its request: the frame's number and time, and the frame or its header.
InferRequest request_of_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload);
// The event's id, which is the same each time that the result is read.
std::string event_id_of(std::uint64_t run, const wire::StreamAnswer& answer);

}  // namespace tideline
