#include "control/multisite/joining.h"

#include <filesystem>

#include <fmt/format.h>

#include "control/coordinator/observed/month_file.h"
#include "control/multisite/download.h"
#include "control/site/folder_edit.h"
#include "control/site/host.h"
#include "control/site/identity.h"
#include "control/site/invitations.h"
#include "control/site/members.h"
#include "control/site/roster.h"
#include "control/site/yaml_lists.h"
#include "core/base/backoff.h"
#include "core/base/error_kinds.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "core/platform/wall_time.h"
#include "core/version/version.h"
#include "core/yaml_edit/yaml_edit.h"
#include "net/access/node_access.h"
#include "net/authority/folder_holder.h"
#include "net/authority/join.h"

namespace tideline::multisite {
namespace {

Status check_can_join(const std::string& folder) {
  if (!site::is_site(folder)) return {};
  if (site::has(folder, site::kRosterFile)) return Error{ErrorCode::kInvalidArgument, "--join: this site is a server itself"};
  TIDELINE_TRY(const site::Settings settings, site::read_settings(folder));
  const auto cluster = load_cluster(site::path_in(folder, site::kClusterFile));
  const bool has_trust = site::has(folder, site::kCoordinatorTrust);
  if (!cluster || site::own_node_in(*cluster, settings) == nullptr || (!has_trust && cluster->nodes.size() > 1))
    return Error{ErrorCode::kInvalidArgument, "--join needs a site that starts its own node, and not one with --cluster"};
  return {};
}

Result<HeldVersion> try_first_version(const std::string& folder, const CancelToken& cancel) {
  const std::string trust_folder = site::path_in(folder, site::kUplinkTrust);
  TIDELINE_TRY(const auto credentials, trust::Credentials::open(trust_folder));
  TIDELINE_TRY(const std::optional<Address> issuer, authority::read_issuer(trust_folder));
  TIDELINE_TRY(const authority::Reply reply, authority::ask_issuer(credentials, issuer.value_or(Address()),
                                                                   {.report = encode(Report{.program = version()})}, cancel));
  if (reply.error) return *reply.error;
  TIDELINE_TRY(const Orders orders, decode_orders(reply.orders));
  if (orders.order.id.empty()) return HeldVersion();
  VersionDownload download(folder, orders.order);
  TIDELINE_TRY(HeldVersion held, download.fetch(
                                     {}, [](Bytes, Bytes) { return Status(); }, cancel));
  TIDELINE_CHECK_OK(write_private_file(site::path_in(folder, kMembershipFile),
                                       membership_text({.order = orders.order, .entry = "model", .current = held})));
  // The site's meter starts later.
  if (const std::string month = site::path_in(folder, site::kFleetFile) + ".state.month"; !site::has(".", month))
    TIDELINE_CHECK_OK(write_file_atomic(month, fleet::write_month_file({.since_ms = std::max<std::int64_t>(0, wall_ms()),
                                                                        .bytes = download.received_bytes(),
                                                                        .upload_bytes = download.received_bytes()})));
  return held;
}

}  // namespace

Result<std::string> join_server(const std::string& folder, const Address& server, const std::string& token_file,
                                const CancelToken& cancel) {
  TIDELINE_CHECK_OK(check_can_join(folder));
  TIDELINE_CHECK_OK(authority::make_private_folder(folder));
  const std::string trust_folder = site::path_in(folder, site::kUplinkTrust);
  const bool was_member = authority::folder_holder(trust_folder).has_value();
  const authority::JoinOptions options{.issuer = server,
                                       .token_file = token_file,
                                       .folder = trust_folder,
                                       .role = trust::Role::kSite,
                                       // A member must start without its server.
                                       .patience = was_member ? Nanos(0) : Nanos::max(),
                                       .keeps_valid_certificate = true,
                                       .keeps_authority = true};
  const auto joined = authority::join(options, cancel);
  if (!joined && (!was_member || !site::is_site(folder) || cancel.cancelled())) return joined.error();
  if (!joined) log(LogLevel::kWarning, "the site works without its server: " + joined.error().message);
  const std::string name = joined ? joined->name : authority::folder_holder(trust_folder).value_or(trust::Identity()).name;
  TIDELINE_CHECK_OK(site::rename_site(folder, name));
  if (site::is_site(folder)) {
    TIDELINE_TRY(const site::Settings settings, site::read_settings(folder));
    TIDELINE_CHECK_OK(site::create_trust(folder, settings.own_node));
  }
  return name;
}

Result<HeldVersion> fetch_first_version(const std::string& folder, const CancelToken& cancel) {
  Backoff backoff(std::chrono::milliseconds(250), std::chrono::seconds(15));
  for (LogLimit retries;;) {
    auto held = try_first_version(folder, cancel);
    if (held || cancel.cancelled() || !is_unreachable(held.error())) return held;
    retries.log(LogLevel::kWarning, "cannot download the server's model: " + held.error().message + "; retrying");
    if (cancel.wait_for(backoff.next())) return Error{ErrorCode::kCancelled, "interrupted"};
  }
}

Status leave_server(const std::string& folder, const CancelToken& cancel) {
  if (!site::has(folder, site::kUplinkTrust)) return Error{ErrorCode::kInvalidArgument, "--unset: the site has joined no server"};
  TIDELINE_TRY(const auto edit, site::FolderEdit::begin(folder, cancel));
  TIDELINE_TRY(const Membership membership, read_membership(folder));
  if (const std::string& node = membership.uplink.node; !node.empty()) {
    const std::string file = site::path_in(folder, site::kClusterFile);
    site::withdraw_invitation(site::path_in(folder, site::kAuthorityFolder), node);
    TIDELINE_TRY(std::string text, read_file(file, limits::kYamlFileBytesMax));
    TIDELINE_TRY(text, site::without_member(text, file, node));
    TIDELINE_CHECK_OK(edit->write(site::kClusterFile, text));
    const auto staged = [&](const std::string& path) { return edit->staged(path); };
    if (const auto fleet = fleet::load_staged_fleet(site::path_in(folder, site::kFleetFile), true, staged); !fleet)
      return with_context(edit->with_final_paths(fleet.error()), "the site stays as it was");
    TIDELINE_CHECK_OK(edit->commit());
  }
  std::error_code error;
  std::filesystem::remove_all(site::path_in(folder, site::kUplinkTrust), error);
  return error ? Status(Error{ErrorCode::kInvalidArgument, "cannot delete the site's certificate: " + error.message()})
               : Status();
}

Result<bool> follow_uplink(const std::string& folder, const Uplink& before, const Uplink& uplink) {
  const std::string file = site::path_in(folder, site::kClusterFile);
  const Address address{uplink.host, static_cast<std::uint16_t>(uplink.port)};
  TIDELINE_CHECK_OK(parse_address(to_string(address)));
  TIDELINE_TRY(const site::Settings settings, site::read_settings(folder));
  TIDELINE_TRY(std::string text, read_file(file, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const Cluster cluster, parse_cluster(text, file));
  const std::size_t index = node_index(cluster, uplink.node);
  const bool is_listed = index < cluster.nodes.size();
  if (is_listed && before.node != uplink.node && Address{cluster.nodes[index].host, cluster.nodes[index].port} != address)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the site has a node '{}' already, and the server's has that name: remove it from {}", uplink.node,
                             site::kClusterFile)};
  TIDELINE_CHECK_OK(
      write_private_file(site::path_in(site::path_in(folder, site::kUplinkTrust), kUplinkNodeFile), to_string(address) + "\n"));
  if (!is_listed) {
    TIDELINE_CHECK_OK(site::store_invitation(folder, {uplink.node, address, uplink.monthly_bytes}));
    return false;
  }
  TIDELINE_TRY(text, edit_yaml(text, file, {"nodes", std::to_string(index), "address"}, site::yaml_string(to_string(address))));
  if (uplink.monthly_bytes != before.monthly_bytes) {
    TIDELINE_TRY(text, site::with_member_budget(text, file, settings.own_node, uplink.node, uplink.monthly_bytes));
  }
  TIDELINE_CHECK_OK(write_private_file(file, text));
  return true;
}

}  // namespace tideline::multisite
