// ModelSlot: the version of a model that a service runs, and the rule by which it follows the model's files. A new version is
// loaded and checked beside the running one, and replaces it only if its files stayed the same throughout. Failures are retried
// with a back-off. Thread-safe, with one is_due() or load() at a time.
//
//   if (slot.is_due(files)) (void)slot.load(files, [&] { return open(files); });   // about once a second
//   TIDELINE_TRY(const auto model, slot.get());                                    // once for each request
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/backoff.h"
#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/platform/clock.h"

namespace tideline {

struct WatchedFiles {
  std::string model;
  std::vector<std::string> others = {};

  // Changes when one of them is written, replaced or removed.
  std::string stamp() const;
  // The model's external data, for which it is read. None if that fails.
  std::vector<std::string> weights() const;
};

// The part of ModelSlot that does not depend on the model's type.
class ModelSlotBase {
 public:
  // `title` begins its lines in the log. `clock` must outlive it.
  explicit ModelSlotBase(std::string title, const MonotonicClock& clock = real_clock())
      : title_(std::move(title)), clock_(clock) {}

  // Whether the running version is from the files as they are now.
  bool is_current(const WatchedFiles& files) const;
  // Whether it is not, the files have not changed since the previous call, and no back-off is running.
  bool is_due(const WatchedFiles& files);
  // The running version counts as outdated, although its files are the same.
  void expire();
  // Of the last load, unless the running version is current again.
  std::optional<Error> failure() const;

 protected:
  using Untyped = Result<std::shared_ptr<void>>;
  Untyped get_untyped() const;
  Status load_untyped(const WatchedFiles& files, const std::function<Untyped()>& open);

 private:
  // With the external weights that the last load found.
  std::string stamp_of(WatchedFiles files) const;

  const std::string title_;
  const MonotonicClock& clock_;
  // Of is_due() and load():
  std::string seen_;
  std::string running_parts_;  // the stamp of the running version's graph and weights
  std::string running_config_;
  Backoff backoff_{std::chrono::milliseconds(500), std::chrono::seconds(10)};
  SteadyTime retry_at_{};
  // Destroying a model waits for its threads, which must not delay the last request that uses it.
  std::vector<std::shared_ptr<void>> replaced_;

  mutable Mutex mutex_;
  std::shared_ptr<void> model_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<std::string> weights_ TIDELINE_GUARDED_BY(mutex_);
  std::string stamp_ TIDELINE_GUARDED_BY(mutex_);
  std::optional<Error> failure_ TIDELINE_GUARDED_BY(mutex_);
};

template <class Loaded>
class ModelSlot : public ModelSlotBase {
 public:
  using ModelSlotBase::ModelSlotBase;

  // The running version, or why there is none.
  Result<std::shared_ptr<Loaded>> get() const {
    TIDELINE_TRY(const std::shared_ptr<void> model, get_untyped());
    return std::static_pointer_cast<Loaded>(model);
  }

  // `open` loads and checks. After an error the running version stays, which is logged; without one, logging is left to the
  // caller.
  Status load(const WatchedFiles& files, const std::function<Result<std::shared_ptr<Loaded>>()>& open) {
    return load_untyped(files, [&]() -> Untyped {
      TIDELINE_TRY(std::shared_ptr<void> model, open());
      return model;
    });
  }
};

}  // namespace tideline
