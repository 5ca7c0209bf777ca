// Uploads: what the clients of one transport share about segments. It lets them extract and upload a segment once for each node,
// keeps uploads behind requests, and reports their progress. Thread-safe.
//
//   transport.shared<Uploads>().run_in_background();
#pragma once

#include <atomic>
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/hash.h"
#include "core/base/units.h"
#include "core/tensor/tensor.h"
#include "planning/cluster/cluster.h"

namespace tideline {

// Whether so many bytes take long enough over the link, by the cluster file, that results should not wait for them. Never
// within one host.
bool is_slow_upload(const Cluster& cluster, const Link& link, Bytes bytes);

// Sizes the pieces of an upload, of which one is in flight at a time, so that a request waits only briefly behind one. The
// quickest piece gives the round-trip time; the rest of a piece's time is the queue on the link, whoever has caused it.
class PieceSizer {
 public:
  Bytes bytes() const { return bytes_; }
  void observe(Millis took);

 private:
  static constexpr Bytes kBytesMin = 1024;
  Bytes bytes_ = kBytesMin;
  Millis round_trip_ = Millis::max();
};

class Uploads {
 public:
  struct Extracted {
    Sha256 hash;
    std::vector<TensorSpec> outputs;
    // After a cancelled upload. The node lets others continue it only once it has seen that session end.
    SteadyTime resumable_at{};
  };
  std::optional<Extracted> find(const std::string& key) const;
  void remember(const std::string& key, Extracted segment);

  // The sole right to work on `key`, until the result is destroyed. If another thread has it, waits for its end or for `cancel`
  // and returns null: the work may be done by then.
  std::shared_ptr<void> claim_or_wait(const std::string& key, const CancelToken& cancel);

  // From now on requests run beside the uploads, which yield to them and log their progress.
  void run_in_background() { is_background_ = true; }
  // Background uploads to that node leave the link idle most of the time until then. Short queues are not enough for a sender
  // that paces by its measured rate, as BBR does: beside an upload, a new connection never learns the link's bandwidth.
  void throttle(const std::string& node, SteadyTime until);
  // One line for each upload to that node.
  std::vector<std::string> progress(const std::string& node) const;

  // One upload, used by one thread.
  class Transfer {
   public:
    Transfer(Uploads& uploads, std::string node, Bytes done, Bytes total);
    ~Transfer();
    Transfer(const Transfer&) = delete;
    Transfer& operator=(const Transfer&) = delete;
    // Waits for this upload's turn, and returns the most bytes of its next piece. Background uploads to a node take turns,
    // because each would mistake the others' queue for the round trip, and add its own.
    Bytes begin_piece(const CancelToken& cancel);
    // After each piece, with the bytes that the node has.
    void advance(Bytes done);

   private:
    friend class Uploads;
    std::string text() const;

    Uploads& uploads_;
    const std::string node_;
    const Bytes total_;
    std::atomic<Bytes> done_;
    PieceSizer sizer_;
    SteadyTime asked_{};  // for its latest turn; guarded by the mutex of uploads_
    SteadyTime began_ = std::chrono::steady_clock::now();
    SteadyTime log_at_;
  };

 private:
  std::atomic<bool> is_background_{false};
  mutable std::mutex mutex_;
  std::condition_variable_any released_;
  // Guarded by mutex_:
  std::map<std::string, Extracted> extracted_;
  std::set<std::string> claimed_;
  std::map<std::string, SteadyTime> throttled_until_;
  std::set<const Transfer*> transfers_;
};

}  // namespace tideline
