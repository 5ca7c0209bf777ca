// Counts of lost results that a full disk did not let into the store at shutdown. Each is the name of an empty file beside the
// store, "STORE.lost-STREAM-TOTAL", which needs no free block. Stateless; failures are ignored, since the loss is logged too.
#pragma once

#include <cstdint>
#include <string>

#include "core/base/hash.h"

namespace tideline::streams {

// The stream's total of lost results by its mark; 0 if it has none.
std::uint64_t read_loss_mark(const std::string& store, const Sha256& stream);
// Replaces the stream's mark; 0 removes it.
void write_loss_mark(const std::string& store, const Sha256& stream, std::uint64_t total);

}  // namespace tideline::streams
