// StoredFeed: a QueueFeed that continues after a restart (docs/internals/readings.md). It takes no input before it is opened, so
// that an edit can prepare it beside the feed that it may replace. Thread-safe.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <string>

#include "models/load/input_template.h"
#include "runtime/pipeline/kept_states.h"
#include "runtime/pipeline/queue_feed.h"

namespace tideline {

namespace proto {
class InputCheckpoint;
class InputLog;
class InputRecord;
}  // namespace proto

class InputSpool;

// A copy that refers to no loaded model.
InputTemplate owning(InputTemplate model);
bool makes_same_requests(const InputTemplate& one, const InputTemplate& other);

class StoredFeed : public QueueFeed {
 public:
  // What is stored beside the account. The numbers are stored too.
  enum class Keeps : std::uint8_t {
    kNothing = 0,   // queued frames count as lost after a restart
    kPosition = 1,  // a file is read again, without the frames that are done with
    kReadings = 2,
  };
  struct Definition {
    Keeps keeps = Keeps::kNothing;
    std::string source_key = {};  // what is read
    std::string window_key = {};  // stored frames, or a position, are valid while this is unchanged
    std::vector<std::string> subscriptions = {};
    double steady_rate_hz = 0;  // of a source that does not wait: so many frames are lost in each second after a crash
  };
  StoredFeed(QueueFeedOptions options, Definition definition);
  ~StoredFeed() override;

  // Continues where the spool at `path` (without its ending) ends; empty: nothing is stored. From now on frames have tickets.
  // While an existing spool cannot be opened, the feed is away and tick() retries.
  void open(const std::string& path, const std::string& name);
  // For a single run, whose frames need no tickets. The first wait() implies it.
  void open_plain();
  // Releases the frames whose results are secured, and commits. Call it about twice a second.
  void tick(std::uint64_t secured);
  enum class End : std::uint8_t {
    kPause,    // another feed may continue
    kRemoved,  // the spool is deleted, unless it has queued windows
  };
  // Takes no more input, and commits. Frames in flight stay queued for the next feed.
  void close(End end, std::uint64_t secured = kAllSecured);
  bool is_open() const { return is_open_; }
  bool is_closed() const { return closed_.cancelled(); }
  const Definition& definition() const { return definition_; }

  // Whether this feed makes the frames that `next` would. If so, it has taken over the rate and the drop rule of `next`.
  virtual bool stand_in_for(const StoredFeed& /*next*/) { return false; }
  // From now on a sensor has one frame in flight at most, so that a retry finds the state unchanged.
  std::shared_ptr<RecurrentStates> states_for(const std::string& model) override;

  // Otherwise the first wait() does.
  void start_reading();
  std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  FrameCounts counts() const override;

 protected:
  // Before the first frame is asked for, so that a file or a command loses nothing while its task is deployed.
  virtual void start() {}
  // These four are called with log_mutex(). `session`: names this source at a broker; empty if nothing is stored.
  // `stale`: subscriptions of earlier definitions.
  virtual void on_open(const std::string& /*session*/, const std::vector<std::string>& /*stale*/) {}
  virtual void on_close() {}
  virtual void save(proto::InputCheckpoint& /*checkpoint*/) const {}
  // Of kReadings. `shift` turns the log's monotonic times into this process's.
  virtual void replay(const proto::InputLog& /*log*/, Nanos /*shift*/) {}

  // Of its task. It takes log_mutex().
  std::string name() const;
  // Held from append() until the record is applied.
  std::mutex& log_mutex() const { return log_mutex_; }
  // Sets the record's times. `is_acknowledged`: it is stored on return unless the disk is full, and otherwise with the next
  // tick().
  Status append(proto::InputRecord& record, bool is_acknowledged);
  // Commits a checkpoint, for a change that no record describes.
  void commit_checkpoint();
  // Of kPosition, before the first frame. The stored position counts if `content` begins with the content of that time.
  void resume_file(std::string_view content);
  // Releases a blocked writer. A derived class cancels it before it waits for its thread.
  const CancelToken& closed() const { return closed_; }

 private:
  // With log_mutex_:
  void load();
  void restore(const proto::InputLog& log);
  std::string write_position(bool with_checkpoint);
  void publish_error();

  const Definition definition_;
  const CancelToken closed_;
  std::atomic<bool> is_open_ = false;
  std::once_flag started_;

  mutable std::mutex log_mutex_;
  // Guarded by log_mutex_:
  std::unique_ptr<InputSpool> spool_;
  std::string name_;
  std::string identity_;
  std::vector<std::string> stale_subscriptions_;
  std::uint64_t file_bytes_ = 0;
  std::string file_sha256_;
  SourceAccount committed_;
  SteadyTime committed_at_;

  KeptStates states_;

  mutable std::mutex error_mutex_;
  std::string error_;  // of the spool; guarded by error_mutex_
};

}  // namespace tideline
