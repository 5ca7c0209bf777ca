#include "control/coordinator/observed/data_budget.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/observed/link_meter.h"
#include "control/coordinator/observed/month_file.h"
#include "core/platform/files.h"
#include "core/platform/wall_time.h"
#include "net/client/uploads.h"
#include "planning/cluster/monthly_budget.h"
#include "planning/fleet/site_schedule.h"
#include "runtime/dispatch/dispatch_executor.h"

namespace tideline::fleet {
namespace {

// A crash loses at most this share of the budget, or the bytes of this time. More writes would wear out a memory card.
constexpr double kUnstoredShareMax = 0.001;
constexpr std::chrono::minutes kCountStorePeriod{5};
constexpr std::chrono::seconds kCountStoreGapMin{1};
// For so long after a hold, the latest results of a task may still be those of its standby.
constexpr std::chrono::minutes kHoldAftermath{1};
// This is enough for the meter to resolve the server's name again.
constexpr std::chrono::minutes kServerUnseenMax{1};
// A paced link is held and released many times a day.
constexpr std::chrono::hours kHoldNewsPeriod{24};

}  // namespace

bool DataBudget::is_link(std::size_t from, std::size_t to) const {
  const Link* const link = budgeted_link(wanted_.cluster());
  return link != nullptr && static_cast<std::size_t>(link->from) == from && static_cast<std::size_t>(link->to) == to;
}

std::optional<std::size_t> DataBudget::held_server() const {
  const Link* const link = is_held_ ? budgeted_link(wanted_.cluster()) : nullptr;
  return link == nullptr ? std::nullopt : std::optional(static_cast<std::size_t>(link->to));
}

bool DataBudget::has_held(std::size_t from, std::size_t to) const {
  return held_at_ && wanted_.setup().clock->now() - *held_at_ < kHoldAftermath && is_link(from, to);
}

void DataBudget::follow_edit() {
  const std::shared_ptr<LinkMeter>& next = wanted_.setup().meter;
  const Link* const link = budgeted_link(wanted_.cluster());
  if (next != meter_) {
    // Both meters have run during the reload. For one server they have counted the same bytes.
    const bool is_same_server = meter_ && next && meter_->servers() == next->servers();
    close();
    if (is_same_server) (void)next->update();
    metered_ = is_same_server ? next->reading().bytes : 0;
    meter_ = wanted_.setup().leadership ? nullptr : next;
    was_uploading_ = true;
    unseen_since_.reset();
  }
  const std::string lane = link == nullptr ? ""
                                           : dispatch::link_lane(wanted_.node_name(static_cast<std::size_t>(link->from)),
                                                                 wanted_.node_name(static_cast<std::size_t>(link->to)));
  if (lane != lane_) set_held(false);
  lane_ = lane;
  if (!meter_) {
    pace_.reset();
    use_.reset();
  } else if (pace_) {
    pace_ = pace_of(pace_->count());
  }
}

dispatch::MonthlyPace DataBudget::pace_of(const dispatch::MonthCount& count) const {
  const Link* const link = budgeted_link(wanted_.cluster());
  return {link != nullptr ? link->monthly_bytes : 0, link != nullptr ? link->billing_day : 1, count};
}

Status DataBudget::load() {
  dispatch::MonthCount count{.since_ms = std::max<std::int64_t>(0, wall_ms())};
  if (std::error_code unknown; std::filesystem::exists(file(), unknown) || unknown) {
    TIDELINE_TRY(const std::string text, read_file(file(), kMonthFileBytesMax));
    TIDELINE_TRY(count, parse_month_file(text, file()));
  }
  pace_ = pace_of(count);
  return {};
}

bool DataBudget::is_uploading() const {
  const auto may_upload = [&](const auto& task) { return task->run.attempt || (task->run.awaits_upload() && !is_held_); };
  const auto gets_upload = [&](const Node& node) {
    return node.tier == Tier::kCloud && !transport_.shared<Uploads>().progress(node.name).empty();
  };
  return std::ranges::any_of(wanted_.tasks(), may_upload) || std::ranges::any_of(wanted_.cluster().nodes, gets_upload);
}

void DataBudget::take_bytes() {
  const bool has_upload = std::exchange(was_uploading_, is_uploading()) || was_uploading_;
  // The gateway's node closes an upload's connection at its end, and the bytes since the latest reading are then lost.
  if (has_upload) (void)meter_->update();
  const Bytes total = meter_->reading().bytes;
  pace_->add(wall_ms(), total - std::exchange(metered_, total), has_upload);
}

void DataBudget::store() {
  stored_at_ = wanted_.setup().clock->now();
  const Status written = write_file_atomic(file(), write_month_file(pace_->count()));
  store_error_ = written ? "" : "the count cannot be stored: " + written.error().message;
  if (written) stored_bytes_ = pace_->count().bytes;
}

// Returns why the count cannot be trusted, or nothing.
std::string DataBudget::counting_error(const Link* link) {
  if (const Status loaded = pace_ ? Status() : load(); !loaded)
    return loaded.error().message + "; delete the file to count from zero";
  const LinkMeter::Reading reading = meter_->reading();
  if (link == nullptr || reading.has_seen_server || !health_.probes().status(static_cast<std::size_t>(link->to)))
    return reading.error;
  const SteadyTime now = wanted_.setup().clock->now();
  if (!unseen_since_) unseen_since_ = now;
  if (now - *unseen_since_ < kServerUnseenMax) return reading.error;
  return fmt::format("the connections to {} are not visible; run the gateway's node in the coordinator's network namespace",
                     to_string(meter_->servers().front()));
}

void DataBudget::set_held(bool is_held) {
  if (is_held) held_at_ = wanted_.setup().clock->now();
  if (std::exchange(is_held_, is_held) == is_held) return;
  transport_.shared<dispatch::DispatchHub>().hold(lane_, is_held);
  log_decision("monthly budget: the link is {}", is_held ? "held" : "released");
}

void DataBudget::announce(const MonthlyUse& next) {
  const MonthlyUse before = use_.value_or(MonthlyUse());
  const SteadyTime now = wanted_.setup().clock->now();
  if (!next.error.empty()) {
    if (next.error != before.error) news_.add(fmt::format("monthly budget of {}: {}", next.link, next.error));
  } else if (next.is_spent()) {
    if (!before.is_spent())
      news_.add(fmt::format("{} has used its monthly budget of {}: frames stay local until {}, and events are still sent",
                            next.link, format_bytes(next.budget_bytes), time_text(next.ends_ms)));
  } else if (next.is_held && (!hold_announced_at_ || now - *hold_announced_at_ > kHoldNewsPeriod)) {
    hold_announced_at_ = now;
    news_.add(fmt::format("{} has used {} of its monthly {}: frames stay local whenever it is ahead of the month", next.link,
                          format_bytes(next.used_bytes), format_bytes(next.budget_bytes)));
  }
}

void DataBudget::update() {
  if (std::exchange(revision_, wanted_.revision()) != wanted_.revision()) follow_edit();
  const Cluster& cluster = wanted_.cluster();
  const Link* const link = budgeted_link(cluster);
  if (!meter_) return;
  const bool has_budget = link != nullptr;
  MonthlyUse next{.link = has_budget ? link_name(cluster, static_cast<std::size_t>(link - cluster.links.data())) : "uplink",
                  .budget_bytes = has_budget ? link->monthly_bytes : 0,
                  .error = counting_error(link)};
  if (pace_) take_bytes();
  set_held(has_budget && (!next.error.empty() || pace_->holds()));
  next.is_held = is_held_;
  if (pace_) {
    next.used_bytes = pace_->count().bytes;
    next.allowed_bytes = pace_->allowed();
    next.forecast_bytes = pace_->forecast();
    next.since_ms = pace_->count().since_ms;
    next.ends_ms = pace_->ends_ms();
    const double unstored = static_cast<double>(next.used_bytes) - static_cast<double>(stored_bytes_);
    const bool is_urgent = unstored < 0 || (has_budget && unstored > kUnstoredShareMax * static_cast<double>(next.budget_bytes));
    if (!stored_at_ || wanted_.setup().clock->now() - *stored_at_ > (is_urgent ? kCountStoreGapMin : kCountStorePeriod)) store();
  }
  if (next.error.empty()) next.error = store_error_;
  if (has_budget) announce(next);
  use_ = std::move(next);
}

void DataBudget::close() {
  if (!meter_ || !pace_) return;
  (void)meter_->update();
  take_bytes();
  store();
}

}  // namespace tideline::fleet
