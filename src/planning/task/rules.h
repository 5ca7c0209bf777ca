// The table of features that do not combine, for all entry points. docs/reference/commands.md is generated from it.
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

// Why entry points lack options. The first row that fits counts, and a test allows no gap.
struct AbsentOptions {
  std::vector<std::string_view> flags;  // also those that need the feature of one of these
  unsigned where = 0;                   // EntryPoint bits
  std::string_view reason;
};
std::span<const AbsentOptions> absent_options();
// `name`: a flag or a key. Empty if the entry point has the option, or none has.
std::string_view why_absent(std::string_view name, unsigned entry);

struct Conflict {
  const TaskRule* rule = nullptr;
  Feature other = Feature::kNone;
  // "--tiles cannot be used with --cuts: that asks for another plan".
  Error error() const;
};
// In the order of the table.
std::vector<Conflict> conflicts_of(Features features);

// All conflicts in one error. Gates are left to the host, which knows the route and may switch them off.
Status check_features(Features features);

}  // namespace tideline
