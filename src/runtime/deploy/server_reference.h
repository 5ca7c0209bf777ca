// ServerReference: runs the checks of a gateway that cannot run the model. It takes the segments of a working plan, so nothing is
// uploaded, and sends the frame as a task without a budget would. Thread-safe.
#pragma once

#include <memory>

#include "core/base/mutex.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "runtime/executors/executor.h"

namespace tideline {

class ServerReference final : public BlockingExecutor {
 public:
  // The first request installs the plan. `loaded` and the client's transport must last until close().
  ServerReference(const LoadedModel& loaded, Plan plan, std::shared_ptr<ClusterClient> client);

  // Cancels a running request and waits for it. Later ones end with kCancelled.
  void close();

 private:
  Result<InferResponse> execute(const InferRequest& request) override;

  const LoadedModel& loaded_;
  const Plan plan_;
  const CancelToken closed_;
  Mutex mutex_;
  std::shared_ptr<ClusterClient> client_ TIDELINE_GUARDED_BY(mutex_);
  bool is_installed_ TIDELINE_GUARDED_BY(mutex_) = false;
};

}  // namespace tideline
