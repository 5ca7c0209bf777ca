// Changes of the default sinks in a site's fleet file. With `tasks`, nothing changes for any other task. Stateless.
#pragma once

#include <string>
#include <vector>

#include "control/watch/fleet_text.h"
#include "control/watch/sink_tasks.h"
#include "control/watch/site.h"

namespace tideline::watch {

// Adds the site's sinks, whose paths are relative to `folder`. One with the destination, classes, zones and `visits` of an entry
// sets its keys in that entry instead. The broker of Home Assistant replaces the previous one.
Status put_sinks(FleetText& text, const std::string& folder, const Site& site, const TaskNames& tasks,
                 std::vector<std::string>& notes);
// Removes the entries with the destination of `word`, which is written as for --events or as `fleet status` shows it; all if it
// is empty. Returns whether there was one.
Result<bool> remove_sinks(FleetText& text, const std::string& folder, const std::string& word, const TaskNames& tasks,
                          std::vector<std::string>& notes);
// `has_changes`: with the entries that --changes has added for it.
Result<bool> remove_home_assistant(FleetText& text, bool has_changes, const TaskNames& tasks);

// What an entry with `home_assistant` publishes beside the states. Without any of it, that is every result.
struct HomeAssistantEvents {
  bool changes = false;
  bool visits = false;  // only with `changes`, which then need an entry of their own
  bool picture = false;
  bool operator==(const HomeAssistantEvents&) const = default;
};
// Changes only what differs between the two, so the user's other settings stay.
Status set_home_assistant_events(FleetText& text, const HomeAssistantEvents& before, const HomeAssistantEvents& after);
// For --changes: gives `changes: true` to the brokers and webhooks that would get every result, unless they say `changes: false`.
Status send_only_changes(FleetText& text, std::vector<std::string>& notes);
// Whether a broker or webhook has `changes: true`.
bool has_remote_changes(const FleetText& text);
// Whether the command line gives that sink `changes: false`, which its entry must then keep.
bool asks_for_every_result(const Site& site, std::size_t sink);
bool has_home_assistant(const FleetText& text);

}  // namespace tideline::watch
