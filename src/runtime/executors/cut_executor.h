// CutExecutor: runs requests along the route of the plan that a client has deployed.
#pragma once

#include <memory>
#include <utility>

#include "core/base/control.h"
#include "net/client/client.h"
#include "runtime/executors/executor.h"

namespace tideline {

// Reports the segments of a deployment as steps of `control`, which must outlive the result.
ClusterClient::Progress push_progress(const Control& control);

class CutExecutor final : public Executor {
 public:
  // `fetches`: a result that another node keeps (`result_to`) is fetched, after its latency has been taken.
  explicit CutExecutor(std::shared_ptr<ClusterClient> client, bool fetches = false)
      : client_(std::move(client)), fetches_(fetches) {}

  // The pending request keeps the client, and may outlive this executor.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;

 private:
  const std::shared_ptr<ClusterClient> client_;
  const bool fetches_;
};

}  // namespace tideline
