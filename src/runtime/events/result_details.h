// What the event of a stored result needs beside the model's outputs: the sensor, the place in a recording, and the results of a
// second model. Pure functions.
#pragma once

#include <cstddef>
#include <span>
#include <string>

#include "core/base/result.h"
#include "runtime/executors/executor.h"

namespace tideline {

// Empty if there are none.
std::string write_result_details(const FrameInfo& frame, const InferResponse& response);
// Safe for untrusted bytes; kCorrupt for damaged ones.
Status read_result_details(std::span<const std::byte> bytes, FrameInfo& frame, InferResponse& response);

}  // namespace tideline
