// Changes of the tasks in a site's fleet file. `task` is a position in its list. Stateless.
#pragma once

#include <string>

#include "control/watch/fleet_text.h"
#include "control/watch/site.h"

namespace tideline::watch {

// Other keys of its `frames` stay, unless they belong to readings from elsewhere. `is_same_place`: it reads this source already.
Status set_source(FleetText& text, std::size_t task, const Source& source, bool is_same_place);
// The site's options of tasks, other than rate and deadline. Zones with other names stay.
Status set_options(FleetText& text, std::size_t task, const Site& site);
// The rate of its second model follows.
Status set_rate(FleetText& text, std::size_t task, double rate_hz);
Status set_deadline(FleetText& text, std::size_t task, Millis deadline);

// Whether unset_option() takes the flag, which is without its dashes.
bool can_unset(const std::string& flag);
// Removes the option, and those that need it. `value`: of "zone" its name, or empty for all.
Status unset_option(FleetText& text, std::size_t task, const std::string& flag, const std::string& value);

// Forced tiles reserve the node at which all sources enter, so several tasks fit there only if they all steal work.
Status share_source_node(FleetText& text, const std::string& node);

}  // namespace tideline::watch
