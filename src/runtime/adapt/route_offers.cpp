#include "runtime/adapt/route_offers.h"

#include <algorithm>

namespace tideline::adapt {
namespace {

// An outlook has no time for the link. So many requests may be in flight until results have measured it.
constexpr double kFirstWindow = 8;

}  // namespace

std::vector<dispatch::RouteOffer> RouteOffers::follow(const std::vector<InstallId>& routes,
                                                      const std::map<InstallId, RouteFacts>& facts) {
  const auto name_of = [&](NodeId node) { return cluster_.nodes[static_cast<std::size_t>(node)].name; };
  std::erase_if(facts_, [&](const auto& known) { return std::ranges::count(routes, known.first) == 0; });
  std::vector<dispatch::RouteOffer> offers;
  for (const InstallId id : routes) {
    RouteFacts& known = facts_[id];
    if (const auto told = facts.find(id); told != facts.end())
      known = {told->second.links, told->second.expected > Millis(0) ? told->second.expected : known.expected};
    dispatch::RouteTerms terms{.latency = known.expected, .share = offers.empty() ? 1.0 : 0.0};
    if (standbys_) {
      terms.is_last_resort = standbys_->is_last_resort;
      terms.link_time = known.expected / kFirstWindow;
      for (const std::uint32_t link : known.links)
        terms.link += dispatch::link_lane(name_of(cluster_.links[link].from), name_of(cluster_.links[link].to));
    }
    // Requests that all count wait as well on the node of their active plan as here.
    const bool is_local_standby = !offers.empty() && known.links.empty();
    if (standbys_ && standbys_->workers && (is_local_standby || standbys_->contract.may_drop)) {
      terms.engine = name_of(cluster_.source);
      terms.workers = *standbys_->workers;
      terms.engine_time = known.links.empty() ? known.expected : Millis(0);
    }
    offers.push_back({id, std::move(terms)});
  }
  return offers;
}

}  // namespace tideline::adapt
