// StreamStore: a node's streams and the results that no coordinator has acknowledged, in memory and in a StreamFile.
//
//   - Results that are acknowledged within a second never reach the disk, which spares the flash of a small board. A node that is
//     killed loses that second; one that shuts down loses nothing.
//   - Over the size limit, the largest backlog drops its oldest results. They are counted as lost and logged. An owner's
//     streams and results also have a quota, and an owner that adds nothing loses nothing to others.
//   - While the disk takes nothing or has only its reserve, streams and results stay in memory and the write is retried.
//   - A damaged file is set aside. What is readable is copied to a new one, and the rest is counted as lost.
//   - Each opening starts a new run of every stream, so that run and number identify a result whatever the file has lost.
//
// Thread-safe. One process at a time has the file.
//
//   TIDELINE_TRY(auto store, StreamStore::open("segments/streams/gw1.sqlite", 1'000'000'000));
//   store->add(id, answer, payload);
//   for (const auto& kept : store->after({id, run, done}, 64, 1 << 20)) send(kept->answer, kept->payload);
//   store->release({id, run, done});
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "core/base/backoff.h"
#include "core/base/log.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/platform/clock.h"
#include "net/wire/stream_messages.h"
#include "node/streams/stream_file.h"

namespace tideline::streams {

class StreamStore {
 public:
  struct Stream {
    wire::StartStream request;
    std::string inputs;      // the request's payload
    std::string owner = {};  // an authenticated name; empty: it has none
  };
  using Position = wire::ReadStreams::Wanted;

  // Creates the file if it is missing. kOverloaded while another process has it; kUnsupported if a later release wrote it.
  // `quota`: the bytes of one owner; absent: no limit.
  static Result<std::unique_ptr<StreamStore>> open(const std::string& path, Bytes bytes_max,
                                                   const MonotonicClock& clock = real_clock(), std::optional<Bytes> quota = {});
  // Writes what is not on the disk yet.
  ~StreamStore();
  StreamStore(const StreamStore&) = delete;
  StreamStore& operator=(const StreamStore&) = delete;

  Result<std::vector<Stream>> streams(bool with_paused = false);
  // Adds a stream or replaces its definition. It is on the disk on return, if the disk takes it. An empty `owner` leaves the
  // stream's owner unchanged.
  Status keep(const wire::StartStream& request, std::string_view inputs, const std::string& owner = {});
  // kOverloaded if the owner's definitions would exceed its quota with this one.
  Status check_quota(const Stream& stream) const;
  enum class Access : std::uint8_t { kNoStream, kGranted, kDenied };
  // Whether `caller` may use the stream; an empty name may use all. The first name that asks for a stream without an owner adopts
  // it.
  Access access(const Sha256& id, const std::string& caller);
  // It is not resumed after a restart; its results stay.
  void pause(const Sha256& id);
  void forget(const Sha256& id);

  // Gives the result its number: from 1 on, rising by one, also after a restart; a crash may leave some out. A failure is merged
  // with the failure before it until that one has been read. Returns the result with its id; null if there is no such stream.
  std::shared_ptr<const KeptAnswer> add(const Sha256& id, wire::StreamAnswer answer, std::string payload);
  // A result is on the disk, acknowledged or counted as lost once secured() reaches the mark() that was read after its add().
  std::uint64_t mark() const;
  std::uint64_t secured() const;
  // Counts a result that could not be added.
  void count_lost(const Sha256& id);
  // The results after that position, oldest first and all of one run; at least one, if there is any. A position in an unknown run
  // is the beginning.
  std::vector<std::shared_ptr<const KeptAnswer>> after(const Position& position, std::size_t count, Bytes bytes);
  // Deletes the results up to that position.
  void release(const Position& position);

  // There is no stream.
  bool is_empty() const;

  struct Figures {
    std::uint64_t run = 0;     // of new results; 0: there is no such stream
    std::uint64_t newest = 0;  // number of the last result
    std::uint64_t waiting = 0;
    std::uint64_t lost = 0;
    std::chrono::seconds silent{0};  // since its coordinator last asked
  };
  Figures figures(const Sha256& id) const;
  std::vector<Sha256> silent_for(std::chrono::seconds time) const;
  // Writes what has waited for a second, or everything while nobody asks. Call it a few times a second. True when the file could
  // be opened only now, so that streams() may have more.
  bool tick();

 private:
  struct Shelf;
  StreamStore(std::string path, Bytes bytes_max, std::optional<Bytes> quota, const MonotonicClock& clock);
  // All with mutex_:
  Shelf* find(const Sha256& id) const;
  // Opens the file and merges its streams with those in memory.
  Status attach();
  void merge(std::vector<StreamRecord> records);
  void adopt(StreamRecord record);
  // Replaces a damaged file.
  void recover(const Error& damage);
  void on_read_error(const Error& error);
  void on_write_error(const Error& error);
  // Writes all changes, and the results that were added before `until`.
  void write(SteadyTime until);
  Status write_changes(SteadyTime until);
  // Returns how many results that were.
  std::uint64_t release_up_to(Shelf& shelf, std::uint64_t number);
  void make_room();
  void enforce_quota(Bytes quota);
  // Drops a part of the backlog in the file; false if that was not possible.
  bool drop_oldest(Shelf& shelf, std::string_view why);
  void note_dropped(Shelf& shelf, std::uint64_t count, std::string_view why);

  const std::string path_;
  const Bytes bytes_max_;
  const std::optional<Bytes> quota_;
  const MonotonicClock& clock_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::unique_ptr<StreamFile> file_;  // null while it cannot be opened
  std::map<Sha256, std::unique_ptr<Shelf>> shelves_;
  std::vector<Sha256> forgotten_;  // and still in the file
  std::int64_t next_place_ = 1;
  SteadyTime ticked_{};
  std::optional<SteadyTime> retry_at_;  // set while the disk takes nothing
  Backoff backoff_{std::chrono::seconds(1), std::chrono::seconds(30)};
  bool has_warned_of_disk_ = false;
  int read_errors_ = 0;  // in a row
};

}  // namespace tideline::streams
