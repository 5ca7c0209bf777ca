// The controller's ready installations as the dispatcher's routes: the active one is planned, and the others are standbys. Pure.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "runtime/adapt/controller.h"
#include "runtime/dispatch/contract.h"

namespace tideline::adapt {

// How the requests of an adaptive task may use its standbys.
struct StandbyUse {
  dispatch::Contract contract = {};
  bool is_last_resort = false;  // as in dispatch::RouteTerms
  // Of the node that runs a plan without links. Nothing: unknown, and such requests queue on that node.
  std::optional<int> workers = {};
};

class RouteOffers {
 public:
  // Without `standbys`, only a failure moves a request off the active plan.
  RouteOffers(Cluster cluster, std::optional<StandbyUse> standbys)
      : cluster_(std::move(cluster)), standbys_(std::move(standbys)) {}

  dispatch::Contract contract() const { return standbys_ ? standbys_->contract : dispatch::Contract{.may_duplicate = false}; }
  // Of Decision::routes and Decision::facts. An installation keeps the facts that it last had.
  std::vector<dispatch::RouteOffer> follow(const std::vector<InstallId>& routes, const std::map<InstallId, RouteFacts>& facts);

 private:
  const Cluster cluster_;
  const std::optional<StandbyUse> standbys_;
  std::map<InstallId, RouteFacts> facts_;
};

}  // namespace tideline::adapt
