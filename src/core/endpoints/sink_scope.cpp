#include "core/endpoints/sink_scope.h"

#include <utility>

namespace tideline::answers {

void SinkScope::set_covered(const std::string& task, bool is_covered) {
  if (is_covered == is_only)
    names.insert(task);
  else
    names.erase(task);
}

Result<SinkScope> read_sink_scope(YamlMap& map) {
  const YamlNode only = map.optional(kOnlyTasksKey), except = map.optional(kExceptTasksKey);
  if (only.present() && except.present()) return except.error("give either `tasks` or `except_tasks`");
  SinkScope scope{.is_only = only.present()};
  const YamlNode& given = scope.is_only ? only : except;
  if (!given.present()) return scope;
  const auto list = given.list();
  if (!list || list->empty()) return given.error("expected a list of tasks such as [door, yard]");
  for (const YamlNode& entry : *list) {
    TIDELINE_TRY(std::string name, entry.text());
    scope.names.insert(std::move(name));
  }
  return scope;
}

}  // namespace tideline::answers
