// LoadedGraphs: one session for segments that differ only in their input and output steps, such as the images and the tensors of
// `serve` on a node. It compares the weights themselves, so segments may come from any peer. Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "core/base/mutex.h"
#include "core/platform/byte_source.h"
#include "models/engine/engine.h"

namespace tideline::ort {

class LoadedGraphs {
 public:
  using Load = std::function<Result<std::unique_ptr<Session>>()>;

  // A session in use that has the same graph, weights and threads, or else that of `load`. Waits for one that is loading.
  Result<std::shared_ptr<Session>> open(const ByteSource& onnx, int threads, const Load& load);

 private:
  struct Graph;
  Mutex mutex_;
  std::vector<std::weak_ptr<Graph>> graphs_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::ort
