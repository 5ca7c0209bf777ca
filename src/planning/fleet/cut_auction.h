// Arranges all tasks that can contend at once, so that each takes as little of its server as its deadline allows
// (docs/internals/admission.md).
//
// A task's cuts form a ladder, ordered by what they take from the other tasks. The cheapest bid of any waiting task is accepted
// if that task is in time. A running task that has become late bids again from its next rung, where it pays for slack with server
// time. Bids only rise, so an auction ends. Deterministic; not thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "core/base/cancel.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/schedulability.h"

namespace tideline::fleet {

class CutAuction {
 public:
  // Tasks of one kind.
  struct Bidder {
    std::vector<std::size_t> tasks;
    std::vector<std::uint32_t> cuts;  // all of them, in the order that breaks ties
    bool is_required = false;         // no result may leave one of them out
  };

  // The references must outlive it. REQUIRES: every running task that can meet a bidder is one.
  CutAuction(const Fleet& fleet, const Demands& demands, Schedulability& test, std::vector<Bidder> bidders, CancelToken cancel);

  // Returns whether more tasks run than before; otherwise nothing has changed. `work`: its budget, in Schedulability::work().
  bool admit_more(double work);

 private:
  // How one auction builds the ladders.
  struct Terms {
    double sharing = 1;            // cuts come last unless so many like them would fit the gateway and its links
    double local_price = 0;        // of the load there, as a part of the server's price for each gateway
    double reserve = 0;            // the part of the deadline that offloaded requests leave unused, where they can
    bool rewards_savings = false;  // a gateway goes to the task that saves the server the most, and not to the lightest
    bool has_all_cuts = false;
  };
  class Bidding;

  std::vector<Terms> all_terms() const;
  void raise_count(const Terms& terms);
  void try_arrangements(std::size_t last, const std::function<Schedulability::Cuts(std::size_t)>& arrangement);
  void try_uniform_cuts();
  void try_two_types_of_gateway(std::uint32_t local, const std::vector<std::uint32_t>& cuts);
  void spend_spare_capacity();
  void keep(std::size_t count);
  bool may_go_on() const { return test_.work() < work_limit_ && !cancel_.cancelled(); }

  const Fleet& fleet_;
  const Demands& demands_;
  Schedulability& test_;
  const std::vector<Bidder> bidders_;
  const CancelToken cancel_;
  std::vector<std::size_t> tasks_;  // of all bidders
  std::size_t required_ = 0;
  std::size_t gateways_ = 0;
  std::size_t most_per_gateway_ = 0;
  std::uint64_t work_limit_ = 0;
  Schedulability::Cuts best_;  // by position in `tasks_`
  std::size_t best_count_ = 0;
  Terms best_terms_;
};

}  // namespace tideline::fleet
