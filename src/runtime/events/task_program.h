// TaskProgram: what a node needs beyond START_STREAM's plans to host a whole task. It names no source, file or command.
// A value; the functions are pure, and the readers are safe for untrusted bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/endpoints/crop_rule.h"
#include "models/gates/filter_rule.h"
#include "models/model/gate_section.h"
#include "models/signal/signal_section.h"
#include "runtime/events/hosted_budget.h"
#include "runtime/events/hosted_dispatch.h"
#include "runtime/events/model_signature.h"
#include "runtime/executors/hosted_private.h"
#include "runtime/executors/hosted_tiles.h"
#include "runtime/pipeline/frame_feed.h"

namespace tideline {

// In needs(), and in the refusal of a node that cannot run it.
inline constexpr std::string_view kFilterFeature = "filter model";

struct TaskProgram {
  std::optional<SignalSection> signal = {};  // none: it takes images
  std::string drop = "none";                 // of windows that wait
  std::vector<std::uint32_t> state = {};     // positions among the inputs
  std::optional<SilenceGate> silence = {};
  // Of a task with a second model, and of its second task. The key joins their streams.
  std::string crops_key = {};
  ModelSignature signature = {};
  // Of the first of the two.
  std::optional<CropRule> then = {};
  Millis then_deadline{0};
  bool takes_pixels = false;  // of the second: crops cross no link, so they need no compression
  std::string fleet = {};     // tells tasks of the same name apart, so that only a task's next stream takes over its source
  std::vector<HostedFilter> filters = {};  // by rising position
  std::optional<HostedTiles> tiles = {};
  std::optional<HostedPrivate> two_party = {};
  std::optional<HostedDispatch> dispatch = {};
  std::optional<HostedBudget> budget = {};  // only with `dispatch`, which names the options of the plans

  bool takes_crops() const { return !crops_key.empty() && !then; }
  // What a node must support, for messages too. Empty: every node that reads cameras runs the task.
  std::vector<std::string> needs() const;
  bool operator==(const TaskProgram&) const = default;
};

// Empty for a program that needs nothing and has no `dispatch`.
std::string write_task_program(const TaskProgram& program);
// kUnsupported names a feature of a later release; kInvalidArgument for anything else.
Result<TaskProgram> parse_task_program(std::string_view bytes);

// The counts of a node's source that STREAM_NEWS has no fields for. Damaged bytes change nothing.
std::vector<std::byte> write_source_counts(const FrameCounts& counts);
void read_source_counts(std::span<const std::byte> bytes, FrameCounts& counts);

}  // namespace tideline
