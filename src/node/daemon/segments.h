// LoadedSegments: the segments that plans on this node use, and those of them that are in memory. Each is loaded once, however
// many plans and callers use it, and its memory is reserved before anything of it is read: the packages in memory never exceed
// the limit together. Where a new one has no room, those that were used least recently are dropped, and loaded again when a
// request comes; one that is in use never is. So one node runs more models than it has memory for, at the price of loading.
// Thread-safe.
//
//   TIDELINE_TRY(const auto segment, segments.load(hash));              // when a plan is installed
//   TIDELINE_TRY(const auto in_use, segment->use(deadline, cancel));    // in the engine's turn
//   in_use->session->run(..);
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "models/batch/batch_session.h"
#include "models/engine/engine.h"
#include "node/daemon/segment_store.h"
#include "node/queue/run_times.h"

namespace tideline {

class LoadedSegments;

// A segment in memory.
struct SegmentInMemory {
  std::shared_ptr<void> reservation;  // first: given back after the session has gone
  std::unique_ptr<Session> session;
  std::unique_ptr<BatchSession> batch;  // null: each request is one call
};

// A segment that plans use; shared by all their stages. It goes, and its memory is free again, with the last of them.
class LoadedSegment {
 public:
  // REQUIRES: the LoadedSegments outlives it.
  LoadedSegment(LoadedSegments& all, const Sha256& hash, const SegmentInMemory& memory, std::shared_ptr<void> kept);
  ~LoadedSegment();
  LoadedSegment(const LoadedSegment&) = delete;
  LoadedSegment& operator=(const LoadedSegment&) = delete;

  const Sha256& hash() const { return hash_; }
  const std::vector<TensorSpec>& inputs() const { return inputs_; }
  const std::vector<TensorSpec>& outputs() const { return outputs_; }
  bool has_input_steps() const { return has_input_steps_; }
  bool takes_batches() const { return takes_batches_; }
  // In memory as long as the answer lives; loaded again when it was dropped. kDeadlineExceeded or kCancelled while it waits for
  // others that are in use, kNotFound when the store has lost it, or what the engine says.
  Result<std::shared_ptr<SegmentInMemory>> use(SteadyTime deadline, const CancelToken& cancel);
  // Gives up the memory of another one that nobody uses now; false: there is none.
  bool drop_another();
  // Of its runs on the engine, of those that take all workers, and of its input steps where they run apart.
  queue::RunTimes& run_times() { return run_times_; }
  queue::RunTimes& exclusive_times() { return exclusive_times_; }
  queue::RunTimes& input_times() { return input_times_; }

 private:
  LoadedSegments& all_;
  const Sha256 hash_;
  const std::vector<TensorSpec> inputs_;
  const std::vector<TensorSpec> outputs_;
  const bool has_input_steps_;
  const bool takes_batches_;
  const std::shared_ptr<void> kept_;  // in the store, for when it is loaded again
  queue::RunTimes run_times_, exclusive_times_, input_times_;
};

class LoadedSegments {
 public:
  // `memory_max` of all packages together; 0: no limit. `budget`: what they take from besides, with others; may be null. Engine
  // and store must outlive it. `workers`: whose cores a lone run may take.
  LoadedSegments(Engine& engine, SegmentStore& store, Bytes memory_max, std::shared_ptr<MemoryBudget> budget = nullptr,
                 int workers = 1);

  // For a plan that is installed: from memory, or from the store; waits for whoever loads the same, and for those in use where
  // there is no room otherwise. kNotFound, kOverloaded when it is larger than the limit, or what the engine says.
  Result<std::shared_ptr<LoadedSegment>> load(const Sha256& hash);
  // Room for something else beside them, until the answer goes; segments that nobody uses now make it. kOverloaded, with what
  // `what` needs and how much there is.
  Result<std::shared_ptr<void>> set_aside(Bytes bytes, std::string_view what);
  // `release` frees room that was set aside and that no plan uses; false: there is none. A segment without room calls it before
  // dropping others, with no lock held. REQUIRES: nothing is loading.
  void set_release_unused(std::function<bool()> release) { release_unused_ = std::move(release); }
  // Evicts the second copies for idle cores, or else one unused segment. False if there is neither.
  bool drop_one();
  // In memory now.
  std::size_t count();
  Bytes reserved_bytes() const;
  // How often one was dropped for another, and loaded again for a request.
  std::uint64_t dropped() const;
  std::uint64_t reloaded() const;

 private:
  friend class LoadedSegment;
  struct Account {
    mutable std::mutex mutex;
    Bytes bytes = 0;  // guarded by mutex
  };
  struct Entry {
    std::weak_ptr<LoadedSegment> installed;
    std::shared_ptr<SegmentInMemory> memory;  // null: dropped, or not loaded yet
    std::uint64_t used = 0;                   // when it was used last, as a number that rises
    bool loading = false;
  };
  // In memory, whoever's it is. With `for_request` it counts as loaded again.
  Result<std::shared_ptr<SegmentInMemory>> bring(const Sha256& hash, SteadyTime deadline, const CancelToken* cancel,
                                                 bool for_request);
  // With mutex_. Drops what is least recently used until there is room; waits for what is in use.
  Result<std::shared_ptr<void>> make_room(std::unique_lock<std::mutex>& lock, Bytes bytes, SteadyTime deadline,
                                          const CancelToken* cancel);
  std::shared_ptr<void> reserve(Bytes bytes);
  Bytes capacity() const;
  // Without mutex_. Drops others while the engine lacks memory.
  Status open(const Sha256& hash, Bytes bytes, SteadyTime deadline, SegmentInMemory& segment);
  Result<std::unique_ptr<Session>> open_session(const Sha256& hash, Bytes bytes, const SessionOptions& options,
                                                const std::shared_ptr<const std::string>& source);
  // The verified package, or the path of a large one.
  Result<std::shared_ptr<const std::string>> source_of(const Sha256& hash, Bytes bytes);
  bool drop_copies();
  // With mutex_; the answer goes without it.
  class Loan;
  std::shared_ptr<SegmentInMemory> lend(std::shared_ptr<SegmentInMemory> memory);
  // With mutex_.
  bool drop_one(std::shared_ptr<SegmentInMemory>& dropped);
  void forget(const Sha256& hash);
  // After memory has been given back, without mutex_.
  void tell_of_room();

  Engine& engine_;
  SegmentStore& store_;
  const Bytes memory_max_;
  const std::shared_ptr<MemoryBudget> budget_;
  const int cores_;
  std::function<bool()> release_unused_;
  // Shared with the reservations.
  const std::shared_ptr<Account> account_ = std::make_shared<Account>();
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_:
  std::map<Sha256, Entry> entries_;
  std::uint64_t uses_ = 0;
  std::uint64_t dropped_ = 0;
  std::uint64_t reloaded_ = 0;
  std::size_t wait_for_room_ = 0;  // how many
};

}  // namespace tideline
