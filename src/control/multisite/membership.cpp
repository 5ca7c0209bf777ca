#include "control/multisite/membership.h"

#include "control/multisite/messages_json.h"
#include "control/site/folder.h"

namespace tideline::multisite {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(TaskService, runs, requests, missed, guaranteed_mhz)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Service, tasks, is_alone)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(HeldVersion, id, name, file, config, sent_config)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Membership, uplink, order, phase, note, entry, current, previous, before)

Result<Membership> read_membership(const std::string& folder) {
  return site::read_record<Membership>(site::path_in(folder, kMembershipFile));
}

std::string membership_text(const Membership& membership) { return site::stored_record(membership); }

}  // namespace tideline::multisite
