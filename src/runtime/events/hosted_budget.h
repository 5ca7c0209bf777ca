// What a coordinator and the node that reads a camera exchange about the task's accuracy budget (docs/internals/following.md).
// Values; the functions are pure, and the readers are safe for untrusted bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/output/result_type.h"
#include "models/output/score_margin.h"
#include "net/wire/stream_messages.h"
#include "runtime/events/measured_agreement.h"
#include "runtime/events/model_signature.h"

namespace tideline {

// How the results of one model are judged.
struct CheckRules {
  double max_loss = 0;
  ModelSignature signature = {};  // On a node, it has an input section.
  ResultParts parts = {};
  std::optional<BoxThreshold> threshold = {};
  bool can_follow = false;    // only with a threshold
  bool steers_video = false;  // the same
  bool operator==(const CheckRules& other) const;
};

// What changes while the task runs.
struct CheckOrders {
  std::set<std::string> following = {};  // the options that may be followed
  std::int64_t fit = 0;                  // identifies the options in use. With another one, a node forgets what it has withdrawn
  std::uint64_t sample = 0;              // identifies the sample of frames that a fit is waiting for; 0: there is none
  bool operator==(const CheckOrders&) const = default;
};

struct HostedBudget {
  CheckRules rules = {};
  CheckOrders orders = {};
  wire::StartStream exact = {};  // the plan that runs the original model on the camera's node
  bool operator==(const HostedBudget&) const = default;
};

// What the node's checks have found under one CheckOrders::fit.
struct CheckReport {
  std::int64_t fit = 0;
  std::vector<MeasuredAgreement> measured = {};
  std::vector<MeasuredAgreement> breaches = {};  // all so far, since a report may be lost
};

// As `Budget` of task.proto. kInvalidArgument for anything that the checks could not use.
std::string write_hosted_budget(const HostedBudget& budget);
Result<HostedBudget> parse_hosted_budget(const std::string& bytes);

// As `SourceCounts` of task.proto. Nothing: the bytes have no report, or are damaged.
std::vector<std::byte> write_check_report(const CheckReport& report);
std::optional<CheckReport> read_check_report(std::span<const std::byte> bytes);

}  // namespace tideline
