// Measures the profiles that a task needs and that do not exist yet, and stores them beside the cluster file (site_profiles.h).
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "control/api/caller.h"
#include "control/api/site_profiles.h"
#include "planning/task/task_spec.h"

namespace tideline {

// For PlanInputArguments::find_profiles. Nodes that cannot be asked are left out, with a note, and set `is_incomplete`.
// With `refine`, short profiles will do. If it returns some, it sets `refine` to a function that has the nodes start the full
// measurement, for the next command to collect. That refers to the model which the finder was given.
FindProfiles profile_finder(const TaskCaller& caller, const TaskSpec& spec, std::function<void()>* refine = nullptr,
                            bool* is_incomplete = nullptr);

// Whether commands have kept profiles beside this cluster file.
bool has_kept_profiles(const std::string& cluster_file);
// NODE=FILE for every node, from the cluster file and the profiles that are kept beside it; empty unless all have one. Measures
// nothing and contacts no node.
std::vector<std::string> kept_profiles(const TaskSpec& spec, const Cluster& cluster, const LoadedModel& loaded);

// A measurement of at most this time is waited for: a short one first would gain nothing.
constexpr double kWaitedSecondsMax = 1;

// Notes where new profiles were saved, whether some are short, and their own notes.
void note_profiles(const TaskCaller& caller, const std::vector<SiteProfile>& found, const std::string& folder,
                   std::string_view model, bool may_be_short);

}  // namespace tideline
