#include "control/site/reception.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/site/members.h"
#include "control/site/yaml_lists.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "net/access/node_access.h"
#include "net/client/link_speed.h"
#include "net/transport/transport.h"
#include "planning/cluster/monthly_budget.h"

namespace tideline::site {
namespace {

constexpr std::chrono::seconds kReceptionPeriod{1};
// A starting node contacts the issuer before it listens, so a failed check of its address is retried for this long.
constexpr std::chrono::minutes kSightingRetryTime{2};
// A node behind NAT always connects from another address, and each check costs it a handshake.
constexpr std::chrono::minutes kSightingRecheckPeriod{30};
// The file states what plans can rely on, and this is one measurement.
constexpr double kReliableShare = 0.8;
// Above 1 Gbit/s a measurement mostly shows how busy the processors are.
constexpr double kStatedBytesPerSecondMax = 125e6;

std::string stated_bandwidth(double bytes_per_s) {
  const double mbit = std::min(kReliableShare * bytes_per_s, kStatedBytesPerSecondMax) * 8 / 1e6;
  return fmt::format("{:.{}f}Mbit/s", std::max(mbit, 0.001), mbit < 10 ? 3 : 0);
}

void record_host(const std::string& folder, const std::string& name, const std::string& peer) {
  const auto from = parse_address(peer);
  for (Invitation& invitation : pending_invitations(folder)) {
    if (!from || invitation.name != name || !invitation.address.host.empty()) continue;
    invitation.address.host = from->host;
    if (const Status stored = store_invitation(folder, invitation); !stored) log(LogLevel::kWarning, stored.error().message);
  }
}

}  // namespace

Reception::Reception(const Host& host, std::string cluster_file, authority::IssuerHooks of_sites)
    : host_(host), folder_(host.folder().value_or("")), cluster_file_(std::move(cluster_file)), of_sites_(std::move(of_sites)) {
  if (folder_.empty() || !host.credentials()) return;
  const bool is_started = pool_.post([this] {
    for (std::chrono::seconds pause{0}; !stop_.wait_for(pause); pause = kReceptionPeriod)
      guarded("receiving invited nodes", [this] { poll(); });
  });
  if (!is_started) log(LogLevel::kWarning, "cannot start a thread: invited nodes cannot join");
}

Reception::~Reception() { stop_.cancel(); }

void Reception::poll() {
  attempt("cannot revoke withdrawn invitations", [this] { return follow_withdrawals(); });
  attempt("nodes cannot join or renew their certificates", [this] { return follow_issuer_address(); });
  // A user who starts the site's node also edits its cluster file.
  if (host_.own_node() == nullptr) return;
  for (const Invitation& invitation : pending_invitations(folder_))
    if (!invitation.address.host.empty())
      attempt(fmt::format("still waiting to add node '{}' at {}", invitation.name, to_string(invitation.address)),
              [&] { return admit(invitation); });
  follow_members();
}

void Reception::see(const trust::Identity& holder, const std::string& peer) {
  const auto from = parse_address(peer);
  if (!from || holder.role != trust::Role::kNode) return;
  const SteadyTime now = std::chrono::steady_clock::now();
  const MutexLock lock(sightings_mutex_);
  Sighting& last = sightings_[holder.name];
  if (last.host != from->host || now - last.since >= kSightingRecheckPeriod) last = {.host = from->host, .since = now};
}

void Reception::follow_members() {
  std::map<std::string, Sighting> sightings;
  {
    const MutexLock lock(sightings_mutex_);
    sightings = sightings_;
  }
  for (const auto& entry : sightings) {
    const std::string& name = entry.first;
    const Sighting& seen = entry.second;
    if (seen.is_checked) continue;
    const std::string activity = fmt::format("node '{}' does not respond at its address, and cannot be moved", name);
    if (std::chrono::steady_clock::now() - seen.since > kSightingRetryTime) {
      // Its next contact starts another check.
      const MutexLock lock(sightings_mutex_);
      if (sightings_[name].since == seen.since) sightings_.erase(name);
      continue;
    }
    attempt(activity, [&]() -> Status {
      TIDELINE_TRY(const bool has_moved, follow_member(host_.credentials(), cluster_file_, name, seen.host, stop_));
      if (has_moved) has_changed_ = true;
      const MutexLock lock(sightings_mutex_);
      if (Sighting& last = sightings_[name]; last.since == seen.since) last.is_checked = true;
      return {};
    });
  }
}

void Reception::attempt(const std::string& activity, const std::function<Status()>& work) {
  const auto [entry, is_first] = retries_.try_emplace(activity);
  Retry& retry = entry->second;
  if (std::chrono::steady_clock::now() < retry.at) return;
  const Status done = work();
  if (done || stop_.cancelled()) {
    retries_.erase(entry);
    return;
  }
  retry.at = deadline_in(retry.backoff.next());
  // A node listens a moment after it has joined, so one failure is normal.
  if (!is_first && std::exchange(retry.logged, done.error().message) != done.error().message)
    log(LogLevel::kWarning, fmt::format("{}: {}", activity, printable(done.error().message, 600)));
}

Status Reception::follow_withdrawals() {
  const auto revision = invitations_revision(folder_);
  if (revision == followed_revision_) return {};
  TIDELINE_CHECK_OK(revoke_withdrawn(folder_, cluster_file_));
  followed_revision_ = revision;
  return {};
}

Status Reception::follow_issuer_address() {
  TIDELINE_TRY(const std::optional<Address> address, issuer_address(folder_));
  if (issuer_ && issuer_->address() == address) return {};
  issuer_.reset();
  if (!address) return {};
  TIDELINE_TRY(auto authority, authority::Authority::open(path_in(folder_, kAuthorityFolder)));
  const authority::IssuerHooks hooks{
      .on_join = [this](const trust::Identity& joined, const std::string& peer) { record_host(folder_, joined.name, peer); },
      .on_refresh = [this](const trust::Identity& holder, const std::string& peer) { see(holder, peer); },
      .check_member = [this](const trust::Identity& holder) { return check_member(cluster_file_, holder); },
      .has_one_node_per_name = true,
      .on_report = of_sites_.on_report,
      .on_download = of_sites_.on_download};
  TIDELINE_TRY(issuer_, authority::RunningIssuer::start(std::move(authority), *address, hooks));
  log(LogLevel::kInfo, "invited nodes join and renew their certificates at " + to_string(*address));
  return {};
}

Status Reception::admit(const Invitation& invitation) {
  const Node& own = *host_.own_node();
  const std::string node = fmt::format("  - {{name: {}, tier: cloud, address: {}}}\n", yaml_string(invitation.name),
                                       yaml_string(to_string(invitation.address)));
  const auto link = [&](const LinkSpeed& speed) {
    return fmt::format("  - {{from: {}, to: {}, bandwidth: {}, bandwidth_back: {}, rtt: {:.1f}ms{}}}\n", yaml_string(own.name),
                       yaml_string(invitation.name), stated_bandwidth(speed.bytes_per_s),
                       stated_bandwidth(speed.back_bytes_per_s), std::max(0.0, speed.rtt.count()),
                       invitation.monthly_bytes > 0 ? ", monthly: " + monthly_text(invitation.monthly_bytes) : "");
  };
  const auto edited = [&](const LinkSpeed& speed) -> Result<std::string> {
    TIDELINE_TRY(std::string text, read_file(cluster_file_, limits::kYamlFileBytesMax));
    TIDELINE_TRY(text, append_entry(text, "nodes", node));
    TIDELINE_TRY(text, append_entry(text, "links", link(speed)));
    TIDELINE_CHECK_OK(parse_cluster(text, cluster_file_));
    return text;
  };
  TIDELINE_TRY(const Cluster present, load_cluster(cluster_file_));
  if (node_index(present, invitation.name) == present.nodes.size()) {
    // A file that cannot take the node should not cost a measurement at each retry.
    TIDELINE_TRY(const std::string trial, edited({}));
    TIDELINE_TRY(const Cluster grown, parse_cluster(trial, cluster_file_));
    const Cluster pair{.nodes = {own, grown.nodes.back()},
                       .links = {{.from = NodeId{0}, .to = NodeId{1}, .host = {}, .monthly_bytes = invitation.monthly_bytes}}};
    const auto transport = make_node_transport({host_.credentials()});
    ClusterClient client(*transport, pair);
    TIDELINE_TRY(const LinkSpeed speed, measure_link(client, pair.links.front(), stop_));
    // It may have been withdrawn during the measurement.
    if (std::ranges::count(pending_invitations(folder_), invitation.name, &Invitation::name) == 0) return {};
    // Read again: the user may have edited the file meanwhile.
    TIDELINE_TRY(const std::string text, edited(speed));
    TIDELINE_CHECK_OK(write_private_file(cluster_file_, text));
    log(LogLevel::kInfo, fmt::format("added node '{}' at {}: {}, round trip {}", invitation.name, to_string(invitation.address),
                                     stated_bandwidth(speed.bytes_per_s), format_millis(speed.rtt)));
  }
  TIDELINE_CHECK_OK(complete_invitation(folder_, invitation.name));
  has_changed_ = true;
  return {};
}

}  // namespace tideline::site
