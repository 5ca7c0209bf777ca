// Which tasks the default sinks of a site's fleet file serve, and changes of that. Stateless.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "control/watch/fleet_text.h"
#include "core/endpoints/sink_scope.h"
#include "planning/fleet/fleet.h"

namespace tideline::watch {

// Empty: the whole site.
using TaskNames = std::vector<std::string>;

answers::SinkScope scope_of(const Keys& entry);
Keys without_scope(Keys entry);
// Such as "only door, yard", or "all tasks (door, well)".
std::string scope_words(const FleetText& text, const answers::SinkScope& scope);
// Notes on sinks that can get nothing from a task that they name, or from any task. Those that held `before` are left out.
std::vector<std::string> idle_sink_notes(const fleet::Fleet& before, const fleet::Fleet& after);

// An entry that then serves no task is removed.
Status set_scope(FleetText& text, std::size_t entry, const answers::SinkScope& scope);
Status append_sink(FleetText& text, const std::string& yaml, const answers::SinkScope& scope);
Status set_covered(FleetText& text, std::size_t entry, const TaskNames& tasks, bool is_covered);
// Takes these entries from the tasks, or removes them. Returns whether that has changed anything.
Result<bool> withdraw_sinks(FleetText& text, const std::set<std::size_t>& entries, const TaskNames& tasks);
// For a task that leaves the file.
Status remove_from_scopes(FleetText& text, const std::string& task);

}  // namespace tideline::watch
