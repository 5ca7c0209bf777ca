// The table of features that do not combine, for all entry points. docs/reference/feature-support.md is generated from it.
//
// A task is checked whenever more of it is known: its options, then its model, then each route. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "planning/task/features.h"

namespace tideline {

enum class OnConflict : std::uint8_t {
  kUsage,        // two options that exclude each other: a command line is refused while it is parsed
  kInvalid,      // ErrorCode::kInvalidArgument
  kUnsupported,  // ErrorCode::kUnsupported
  kGateOff,      // the same, but an unattended task switches the subject off, with a note
};

struct TaskRule {
  Feature subject = Feature::kNone;
  std::vector<Feature> excludes;  // any of them
  OnConflict effect = OnConflict::kInvalid;
  std::string_view reason;
  Feature only_in = Feature::kNone;
  Feature unless = Feature::kNone;
};
std::span<const TaskRule> task_rules();

struct Conflict {
  const TaskRule* rule = nullptr;
  Feature other = Feature::kNone;
  // "--tiles cannot be used with --codec: tiles are sent uncompressed".
  Error error() const;
};
// In the order of the table.
std::vector<Conflict> conflicts_of(Features features);

// All conflicts in one error. Gates are left to the host, which knows the route and may switch them off.
Status check_features(Features features);

}  // namespace tideline
