// The rules that all engines share: checks of options and inputs, repeated outputs, and the errors of a stopped run.
// Pure; thread-safe.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "models/engine/engine.h"
#include "models/engine/watchdog.h"

namespace tideline {

// kInvalidArgument for impossible numbers of threads.
Status check_engine_options(const EngineOptions& options);

// kCancelled or kDeadlineExceeded. `doing`: "loading", "running".
Error stopped_error(Watchdog::Reason reason, std::string_view doing);
// That error if the token is cancelled or the deadline has passed.
Status check_not_stopped(const std::optional<SteadyTime>& deadline, const CancelToken* cancel, std::string_view doing);

// kInvalidArgument unless type, shape and size are as declared.
Status check_run_input(const TensorSpec& declared, const TensorView& input);
// kInvalidArgument unless the counts, types, shapes and sizes are those that `session` declares.
Status check_run_inputs(const Session& session, std::span<const TensorView> inputs, std::span<const RunOutput> outputs);

// The output has bytes of its own then: in the buffer that was given for it, or in new memory.
void copy_to(RunOutput& output, std::span<const std::byte> bytes);

// Where an output comes from. Engines compute each name once, and answer an output that is an input with the caller's own memory
// or not at all, so such outputs are copied.
struct OutputSource {
  enum class From { kMade, kInput, kEarlierOutput };
  From from = From::kMade;
  std::size_t index = 0;  // among what the engine makes, the inputs, or the outputs
};
std::vector<OutputSource> output_sources(std::span<const TensorSpec> inputs, std::span<const TensorSpec> outputs);
// Sets the shape and bytes of `output`. REQUIRES: source.from != kMade; the earlier outputs are filled.
void copy_repeated(const OutputSource& source, std::span<const TensorView> inputs, std::span<const RunOutput> outputs,
                   RunOutput& output);

}  // namespace tideline
