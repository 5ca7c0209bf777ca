// SinkScope: the tasks that one of a fleet's own sinks serves (docs/formats/events.md#sinks-of-some-tasks). A value.
#pragma once

#include <set>
#include <string>

#include "core/base/result.h"
#include "core/base/yaml.h"

namespace tideline::answers {

inline constexpr const char *kOnlyTasksKey = "tasks", *kExceptTasksKey = "except_tasks";

struct SinkScope {
  bool is_only = false;  // it serves only `names`; otherwise all others, also later ones
  std::set<std::string> names = {};

  bool covers(const std::string& task) const { return names.contains(task) == is_only; }
  void set_covered(const std::string& task, bool is_covered);
  bool operator==(const SinkScope&) const = default;
};

// Reads the two keys of a sink's entry.
Result<SinkScope> read_sink_scope(YamlMap& map);

}  // namespace tideline::answers
