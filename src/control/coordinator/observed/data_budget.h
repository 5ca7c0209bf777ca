// DataBudget: adds the meter's bytes to the stored count of the month. If a link has a monthly budget, the dispatcher holds it
// while that count is ahead of its pace. Only the coordinator's thread uses it.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "control/coordinator/decision_log.h"
#include "control/coordinator/fleet_view.h"
#include "control/coordinator/observed/site_health.h"
#include "runtime/dispatch/monthly_pace.h"

namespace tideline::fleet {

class DataBudget {
 public:
  DataBudget(const WantedFleet& wanted, const SiteHealth& health, Transport& transport, NewsQueue& news)
      : wanted_(wanted), health_(health), transport_(transport), news_(news) {}

  // Follows the wanted cluster and the meter. REQUIRES: this coordinator has the state's lock.
  void update();
  // Stores the final count.
  void close();

  // Whether new frames and uploads must stay off the link between these nodes.
  bool holds(std::size_t from, std::size_t to) const { return is_held_ && is_link(from, to); }
  // The node behind the link, while that is held.
  std::optional<std::size_t> held_server() const;
  // As holds(), now or a moment ago. Late tasks and results of standbys are then no sign of a slow link.
  bool has_held(std::size_t from, std::size_t to) const;
  // Nothing without a meter.
  const std::optional<MonthlyUse>& use() const { return use_; }

 private:
  bool is_link(std::size_t from, std::size_t to) const;
  dispatch::MonthlyPace pace_of(const dispatch::MonthCount& count) const;
  std::string file() const { return wanted_.setup().state_file + ".month"; }
  void follow_edit();
  bool is_uploading() const;
  void take_bytes();
  Status load();
  void store();
  std::string counting_error(const Link* link);
  void set_held(bool is_held);
  void announce(const MonthlyUse& next);

  const WantedFleet& wanted_;
  const SiteHealth& health_;
  Transport& transport_;
  NewsQueue& news_;
  std::optional<std::uint64_t> revision_;  // of the wanted fleet
  std::shared_ptr<LinkMeter> meter_;
  Bytes metered_ = 0;           // the part of the meter's bytes that is in the count
  bool was_uploading_ = false;  // at the previous update(), or while the fleet was loaded
  std::string lane_;
  std::optional<dispatch::MonthlyPace> pace_;  // nothing until the file has been read
  bool is_held_ = false;
  std::optional<SteadyTime> held_at_;
  std::optional<SteadyTime> unseen_since_;  // the server responds, but the meter sees no connection to it
  std::optional<SteadyTime> stored_at_;
  Bytes stored_bytes_ = 0;
  std::string store_error_;
  std::optional<SteadyTime> hold_announced_at_;
  std::optional<MonthlyUse> use_;
};

}  // namespace tideline::fleet
