#include "control/site/roster.h"

#include <algorithm>

#include <fmt/format.h>

#include "control/site/folder_edit.h"
#include "control/site/host.h"
#include "control/site/records.h"
#include "core/base/name.h"
#include "core/base/quantities.h"
#include "net/authority/issuer_address.h"
#include "net/authority/protocol.h"
#include "net/authority/succession.h"
#include "net/trust/names.h"
#include "planning/cluster/monthly_budget.h"

namespace tideline::site {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(SiteTerms, monthly_bytes, period_ms)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Roster, listen, host, sites)

namespace {

Status check_can_serve(const std::string& folder, const Cluster& cluster, const Settings& settings) {
  if (has(folder, kUplinkTrust))
    return Error{ErrorCode::kInvalidArgument, "this site has joined a server, and so cannot be one: invite the new site there"};
  // Every site has a node of that name itself.
  if (settings.own_node == kGatewayName || own_node_in(cluster, settings) == nullptr)
    return with_fix({ErrorCode::kInvalidArgument, "a server is a site that was created without a source"},
                    "create one with `tideline watch MODEL --site DIR`; cameras can be added to it later");
  if (!has(folder, kCoordinatorTrust) && is_running(folder))
    return Error{ErrorCode::kInvalidArgument, "this site runs without certificates: stop it, and repeat this command"};
  return {};
}

// A node keeps what belongs to a caller under its name, whatever the role.
Status check_site_name(const std::string& folder, const Cluster& cluster, const Roster& roster, const std::string& name) {
  if (!is_name(name) || name == trust::kCoordinator || node_index(cluster, name) < cluster.nodes.size() ||
      std::ranges::count(pending_invitations(folder), name, &Invitation::name) > 0)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("'{}' cannot name the new site: expected {}, other than coordinator and the server's nodes",
                             printable(name), kNameRule)};
  if (!roster.sites.contains(name) && roster.sites.size() >= authority::kSitesMax)
    return with_fix({ErrorCode::kOverloaded, fmt::format("a server has at most {} sites", authority::kSitesMax)},
                    "remove one with `tideline fleet remove`, or set up a second server");
  return {};
}

Status set_terms(const InviteRequest& request, SiteTerms& terms) {
  if (!request.monthly.empty()) {
    const auto bytes = parse_monthly_bytes(request.monthly);
    if (!bytes) return with_context(bytes.error(), "--monthly");
    terms.monthly_bytes = *bytes;
  }
  if (request.report_period.empty()) return {};
  const auto period = parse_seconds(request.report_period);
  if (!period || *period < Millis(kReportPeriodMsMin) || *period > Millis(kReportPeriodMsMax))
    return Error{ErrorCode::kInvalidArgument, "--report-period: expected a time from 1s to 60s"};
  terms.period_ms = static_cast<std::int64_t>(period->count());
  return {};
}

Status set_node_address(const std::string& given, const Address& issuer, Roster& roster) {
  const auto stored = parse_address(roster.listen);
  const auto wanted = authority::with_default_port(given, stored ? stored->port : static_cast<std::uint16_t>(issuer.port + 1));
  if (!wanted) return with_context(wanted.error(), "--address");
  if (wanted->port == 0 || wanted->port == issuer.port)
    return Error{ErrorCode::kInvalidArgument, "--address: expected a port other than 0 and that of --listen"};
  const Address listen{issuer.host, wanted->port};
  // The running node may hold the port.
  if (!stored || stored->port != listen.port)
    if (const auto trial = make_tcp_transport({})->listen(listen); !trial)
      return with_fix(with_context(trial.error(), "the server's node"), "choose another port with --address :PORT");
  roster.listen = to_string(listen);
  if (!wanted->host.empty()) roster.host = wanted->host;
  return {};
}

}  // namespace

Result<Roster> read_roster(const std::string& folder) { return read_record<Roster>(path_in(folder, kRosterFile)); }

Result<Invited> invite_site(const std::string& folder, const InviteRequest& request, const CancelToken& cancel) {
  TIDELINE_TRY(const auto edit, FolderEdit::begin(folder, cancel));
  TIDELINE_TRY(const Settings settings, read_settings(folder));
  TIDELINE_TRY(const fleet::Fleet fleet, fleet::load_fleet(path_in(folder, kFleetFile), true));
  TIDELINE_CHECK_OK(check_can_serve(folder, fleet.cluster, settings));
  TIDELINE_TRY(Roster roster, read_roster(folder));
  const std::string& name = request.name;
  TIDELINE_CHECK_OK(check_site_name(folder, fleet.cluster, roster, name));
  Invited invited{.name = name, .command = {}, .token = {}, .is_member = roster.sites.contains(name)};
  TIDELINE_CHECK_OK(set_terms(request, roster.sites[name]));
  const bool has_only_terms =
      request.listen.empty() && request.address.empty() && !(request.monthly.empty() && request.report_period.empty());
  if (!invited.is_member || !has_only_terms) {
    const std::string trust_folder = path_in(folder, kTrustFolder), listened = roster.listen;
    TIDELINE_TRY(const Address issuer, authority::choose_issuer(trust_folder, request.listen));
    TIDELINE_CHECK_OK(set_node_address(request.address, issuer, roster));
    invited.has_moved = roster.listen != listened;
    TIDELINE_CHECK_OK(create_trust(folder, settings.own_node));
    TIDELINE_TRY(const auto own, authority::Authority::open(path_in(folder, kAuthorityFolder)));
    TIDELINE_TRY(const auto token, authority::invite_by_token(own, name, trust::Role::kSite));
    invited.token = format_token(token);
    invited.command = fmt::format("tideline watch --site {} --join {} --token-file -", name,
                                  authority::issuer_word({roster.host.empty() ? issuer.host : roster.host, issuer.port}));
    TIDELINE_TRY(const auto lock, authority::FolderLock::take(trust_folder));
    TIDELINE_CHECK_OK(authority::write_issuer(trust_folder, issuer));
  }
  TIDELINE_CHECK_OK(edit->write(kRosterFile, stored_record(roster)));
  TIDELINE_CHECK_OK(edit->commit());
  return invited;
}

Result<bool> remove_site(const std::string& folder, const std::string& name, const CancelToken& cancel) {
  if (!has(folder, kRosterFile)) return false;
  TIDELINE_TRY(const auto edit, FolderEdit::begin(folder, cancel));
  TIDELINE_TRY(Roster roster, read_roster(folder));
  if (roster.sites.erase(name) == 0) return false;
  // First, so that a command that is interrupted can be repeated.
  TIDELINE_TRY(const auto own, authority::Authority::open(path_in(folder, kAuthorityFolder)));
  if (const auto revoked = own.revoke_name(name); !revoked && revoked.error().code != ErrorCode::kNotFound)
    return revoked.error();
  TIDELINE_CHECK_OK(edit->write(kRosterFile, stored_record(roster)));
  TIDELINE_CHECK_OK(edit->commit());
  return true;
}

}  // namespace tideline::site
