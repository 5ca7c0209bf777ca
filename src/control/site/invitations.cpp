#include "control/site/invitations.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "control/site/host.h"
#include "control/site/invitation_ledger.h"
#include "control/site/members.h"
#include "control/site/roster.h"
#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "net/authority/authority.h"
#include "net/authority/issuer_address.h"
#include "net/authority/succession.h"
#include "net/trust/credentials.h"
#include "net/trust/names.h"
#include "planning/cluster/monthly_budget.h"
#include "planning/fleet/task_check.h"

namespace tideline::site {
namespace {

constexpr const char* kInvitedFolder = "trust/invited";
constexpr std::uint16_t kNodePort = 7411;
constexpr std::size_t kInvitationBytesMax = 400;
// It may follow the address in the file of an invitation.
constexpr std::string_view kBudgetLine = "\nmonthly ";

std::string unused_name(const Cluster& cluster, const std::vector<Invitation>& pending) {
  std::string name = "server";
  for (int n = 2; node_index(cluster, name) < cluster.nodes.size() || std::ranges::count(pending, name, &Invitation::name) > 0;
       ++n)
    name = fmt::format("server{}", n);
  return name;
}

Status check_can_invite(const std::string& folder, const Cluster& cluster, const Settings& settings) {
  const bool has_trust = has(folder, kCoordinatorTrust);
  if (own_node_in(cluster, settings) == nullptr || (!has_trust && cluster.nodes.size() > 1))
    return Error{ErrorCode::kInvalidArgument,
                 "this site's nodes were set up by hand; add another in the same way (docs/operate/security.md)"};
  if (!has_trust && is_running(folder))
    return Error{ErrorCode::kInvalidArgument,
                 "this site runs without certificates: stop it, repeat this command, and start it again"};
  return {};
}

Result<Address> node_address(const Cluster& cluster, const std::string& name, const std::string& given, bool is_local) {
  const std::size_t known = node_index(cluster, name);
  const Node* const member = known < cluster.nodes.size() ? &cluster.nodes[known] : nullptr;
  if (member != nullptr && (given.empty() || given == member->host)) return Address{member->host, member->port};
  // Nodes of one machine need different ports.
  const auto free_port = static_cast<std::uint16_t>(kNodePort + (is_local ? cluster.nodes.size() : 0));
  auto address = authority::with_default_port(given, member != nullptr ? member->port : free_port);
  if (!address) return with_context(address.error(), "--address");
  if (member != nullptr && address->host.empty()) address->host = member->host;
  if (address->port == 0) return Error{ErrorCode::kInvalidArgument, "--address: expected a port other than 0"};
  for (const Node& node : cluster.nodes)
    if (&node != member && Address{node.host, node.port} == *address)
      return Error{ErrorCode::kInvalidArgument, fmt::format("--address: node '{}' has that address", node.name)};
  return address;
}

std::string node_command(const Address& node, const Address& issuer) {
  const Address& near = node.host.empty() ? issuer : node;
  const std::string any = near.host.find(':') == std::string::npos ? "0.0.0.0" : "::";
  const auto word = [](const std::string& text) { return is_name(text.substr(0, text.rfind(':'))) ? text : shell_word(text); };
  const std::string start = "tideline node --listen " + word(to_string(Address{is_loopback(near) ? near.host : any, node.port})) +
                            " --fetch-models hub";
  return fmt::format("{} --join {} --token-file -", start, authority::issuer_word(issuer));
}

Status move_invited(const std::string& folder, const std::string& cluster_file, const Node& member, const Address& address,
                    const CancelToken& cancel) {
  TIDELINE_TRY(const auto credentials, trust::Credentials::open(path_in(folder, kCoordinatorTrust)));
  Status moved = move_member(credentials, cluster_file, member.name, address, cancel);
  if (moved || cancel.cancelled() || moved.error().reason == ErrorReason::kOtherVersion) return moved;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the cluster file has '{}' at {}, and it cannot be moved to {} ({}): start it at that address, edit "
                           "the file, or choose another name",
                           member.name, to_string(Address{member.host, member.port}), to_string(address), moved.error().message)};
}

