// DeadlineExecutor: requests that have a deadline. An AdaptiveExecutor keeps the plans of a DeadlineMap installed side by side,
// and each request takes the one that is best for what the links carry when it is sent. Thread-safe but for add().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "planning/choose/plan_answer.h"
#include "runtime/adapt/adaptive_executor.h"
#include "runtime/executors/executor.h"

namespace tideline {

// What requests did by one of the plans.
struct DeadlineCount {
  Candidate plan;  // named; its estimate is for links as in the cluster file
  std::uint64_t answered = 0;
  std::uint64_t in_time = 0;
};

struct DeadlineReport {
  Millis deadline{0};
  std::vector<DeadlineCount> plans;  // RunAnswer::plan is the position here
  struct LinkNow {
    std::string from;
    std::string to;
    double bytes_per_s = 0;
  };
  std::vector<LinkNow> links;  // that the plans cross, as they were at the end
  std::uint64_t answered() const;
  std::uint64_t in_time() const;
};

class DeadlineExecutor final : public Executor {
 public:
  // Installs a plan with a client of `route`. The ending of its responses says by which exit they left.
  using Install = std::function<Result<std::shared_ptr<Executor>>(const Plan& plan, const Cluster& route, const CancelToken&)>;

  // Plans for the profiles and the question of `chosen`, and installs what may be needed. `cluster` has the addresses to use.
  static Result<std::shared_ptr<DeadlineExecutor>> open(Transport& transport, const Cluster& cluster, const PlanAnswer& chosen,
                                                        Millis deadline, const std::vector<std::string>& codecs, Install install,
                                                        const CancelToken& cancel);

  // The deadline runs from the frame's arrival.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override { return adaptive_->start(request); }
  // Counts a result; `latency`: with all its waiting.
  void add(const RunAnswer& answer, Millis latency);
  DeadlineReport finish() const;

 private:
  class Plans;
  DeadlineExecutor() = default;

  DeadlineReport report_;
  std::shared_ptr<Plans> plans_;
  std::shared_ptr<adapt::AdaptiveExecutor> adaptive_;
};

}  // namespace tideline
