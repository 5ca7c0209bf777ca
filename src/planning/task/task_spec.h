// TaskSpec: what a user asks of one model, whichever entry point took the request. options.h fills it from text. A value.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/error_list.h"
#include "core/endpoints/crop_rule.h"
#include "planning/choose/choose.h"
#include "planning/choose/source_node.h"
#include "planning/task/features.h"

namespace tideline {

struct TaskOption;

// Bits, so that a set of them is a number.
enum EntryPoint : std::uint16_t {
  kAtRun = 1U << 0U,  // also `local run`
  kAtServe = 1U << 1U,
  kAtDetector = 1U << 2U,
  kAtLibrary = 1U << 3U,  // C++ and Python
  kAtTiles = 1U << 4U,
  kAtPlan = 1U << 5U,
  kAtWatch = 1U << 6U,
  kAtFleet = 1U << 7U,     // a key of a task
  kAtThen = 1U << 8U,      // also a key of its `then`
  kAtResource = 1U << 9U,  // that key is allowed in a Kubernetes resource
};

// Who measures a node that has no profile.
enum class ProfileSource : std::uint8_t {
  kThisHost,     // in its place
  kNode,         // itself; the profile is kept beside the cluster file
  kNodeQuickly,  // the same, but a short profile will do for now
  kEmulation,    // this host, on which it will run
};

struct TaskSpec {
  EntryPoint entry = kAtRun;
  PlanInputArguments inputs = {};  // the model, its input, and profiles
  std::string cluster = {};        // empty: this process
  std::string source = {};         // a node of the cluster; empty: as choose_source() decides
  bool has_own_sources = false;    // the caller starts requests at several nodes
  PlanChoice choice = {};
  ProfileSource profile_source = ProfileSource::kNode;
  std::optional<EngineOptions> engine = {};  // without a cluster; nothing: the threads of `inputs.model`
  std::string device = {};                   // the same, in canonical form; empty: the CPU

  Millis timeout{30'000};
  std::uint32_t in_flight = 0;  // 0: as many as the rate needs
  bool adapts = false;          // fails over; see also replans()
  std::optional<Millis> switch_interval = {};
  std::optional<Millis> exit_deadline = {};

  // Of a camera, a recording or readings.
  std::string drop = {};  // empty: as "none", but a video file plays in real time
  std::optional<std::chrono::milliseconds> camera_timeout = {};
  std::string hwaccel = {};
  // Of a caller that submits the inputs; see DeploymentOptions.
  bool dynamic_shapes = false;
  bool is_shared = false;

  struct Second {
    std::string model = {};  // empty: none
    std::string config = {};
    CropRule crops = {};
    std::vector<std::string> cuts = {};
  } then = {};

  bool is_private = false;
  std::string server = {};
  std::string dealer = {};

  std::vector<std::string> events = {};
  std::vector<std::string> zones = {};

  std::vector<const TaskOption*> given = {};
  std::vector<std::pair<const TaskOption*, std::string>> texts = {};  // each value as it was written
  ErrorList bad_values = {};                                          // of those

  // Whether a caller submits the inputs, instead of the task reading a source.
  bool takes_requests() const { return (entry & (kAtServe | kAtDetector | kAtLibrary)) != 0; }
  bool replans() const { return adapts && !choice.is_fixed(); }
  bool keeps_blocks() const { return choice.keep_on_source.find_first_not_of('0') != std::string::npos; }
};

Features features_of(const TaskSpec& spec);
// Whether it limits latency, energy, period, upload or accuracy.
bool has_limits_to_plan(const TaskSpec& spec);
SourceQuery source_query_of(const TaskSpec& spec);

// All bad values, options that lack another one, and conflicts. `known`: what is known beside the options.
Status check_task(const TaskSpec& spec, Features known = {});

// For services: turns fail-over on, unless there is no cluster or the options rule it out.
void adapt_if_possible(TaskSpec& spec);

}  // namespace tideline
