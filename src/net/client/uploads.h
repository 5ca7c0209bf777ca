// Uploads: what the clients of one transport share about segments. It lets them extract and upload a segment once for each node,
// has the uploads to a node take turns, and reports their progress. Thread-safe.
//
//   transport.shared<Uploads>().run_in_background();
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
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
#include "net/client/upload_window.h"
#include "planning/cluster/cluster.h"

namespace tideline {

// Whether so many bytes take long enough over the link, by the cluster file, that results should not wait for them. Never
// within one host.
bool is_slow_upload(const Cluster& cluster, const Link& link, Bytes bytes);

class Uploads {
 public:
  // Such a file is worth neither an offer of its pieces nor the wait for a turn.
  static constexpr Bytes kSmallFileBytes = 2048;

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

  // From now on uploads log their progress.
  void run_in_background() { is_background_ = true; }
  // One line for each upload to that node.
  std::vector<std::string> progress(const std::string& node) const;
  // Of all uploads to one node.
  struct Pace {
    Bytes left = 0;
    double bytes_per_s = 0;  // of about the last half minute; 0: not known yet
  };
  std::map<std::string, Pace> paces() const;

  // One upload, used by one thread.
  class Transfer {
   public:
    // `route` names the links to the node.
    Transfer(Uploads& uploads, std::string node, std::string route, Bytes done, Bytes total);
    ~Transfer();
    Transfer(const Transfer&) = delete;
    Transfer& operator=(const Transfer&) = delete;
    // Uploads to a node take turns. Otherwise each would add its own queue, and send the weights that another is sending. Keeps
    // the turn unless it is over. REQUIRES: nothing of this upload is in flight.
    void await_turn(const CancelToken& cancel);
    bool is_turn_over() const;
    // Passes from one upload on the route to the next.
    UploadWindow& window() { return window_; }
    // After each response, with the bytes that the node has, and those of them that have just crossed the link.
    void advance(Bytes done, Bytes sent = 0);

   private:
    friend class Uploads;
    // These REQUIRE the mutex of uploads_.
    std::string text() const;
    double bytes_per_s() const;
    bool has_used_up_turn(SteadyTime now) const;
    void leave_line();

    Uploads& uploads_;
    const std::string node_;
    const std::string route_;
    const Bytes total_;
    std::atomic<Bytes> done_;
    UploadWindow window_;
    SteadyTime turn_began_{};
    SteadyTime log_at_;
    // Guarded by the mutex of uploads_:
    Bytes sent_ = 0;
    SteadyTime sent_since_ = std::chrono::steady_clock::now();
  };

 private:
  struct Line {
    std::deque<const Transfer*> transfers;  // the first has the turn
    SteadyTime moved_at{};                  // when it got the turn, or its last response
  };

  std::atomic<bool> is_background_{false};
  mutable std::mutex mutex_;
  std::condition_variable_any released_;
  // Guarded by mutex_:
  std::map<std::string, Extracted> extracted_;
  std::set<std::string> claimed_;
  std::set<const Transfer*> transfers_;
  std::map<std::string, Line> lines_;            // by node
  std::map<std::string, UploadWindow> windows_;  // by route
};

}  // namespace tideline
