// Roster: the sites that a server has invited, and where its node listens for them. It is a stored format, which commands write
// and the running server follows. Stateless.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "control/site/invitations.h"

namespace tideline::site {

inline constexpr const char* kRosterFile = "sites/roster.json";
inline constexpr std::int64_t kReportPeriodMsMin = 1000, kReportPeriodMsMax = 60'000;

struct SiteTerms {
  Bytes monthly_bytes = 0;  // the budget of its uplink; 0: none
  std::int64_t period_ms = kReportPeriodMsMax;
  bool operator==(const SiteTerms&) const = default;
};

struct Roster {
  std::string listen = {};  // HOST:PORT of the node; empty: this site is no server
  std::string host = {};    // by which sites reach it; empty: the one that each has joined at
  std::map<std::string, SiteTerms> sites = {};
  bool operator==(const Roster&) const = default;
};

Result<Roster> read_roster(const std::string& folder);
// `fleet invite --gateway`. For a site that has joined, new terms alone make no token. kOverloaded beyond authority::kSitesMax.
Result<Invited> invite_site(const std::string& folder, const InviteRequest& request, const CancelToken& cancel);
// Revokes its certificates and tokens. False, without a change, if the roster has no such site.
Result<bool> remove_site(const std::string& folder, const std::string& name, const CancelToken& cancel);

}  // namespace tideline::site
