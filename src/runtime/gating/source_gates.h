// SourceGates: the gates in front of any executor: a motion filter, filter models that answer easy frames themselves, and a cache
// of the results of frames that looked the same. models/gates/picture_gates.h has their rule, and silence_filter.h that of the
// gate for sound. Thread-safe.
//
// Each request is decided by what was started before it, however many are in flight. One that repeats the result of an earlier
// request waits for it; it is sent itself if that fails, and dropped if that is dropped. The state outlives a change of the
// executor.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "core/base/mutex.h"
#include "models/gates/picture_gates.h"
#include "runtime/executors/executor.h"

namespace tideline {

class SourceGates : public std::enable_shared_from_this<SourceGates> {
 public:
  // runtime/gating/source_rules.h makes them of a model, or of a stream on a node.
  struct Rules {
    std::vector<PictureGates::Rule> rules;
    std::size_t picture = 0;  // among the inputs
    // The result of the filter model at that position; nothing: it is not confident. One call at a time.
    std::function<std::optional<std::vector<Tensor>>(std::size_t rule, std::span<const std::byte> picture, const CancelToken&)>
        filter = {};
    // Compares the gate's result with the computed one, and sets `is_wrong` and `is_missed`.
    std::function<void(const std::vector<Tensor>& known, const std::vector<Tensor>& computed, SourceGateOutcome&)> judge = {};
    // Whether a result is small enough to be kept; empty: all are.
    std::function<bool(const std::vector<Tensor>&)> may_keep = {};
    // Replaces `rules` for inputs that are no images. One call at a time, in the order of the requests.
    std::function<PictureGates::Decision(const InferRequest&, SteadyTime now)> decide = {};
  };
  explicit SourceGates(Rules rules) : rules_(std::move(rules)), state_(rules_.rules) {}

  // Executor::start() through the gates. The response says in `at_source` what they did. A repeated result has the `ending` of
  // the original, and its age in `origin`. REQUIRES: a shared pointer owns this.
  Result<std::unique_ptr<Executor::Pending>> start(const std::shared_ptr<Executor>& executor, const InferRequest& request);

 private:
  class Gated;
  PictureGates::Decision decide(const InferRequest& request, SteadyTime now);

  const Rules rules_;
  Mutex mutex_;
  PictureGates state_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
