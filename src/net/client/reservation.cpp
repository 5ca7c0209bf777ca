// Changing the shares of a plan that is installed.
#include <algorithm>
#include <utility>

#include "core/base/refusals.h"
#include "net/client/reach.h"
#include "net/wire/share.h"

namespace tideline {
namespace {

wire::Share normalised(wire::Share share) {
  if (share.link_bytes_per_s == 0) share.link_total_bytes_per_s = 0;
  return share.compute_ppm == 0 && share.link_bytes_per_s == 0 ? wire::Share{} : share;
}

// The share of a running stage once a later plan of its session is installed: it keeps its kinds of share, at least the smallest.
wire::Share nearest_share(wire::Share share, const wire::Share& wanted) {
  if (share.compute_ppm > 0) share.compute_ppm = std::max<std::uint32_t>(1, wanted.compute_ppm);
  if (share.link_bytes_per_s > 0) share.link_bytes_per_s = std::max<std::uint64_t>(1, wanted.link_bytes_per_s);
  if (wanted.link_bytes_per_s > 0) share.link_total_bytes_per_s = wanted.link_total_bytes_per_s;
  if (wanted != wire::Share{}) share.burst_ms = wanted.burst_ms;
  return normalised(share);
}

}  // namespace

wire::Share share_of(const NodeShares& shares, const std::string& node, const wire::ProgramStage& stage) {
  const auto found = shares.find(node);
  if (found == shares.end()) return {};
  wire::Share share = found->second;
  if (!stage.segment && stage.gates.empty()) share.compute_ppm = 0;
  if (!stage.calls) share.link_bytes_per_s = 0;
  return normalised(share);
}

NodeShares ClusterClient::shares_in(const Deployed& plan) {
  NodeShares shares;
  const MutexLock lock(mutex_);
  for (const Deployed::Part& part : plan.parts)
    for (const wire::ProgramStage& stage : part.stages) {
      if (!has_share(stage)) continue;
      wire::Share& most = shares[cluster_.nodes[part.way.destination()].name];
      most = larger_share(most, stage.share);
    }
  return shares;
}

Status ClusterClient::send_shares(std::uint64_t epoch, Deployed::Part& part, const StageShare& share, bool is_limit,
                                  const Patience& patience) {
  wire::Reserve wanted{.epoch = epoch};
  for (const wire::Forward::Hop& hop : part.way.via) wanted.path.push_back(hop.node);
  for (const wire::ProgramStage& stage : part.stages) wanted.stages.push_back({stage.id, share(stage)});
  Status sent = manage(part.way, patience, [&](Peer& source, const Peer::Path&) -> Status {
    if (account_.claim) {
      TIDELINE_TRY(wanted.claim, account_.claim(source, patience));
    }
    return source.reserve(wanted, patience);
  });
  // A limit holds from the next installation on, even if the node has not heard of it.
  if (!sent && !is_limit) return sent;
  const MutexLock lock(mutex_);
  for (std::size_t i = 0; i < part.stages.size(); ++i) part.stages[i].share = wanted.stages[i].share;
  return sent;
}

Result<bool> ClusterClient::change_shares(Deployed& plan, const NodeShares& shares, const Patience& patience) {
  for (auto part = plan.parts.rbegin(); part != plan.parts.rend(); ++part) {
    const auto share = [&](const wire::ProgramStage& stage) {
      return share_of(shares, cluster_.nodes[part->way.destination()].name, stage);
    };
    const Status sent = send_shares(plan.epoch, *part, share, false, patience);
    if (sent) continue;
    if (is_share_refused(sent.error())) limit_shares(plan, shares);
    if (sent.error().code == ErrorCode::kNotFound) return false;
    return sent.error();
  }
  return true;
}

void ClusterClient::limit_shares(Deployed& plan, const NodeShares& most, bool is_replaced) {
  const Patience patience = uncancellable(deadline_in(kReleaseTimeout));
  for (Deployed::Part& part : plan.parts) {
    const auto limited = [&](const wire::ProgramStage& stage) {
      const wire::Share limit = share_of(most, cluster_.nodes[part.way.destination()].name, stage);
      wire::Share share = is_replaced ? nearest_share(stage.share, limit) : stage.share;
      share.compute_ppm = std::min(share.compute_ppm, limit.compute_ppm);
      share.link_bytes_per_s = std::min(share.link_bytes_per_s, limit.link_bytes_per_s);
      return normalised(share);
    };
    // The installation of the next plan has changed the kinds of shares that both have.
    const auto is_affected = [&](const wire::ProgramStage& stage) {
      return is_replaced ? nearest_share(stage.share, limited(stage)) != limited(stage) : has_share(stage);
    };
    if (std::ranges::any_of(part.stages, is_affected)) (void)send_shares(plan.epoch, part, limited, true, patience);
  }
}

}  // namespace tideline
