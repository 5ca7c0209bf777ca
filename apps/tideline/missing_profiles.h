// Measures the profiles that a command needs and that do not exist yet: on the nodes, or on this machine if the nodes run here.
// Stores them beside the cluster file (control/api/site_profiles.h) and reports progress.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "command.h"
#include "control/api/site_profiles.h"
#include "planning/choose/plan_inputs.h"

namespace tideline::app {

// For PlanInputArguments::find_profiles; `context` must outlive it. Nodes that cannot be asked are left out, with a note.
FindProfiles profiles_of_nodes(const Context& context, const std::string& cluster_file);
FindProfiles profiles_of_this_machine(const Context& context, const std::string& cluster_file);
// Like profiles_of_nodes(), but short profiles will do. If it returns some, it sets `refine` to a function that has the nodes
// start the full measurement, for the next command to collect. That refers to the model which the finder was given.
FindProfiles short_profiles_of_nodes(const Context& context, const std::string& cluster_file, std::function<void()>& refine);

// A measurement of at most this time is waited for: a short one first would gain nothing.
constexpr double kWaitedSecondsMax = 1;

// Prints where new profiles were saved, whether some are short, and their own notes.
void note_profiles(const Context& context, const std::vector<SiteProfile>& found, const std::string& folder,
                   std::string_view model, bool may_be_short);

}  // namespace tideline::app
