// TileCrew: computes the tiles of a picture with several workers. Each takes the next tile when it is free, so that fast workers
// take more. A free worker for which none is left takes over the tile that another has been at for longest, when that takes half
// as long again as its own last one; the first result counts. So a worker that hangs costs the time of a few tiles, and one that
// fails costs less.
//
// A slow worker leaves the last tiles to others that would be done with them before it.
//
// Of tiles that hand their overlaps on, those of the first colour go first. A worker waits for the neighbours of a tile when it
// will then be done sooner than by computing the tile whole.
//
// A resource with a thread for each worker. run() is called from one thread at a time.
//
//   TileCrew crew({{"left", compute_there}, {"right", compute_here}});
//   TIDELINE_TRY(const TileCrew::Answer answer, crew.run(part, std::move(picture), deadline, cancel));
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/mutex.h"
#include "models/tiles/overlaps.h"
#include "models/tiles/tiles.h"

namespace tideline {

class TileCrew {
 public:
  struct Worker {
    std::string name;
    // The inputs of a tile's model to its outputs. Called from one thread, and must return soon after `cancel`: the crew ends.
    // A tile that others have done meanwhile is computed to its end, so that the worker is soon free for the next picture.
    std::function<Result<std::vector<Tensor>>(const std::vector<Tensor>& inputs, const CancelToken& cancel)> compute;
  };
  // REQUIRES: at least one.
  explicit TileCrew(std::vector<Worker> workers);
  ~TileCrew();
  TileCrew(const TileCrew&) = delete;
  TileCrew& operator=(const TileCrew&) = delete;

  // What a worker did for one picture.
  struct Share {
    std::string worker;
    std::size_t tiles = 0;  // whose result counts
    Millis busy{0};
    std::string failure;  // why it does no more of this picture; empty: it does
  };
  struct Answer {
    Tensor output;  // of the part
    std::vector<Share> shares;
    std::size_t taken_over = 0;  // tiles that a second worker began
    std::size_t shared = 0;      // tiles that took their neighbours' overlaps
    double work = 0;             // what all workers have computed until then, over what the whole part takes
  };
  // `picture` has the type and shape of part->input. The last failure when all workers have failed, kDeadlineExceeded,
  // kCancelled.
  Result<Answer> run(std::shared_ptr<const TiledPart> part, Tensor picture, SteadyTime deadline, const CancelToken& cancel);
  Result<Answer> run(std::shared_ptr<const OverlapTiles> part, Tensor picture, SteadyTime deadline, const CancelToken& cancel);

 private:
  struct Job;
  using Outputs = std::shared_ptr<const std::vector<Tensor>>;
  struct Turn {
    std::size_t tile = 0;
    std::shared_ptr<Job> job;
    std::array<Outputs, 4> from = {};  // what its neighbours hand on; none: it is computed whole
  };
  Result<Answer> run(const std::shared_ptr<Job>& job, SteadyTime deadline, const CancelToken& cancel);
  void work(std::size_t worker);
  Nanos expected(std::size_t worker, double work) const TIDELINE_REQUIRES(mutex_);
  // Whether others would be done with so many tiles before this worker is with one of them.
  bool others_are_sooner(std::size_t worker, std::size_t tiles, double work, SteadyTime now) const TIDELINE_REQUIRES(mutex_);
  // When the neighbours of a tile have handed on what it takes; nothing when one of them is late.
  std::optional<SteadyTime> neighbours_done(std::size_t tile, SteadyTime now) const TIDELINE_REQUIRES(mutex_);
  // The next tile for a worker, if there is one now; `until` is then when to ask again.
  std::optional<Turn> next_turn(std::size_t worker, SteadyTime now, SteadyTime& until) TIDELINE_REQUIRES(mutex_);
  void take(std::size_t worker, const Turn& turn, SteadyTime began, Result<std::vector<Tensor>> made) TIDELINE_REQUIRES(mutex_);

  const std::vector<Worker> workers_;
  const CancelToken end_;  // of the crew
  Mutex mutex_;
  Condition changed_;
  std::shared_ptr<Job> job_ TIDELINE_GUARDED_BY(mutex_);
  // Of each worker: what the whole part would take it, by its last tile; 0: not known. And until when it is expected to compute.
  std::vector<Nanos> usual_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<std::optional<SteadyTime>> busy_until_ TIDELINE_GUARDED_BY(mutex_);
  bool stop_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::vector<std::thread> threads_;
};

}  // namespace tideline
