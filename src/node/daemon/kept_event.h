// An answer that a node keeps, as an event (docs/formats/event.schema.json): what the node knows of it. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <string>

#include "node/daemon/stage.h"

namespace tideline {

// `taken_ms`: when the answer was there, since 1970. Boxes are in the pixels of the model's input, and classes have their
// numbers: the picture and the labels are the caller's.
std::string kept_event_json(const std::string& id, const std::string& node, std::uint64_t number, std::int64_t taken_ms,
                            const TensorSet& answer);

}  // namespace tideline
