// DeadlineExecutor: requests that have a deadline. The plans of a DeadlineMap lie side by side on the nodes, and each request
// takes the one that is best for what the links carry when it is sent. Thread-safe but for open() and add().
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "core/base/mutex.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "net/health/link_watch.h"
#include "planning/choose/plan_answer.h"
#include "planning/planner/deadline_map.h"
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

class DeadlineExecutor final : public BlockingExecutor {
 public:
  // Plans for the model, the profiles and the question of `chosen`, and installs what may be needed. `cluster` has the addresses
  // to use. `loaded` and `chosen` must outlive this.
  static Result<std::unique_ptr<DeadlineExecutor>> open(std::shared_ptr<ClusterClient> shared_client, const LoadedModel& loaded,
                                                        const Cluster& cluster, const PlanAnswer& chosen, Millis deadline,
                                                        const Control& control, const ClusterClient::Progress& progress,
                                                        DeployReport& deployed);

  // Counts an answer; `latency`: with all its waiting.
  void add(const RunAnswer& answer, Millis latency);
  DeadlineReport finish() const;

 private:
  DeadlineExecutor(std::shared_ptr<ClusterClient> client, Cluster cluster, DeadlineMap map)
      : client_(std::move(client)), cluster_(std::move(cluster)), map_(std::move(map)) {}
  // The deadline runs from the frame's arrival. The ending of the response is the position in loaded.exits, from 1 on; 0 of the
  // whole model. Where a node on the route is lost, the request is retried once, by a plan without it.
  Result<InferResponse> execute(const InferRequest& request) override;
  Result<RunAnswer> run_by(std::uint32_t plan, const std::vector<TensorView>& inputs, const RunRequest& request);
  // What an answer says of the links that it has crossed, and of its plan. `was_alone`: no other request was under way with it.
  void learn(const RunAnswer& answer, bool was_alone);
  // By how much each plan takes longer than predicted: what three of four of its latest answers kept. One that has not answered
  // three times, or not for ten seconds, counts like the one that is least late, and so is tried again.
  std::vector<double> late_ms() const;

  const std::shared_ptr<ClusterClient> client_;
  const Cluster cluster_;
  DeadlineMap map_;
  std::vector<std::uint8_t> endings_;  // by plan
  DeadlineReport report_;
  struct Lateness {
    std::deque<double> recent_ms;
    SteadyTime at{};  // of its latest answer
  };
  std::atomic<std::uint64_t> sent_ = 0;
  std::atomic<std::uint64_t> under_way_ = 0;
  mutable Mutex mutex_;
  std::vector<Lateness> lateness_ TIDELINE_GUARDED_BY(mutex_);  // by plan
  std::optional<LinkWatch> links_;
};

}  // namespace tideline
