// tideline fleet invite: admits another machine to a site, or to the account's own authority.
#pragma once

#include "command.h"

namespace tideline::app {

void add_fleet_invite_command(CLI::App& fleet, Context& context);

}  // namespace tideline::app