// Returns the budget of `--monthly`, or 0. A site that could not keep it is refused now, and not when the node has joined.
Result<Bytes> invited_budget(const std::string& folder, fleet::Fleet fleet, const std::string& own_node, const std::string& name,
                             const std::string& monthly) {
  if (monthly.empty()) return Bytes{0};
  const auto bytes = parse_monthly_bytes(monthly);
  if (!bytes) return with_context(bytes.error(), "--monthly");
  Cluster& cluster = fleet.cluster;
  const Link* const other = budgeted_link(cluster);
  const auto has_other_budget = [&](const Invitation& open) { return open.monthly_bytes > 0 && open.name != name; };
  if ((other != nullptr && cluster.nodes[static_cast<std::size_t>(other->to)].name != name) ||
      std::ranges::any_of(pending_invitations(folder), has_other_budget))
    return Error{ErrorCode::kInvalidArgument,
                 "--monthly: only one link can have a budget, and another link or invitation has one"};
  const std::size_t index = node_index(cluster, name);
  if (index == cluster.nodes.size()) cluster.nodes.emplace_back().name = name;
  cluster.links.push_back({.from = static_cast<NodeId>(node_index(cluster, own_node)),
                           .to = static_cast<NodeId>(index),
                           .host = {},
                           .monthly_bytes = *bytes});
  if (const Status fits = fleet::check_monthly_budget(fleet); !fits) return with_context(fits.error(), "--monthly");
  return *bytes;
}

void remove_invitation(const std::string& folder, const std::string& name) {
  std::error_code ignored;
  std::filesystem::remove(path_in(path_in(folder, kInvitedFolder), name + ".txt"), ignored);
}

}  // namespace

Result<Invited> invite(const std::string& folder, const InviteRequest& request, const CancelToken& cancel) {
  TIDELINE_TRY(const Settings settings, read_settings(folder));
  TIDELINE_TRY(const fleet::Fleet fleet, fleet::load_fleet(path_in(folder, kFleetFile), true));
  const Cluster& cluster = fleet.cluster;
  TIDELINE_CHECK_OK(check_can_invite(folder, cluster, settings));
  const std::string name = request.name.empty() ? unused_name(cluster, pending_invitations(folder)) : request.name;
  if (!is_name(name) || name == settings.own_node || name == trust::kCoordinator)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("'{}' cannot name the new node: expected {}, other than {} and coordinator", printable(name),
                             kNameRule, settings.own_node)};
  TIDELINE_TRY(const Roster roster, read_roster(folder));
  if (roster.sites.contains(name))
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is a site of this server: add --gateway", name)};
  const std::size_t index = node_index(cluster, name);
  const bool is_member = index < cluster.nodes.size();
  TIDELINE_TRY(const Bytes monthly_bytes, invited_budget(folder, fleet, settings.own_node, name, request.monthly));
  if (is_member && monthly_bytes > 0) {
    if (!request.listen.empty() || !request.address.empty())
      return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is a member: change its budget with --monthly alone", name)};
    TIDELINE_TRY(std::string text, read_file(fleet.cluster_file, limits::kYamlFileBytesMax));
    TIDELINE_TRY(text, with_member_budget(text, fleet.cluster_file, settings.own_node, name, monthly_bytes));
    TIDELINE_CHECK_OK(write_private_file(fleet.cluster_file, text));
    return Invited{.name = name, .command = {}, .token = {}, .is_member = true, .has_new_budget = true};
  }
  if (is_member) {
    const Node& member = cluster.nodes[index];
    TIDELINE_TRY(const Address address, node_address(cluster, name, request.address, false));
    if (address != Address{member.host, member.port}) {
      if (!request.listen.empty())
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("the cluster file has '{}' at {}: move it with --address alone, or choose another name", name,
                                 to_string(Address{member.host, member.port}))};
      TIDELINE_CHECK_OK(move_invited(folder, fleet.cluster_file, member, address, cancel));
      return Invited{.name = name, .command = {}, .token = {}, .is_member = true, .has_moved = true};
    }
  }
  TIDELINE_TRY(const Address issuer, authority::choose_issuer(path_in(folder, kTrustFolder), request.listen));
  TIDELINE_TRY(const Address address, node_address(cluster, name, request.address, is_loopback(issuer)));

  TIDELINE_CHECK_OK(create_trust(folder, settings.own_node));
  TIDELINE_TRY(const auto authority, authority::Authority::open(path_in(folder, kAuthorityFolder)));
  Invited invited{.name = name, .command = node_command(address, issuer), .token = {}, .is_member = is_member};
  // The new file must not revive an earlier invitation of this name.
  TIDELINE_CHECK_OK(revoke_withdrawn(folder, fleet.cluster_file));
  TIDELINE_TRY(const auto token, authority::invite_by_token(authority, name));
  invited.token = format_token(token);
  TIDELINE_TRY(const auto lock, authority::FolderLock::take(path_in(folder, kTrustFolder)));
  TIDELINE_CHECK_OK(authority::write_issuer(path_in(folder, kTrustFolder), issuer));
  if (is_member) return invited;
  TIDELINE_CHECK_OK(bind_to_invitation(folder, name, sha256(token.secret).hex()));
  TIDELINE_CHECK_OK(store_invitation(folder, {name, address, monthly_bytes}));
  return invited;
}

