// What a stored result holds beside the model's outputs: the sensor, the place in a recording, the results of a second model, and
// what an accuracy budget adds. Pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "core/base/result.h"
#include "runtime/executors/executor.h"

namespace tideline {

// A frame for a fit, which travels with its result.
struct SampledFrame {
  std::uint64_t sample = 0;  // CheckOrders::sample; 0: there is no frame
  std::string file = {};
};

// Empty if there are none.
std::string write_result_details(const FrameInfo& frame, const InferResponse& response, const SampledFrame& sampled = {});
// Safe for untrusted bytes; kCorrupt for damaged ones.
Result<SampledFrame> read_result_details(std::span<const std::byte> bytes, FrameInfo& frame, InferResponse& response);

}  // namespace tideline
