#include "together_run.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/statistics.h"
#include "core/base/text.h"
#include "core/report/table.h"

namespace tideline::app {
namespace {

using nlohmann::json;

// Of those that are printed one by one, as JSON.
constexpr std::size_t kAnswersKept = 100'000;

}  // namespace

GroupRun::GroupRun(const GroupModel& model, std::vector<std::string> devices, bool is_verified)
    : model_(model),
      devices_(std::move(devices)),
      is_verified_(is_verified),
      left_(model.exits.size()),
      missing_(devices_.size()),
      why_(devices_.size()) {}

void GroupRun::add(const std::string& moment, const InferResponse& response, Millis latency) {
  const GroupResult& answer = group_result(response);
  ++count_;
  ++left_[answer.exit];
  for (const MissingNode& missing : response.missing) {
    const auto device = static_cast<std::size_t>(std::find(devices_.begin(), devices_.end(), missing.node) - devices_.begin());
    ++missing_[device];
    why_[device] = missing.why;
  }
  if (!answer.behind_failure.empty()) {
    behind_failure_ = answer.behind_failure;
    fallback_exit_ = answer.exit;
  }
  score_bytes_ += answer.score_bytes;
  feature_bytes_ += answer.feature_bytes;
  const std::size_t best = best_class(answer.probabilities);
  last_.push_back({moment, answer.exit, best, answer.probabilities[best], response.missing, answer.behind_failure, latency});
  if (last_.size() > kAnswersKept) last_.pop_front();
}

void GroupRun::add(const GroupReference::Verdict& verdict) {
  wrong_ += verdict.is_right ? 0 : 1;
  difference_ = std::max(difference_, verdict.difference);
}

void GroupRun::add_failure(const std::string& moment, const Error& error) {
  if (!first_failure_) first_failure_ = error;
  if (failed_.size() < kAnswersKept) failed_.emplace_back(moment, error.message);
}

void GroupRun::print(Context& context, const std::vector<UnreadFile>& unread) const {
  if (!unread.empty()) context.exit_code = kExitBadInput;
  if (first_failure_) context.exit_code = exit_code_of(*first_failure_);
  if (is_verified_ && !is_right()) context.exit_code = kExitThresholdMissed;
  std::vector<double> latencies_ms;
  for (const One& one : last_) latencies_ms.push_back(one.latency.count());
  const double latency_ms = latencies_ms.empty() ? 0 : median(latencies_ms);
  if (context.output == Output::kJson) return print_json(latency_ms, unread);
  if (is_prose(context)) {
    fmt::print("{} frame sets, {} each; the devices sent {} of scores and {} of features\n", count_,
               format_millis(Millis(latency_ms)), format_bytes(score_bytes_), format_bytes(feature_bytes_));
    for (std::size_t i = 0; i < model_.exits.size(); ++i)
      fmt::print("  exit {}: {} result{}\n", printable(model_.exits[i].output), left_[i], left_[i] == 1 ? "" : "s");
    fmt::print("\n");
  }
  report::Table table({{"device", "device", report::Table::kLeft}, {"missing", "missing"}, {"", "why", report::Table::kLeft}});
  for (std::size_t i = 0; i < devices_.size(); ++i)
    table.add({devices_[i], std::to_string(missing_[i]), printable(why_[i], 200)});
  print_table(context, table);
  if (!is_prose(context)) return;
  if (!behind_failure_.empty())
    fmt::print("\n{} answered in place of its upstream nodes: {}\n", printable(model_.exits[fallback_exit_].output),
               printable(behind_failure_, 300));
  if (unverified_ > 0) fmt::print("\n{} results are unverified: their images could not be fetched.\n", unverified_);
  if (is_verified_ && is_right())
    fmt::print("\nThe results {} (missing devices excluded).\n",
               difference_ == 0 ? "are identical to the unsplit model's"
                                : fmt::format("match the unsplit model's within {:.2g}", difference_));
  if (wrong_ > 0) fmt::print("\n{} results DIFFER from the unsplit model by up to {:.2g}.\n", wrong_, difference_);
}

void GroupRun::print_json(double latency_ms, const std::vector<UnreadFile>& unread) const {
  json printed{{"latency_ms", latency_ms}, {"score_bytes", score_bytes_}, {"feature_bytes", feature_bytes_},
               {"exits", json::array()},   {"devices", json::array()},    {"answers", json::array()},
               {"unread", json::array()},  {"failed", json::array()}};
  for (std::size_t i = 0; i < model_.exits.size(); ++i)
    printed["exits"].push_back({{"output", model_.exits[i].output}, {"answered", left_[i]}});
  for (std::size_t i = 0; i < devices_.size(); ++i)
    printed["devices"].push_back({{"node", devices_[i]}, {"missing", missing_[i]}});
  for (const One& one : last_) {
    json missing = json::array();
    for (const MissingNode& device : one.missing) missing.push_back({{"node", device.node}, {"why", device.why}});
    printed["answers"].push_back({{"moment", one.moment},
                                  {"exit", model_.exits[one.exit].output},
                                  {"class", one.best},
                                  {"probability", one.probability},
                                  {"missing", std::move(missing)},
                                  {"behind_failure", one.behind_failure.empty() ? json(nullptr) : json(one.behind_failure)},
                                  {"latency_ms", one.latency.count()}});
  }
  for (const UnreadFile& file : unread) printed["unread"].push_back({{"file", file.file}, {"error", file.why}});
  for (const auto& [moment, error] : failed_) printed["failed"].push_back({{"moment", moment}, {"error", error}});
  if (is_verified_) {
    printed["verified"] = is_right();
    printed["unverified"] = unverified_;
  }
  fmt::print("{}\n", printed.dump(2, ' ', false, json::error_handler_t::replace));
}

}  // namespace tideline::app