std::vector<Invitation> pending_invitations(const std::string& folder) {
  std::vector<Invitation> pending;
  const std::string invited = path_in(folder, kInvitedFolder);
  const auto names = list_files(invited);
  if (!names) return pending;
  for (const std::string& file : *names) {
    const std::filesystem::path path = path_in(invited, file);
    const auto text = read_file(path.string(), kInvitationBytesMax);
    if (!text || path.extension() != ".txt" || !is_name(path.stem().string())) continue;
    const auto address = authority::with_default_port(text->substr(0, text->find('\n')), kNodePort);
    const std::size_t budget = text->find(kBudgetLine);
    const std::string size = budget == std::string::npos ? "" : text->substr(budget + kBudgetLine.size());
    const auto monthly = budget == std::string::npos ? Result<Bytes>(0) : parse_monthly_bytes(size.substr(0, size.find('\n')));
    if (!monthly) continue;
    std::error_code gone;
    const auto written = std::filesystem::last_write_time(path, gone);
    if (address && !gone && (!address->host.empty() || std::chrono::file_clock::now() - written <= authority::kTokenLifetime))
      pending.push_back({path.stem().string(), *address, *monthly});
  }
  return pending;
}

Status store_invitation(const std::string& folder, const Invitation& invitation) {
  const std::string invited = path_in(folder, kInvitedFolder);
  TIDELINE_CHECK_OK(authority::make_private_folder(invited));
  std::string text = to_string(invitation.address);
  if (invitation.monthly_bytes > 0) text += std::string(kBudgetLine) + monthly_text(invitation.monthly_bytes);
  return write_private_file(path_in(invited, invitation.name + ".txt"), text + "\n");
}

Status complete_invitation(const std::string& folder, const std::string& name) {
  TIDELINE_TRY(const auto lock, authority::FolderLock::take(path_in(folder, kTrustFolder)));
  TIDELINE_CHECK_OK(release_from_invitation(folder, name));
  remove_invitation(folder, name);
  return {};
}

void withdraw_invitation(const std::string& authority_folder, const std::string& name) {
  const std::string folder = path_in(authority_folder, "../..");
  std::error_code ignored;
  if (is_name(name) && is_site(folder) &&
      std::filesystem::equivalent(authority_folder, path_in(folder, kAuthorityFolder), ignored))
    remove_invitation(folder, name);
}

Status revoke_withdrawn(const std::string& folder, const std::string& cluster_file) {
  // The owner may keep the authority elsewhere.
  if (!has(folder, kAuthorityFolder)) return {};
  TIDELINE_TRY(const auto lock, authority::FolderLock::take(path_in(folder, kTrustFolder)));
  TIDELINE_TRY(const Cluster cluster, load_cluster(cluster_file));
  return revoke_without_invitation(folder, cluster);
}

std::filesystem::file_time_type invitations_revision(const std::string& folder) {
  std::error_code missing;
  return std::filesystem::last_write_time(path_in(folder, kInvitedFolder), missing);
}

Result<std::optional<Address>> issuer_address(const std::string& folder) {
  return authority::read_issuer(path_in(folder, kTrustFolder));
}

}  // namespace tideline::site
