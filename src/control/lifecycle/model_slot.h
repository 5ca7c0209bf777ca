// ModelSlot: the version of a model that a service runs, and the rule by which it follows the model's files
// (docs/guides/models.md). A new version is loaded and tried beside the running one, and replaces it only if its files
// stayed the same throughout. Failures are retried with a back-off. If the first load fails, the version that was accepted last
// runs. Thread-safe, with one is_due() or load() at a time.
//
//   if (slot.is_due(files)) (void)slot.load(files, open);   // about once a second
//   TIDELINE_TRY(const auto model, slot.get());             // once for each request
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "control/lifecycle/kept_version.h"
#include "core/base/backoff.h"
#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/platform/clock.h"

namespace tideline {

// For how long the new files of a model wait for its other files, and for a list of labels that nothing ties to the weights.
inline constexpr std::chrono::seconds kOtherHalfWait{10};

struct WatchedFiles {
  std::string model;
  std::string config = {};
  std::string sample = {};
};

template <class Loaded>
struct OpenedModel {
  std::shared_ptr<Loaded> model;
  ModelVersion version;
  std::string too_slow = {};  // why it misses the service's time limit; empty: it does not
  // Its clients name the classes by number, so the classes of a file name must stay.
  bool has_labels_in_clients = false;
};

// The part of ModelSlot that does not depend on the model's type.
class ModelSlotBase {
 public:
  // `title` begins its lines in the log. `kept_folder`: as in kept_version.h; empty: none. `clock` must outlive it.
  ModelSlotBase(std::string title, std::string kept_folder, const MonotonicClock& clock = real_clock())
      : title_(std::move(title)), kept_folder_(std::move(kept_folder)), clock_(clock) {}

  // Whether the running version is from the files as they are now.
  bool is_current(const WatchedFiles& files) const;
  // Whether it is not, the files have not changed since the previous call, and no back-off is running.
  bool is_due(const WatchedFiles& files);
  // The running version counts as outdated, although its files are the same.
  void expire();
  // Of the last load, unless the running version is current again.
  std::optional<Error> failure() const;
  // Whether that load has only begun the kOtherHalfWait.
  bool awaits_other_half() const { return awaits_other_half_; }
  // Whether what runs is from start().
  bool is_provisional() const { return is_provisional_; }

 protected:
  using Open = std::function<Result<OpenedModel<void>>(const WatchedFiles& files)>;
  Result<std::shared_ptr<void>> get_untyped() const;
  bool start_untyped(const WatchedFiles& files, const Open& open);
  Status load_untyped(const WatchedFiles& files, const Open& open);

 private:
  // With the other files that the last load found.
  std::vector<std::string> watched(const WatchedFiles& files) const;
  // Returns watched().
  std::vector<std::string> look_at(const WatchedFiles& files);
  Status check_edit(const std::vector<std::string>& parts, const std::string& config) const;
  Status check_update(const OpenedModel<void>& next, const std::vector<std::string>& files);
  bool start_kept_version(const WatchedFiles& files, const Open& open);

  const std::string title_;
  const std::string kept_folder_;
  const MonotonicClock& clock_;
  // Of is_due() and load():
  std::string seen_;
  std::optional<SteadyTime> seen_since_;  // nothing: since before the start
  std::optional<KeptVersion> accepted_;   // the running version, or the kept one
  std::string running_parts_;             // the stamp of the running version's graph and weights
  std::string running_config_;
  bool awaits_other_half_ = false;
  bool is_provisional_ = false;
  SteadyTime other_half_due_{};  // Until then, half an update completes the previous one.
  Backoff backoff_{std::chrono::milliseconds(500), std::chrono::seconds(10)};
  SteadyTime retry_at_{};
  // Destroying a model waits for its threads, which must not delay the last request that uses it.
  std::vector<std::shared_ptr<void>> replaced_;

  mutable Mutex mutex_;
  std::shared_ptr<void> model_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<std::string> listed_ TIDELINE_GUARDED_BY(mutex_);
  std::string stamp_ TIDELINE_GUARDED_BY(mutex_);
  std::optional<Error> failure_ TIDELINE_GUARDED_BY(mutex_);
};

template <class Loaded>
class ModelSlot : public ModelSlotBase {
 public:
  using ModelSlotBase::ModelSlotBase;
  using Opener = std::function<Result<OpenedModel<Loaded>>(const WatchedFiles& files)>;

  // The running version, or why there is none.
  Result<std::shared_ptr<Loaded>> get() const {
    TIDELINE_TRY(const std::shared_ptr<void> model, get_untyped());
    return std::static_pointer_cast<Loaded>(model);
  }

  // `open` loads and tries `files`, or the kept copies of them. After an error the running version stays, which is logged;
  // without one, or with a provisional one, logging is left to the caller.
  Status load(const WatchedFiles& files, const Opener& open) { return load_untyped(files, untyped(open)); }
  // Before the first load(), which replaces it: runs a form of the model that opens more quickly, or of the kept version if
  // the files would not be accepted yet. That neither accepts nor refuses them. Returns whether a version runs.
  bool start(const WatchedFiles& files, const Opener& open) { return start_untyped(files, untyped(open)); }

 private:
  static Open untyped(const Opener& open) {
    return [&open](const WatchedFiles& from) -> Result<OpenedModel<void>> {
      TIDELINE_TRY(OpenedModel<Loaded> opened, open(from));
      return OpenedModel<void>{std::move(opened.model), std::move(opened.version), std::move(opened.too_slow),
                               opened.has_labels_in_clients};
    };
  }
};

}  // namespace tideline
