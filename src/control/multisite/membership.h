// Membership: what a site has taken from its server. It changes in one FolderEdit with the fleet file, so the two agree after any
// crash. It is a stored format. A value.
#pragma once

#include <string>

#include "control/multisite/trial.h"

namespace tideline::multisite {

inline constexpr const char* kMembershipFile = "trust/uplink/membership.json";

// A model as the fleet file names it.
struct HeldVersion {
  std::string id = {};  // as in Order; empty: the site's own model
  std::string name = {};
  std::string file = {};
  std::string config = {};
  std::string sent_config = {};  // the text without the site's overrides
  bool operator==(const HeldVersion&) const = default;
};

struct Membership {
  Uplink uplink = {};  // as the cluster file has got it
  Order order = {};    // the last one that it has acted on
  Phase phase = Phase::kDone;
  std::string note = {};
  std::string entry = {};  // under `models`
  HeldVersion current = {};
  HeldVersion previous = {};
  Service before = {};  // of a trial: under `previous`
  bool operator==(const Membership&) const = default;
};

Result<Membership> read_membership(const std::string& folder);
std::string membership_text(const Membership& membership);

}  // namespace tideline::multisite
