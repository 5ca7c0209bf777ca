// TileCrew: computes the tiles of one source's frames on several workers, as TileScheduler assigns them, and merges the results.
// Crews with the same TilePool share their workers, which steal tiles from busy sources (docs/internals/tiles.md).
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
#include "models/tiles/tile_scheduler.h"
#include "models/tiles/tiles.h"

namespace tideline {

// The scheduler of the crews that share workers. Only they use it, from any thread.
class TilePool {
 private:
  friend class TileCrew;
  // Runs the scheduler and wakes the workers that got a tile. Returns when to call it again.
  SteadyTime dispatch() TIDELINE_REQUIRES(mutex_);

  Mutex mutex_;
  Condition changed_;   // for TileCrew::run()
  Condition assigned_;  // for the workers' threads
  TileScheduler scheduler_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<TileScheduler::Assignment> waiting_ TIDELINE_GUARDED_BY(mutex_);  // for their threads
};

class TileCrew {
 public:
  struct Worker {
    std::string name;
    // The inputs of a tile's model to its outputs. Called from one thread, and must return soon after `cancel`: the crew ends.
    // A tile that others have done meanwhile is computed to its end, so that the worker is soon free for the next picture.
    std::function<Result<std::vector<Tensor>>(const std::vector<Tensor>& inputs, const CancelToken& cancel)> compute;
  };
  // `pool`: null if the workers are not shared. `home`: the position of the worker that holds this source's frames.
  // REQUIRES: at least one worker, and distinct names.
  explicit TileCrew(std::vector<Worker> workers, std::shared_ptr<TilePool> pool = nullptr, std::optional<std::size_t> home = {});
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
    std::size_t taken_over = 0;                     // tiles that a second worker began
    std::size_t shared = 0;                         // tiles that took their neighbours' overlaps
    double work = 0;                                // what all workers have computed until then, over what the whole part takes
    std::vector<std::vector<Tensor>> results = {};  // of collect(), by tile
  };
  // `picture` has the type and shape of part->input. The last failure when all workers have failed, kDeadlineExceeded,
  // kCancelled.
  Result<Answer> run(std::shared_ptr<const TiledPart> part, Tensor picture, SteadyTime deadline, const CancelToken& cancel);
  Result<Answer> run(std::shared_ptr<const OverlapTiles> part, Tensor picture, SteadyTime deadline, const CancelToken& cancel);
  // As run(), but merges nothing: each tile's first outputs are returned as they are.
  Result<Answer> collect(std::shared_ptr<const TiledPart> part, Tensor picture, SteadyTime deadline, const CancelToken& cancel);
  // The home worker does not steal while its source is busy with the blocks before or behind the tiles.
  void set_busy(bool is_busy);

 private:
  struct Job;
  using Outputs = std::shared_ptr<const std::vector<Tensor>>;
  struct Turn {
    TileScheduler::Assignment assignment;
    std::shared_ptr<Job> job;
    std::array<Outputs, 4> from = {};  // what its neighbours hand on; none: it is computed whole
  };
  Result<Answer> run(const std::shared_ptr<Job>& job, SteadyTime deadline, const CancelToken& cancel);
  void work(std::size_t worker);
  void stop();
  std::optional<Turn> next_turn(std::size_t worker) TIDELINE_REQUIRES(pool_.mutex_);
  void take(const Turn& turn, Result<std::vector<Tensor>> made) TIDELINE_REQUIRES(pool_.mutex_);

  const std::vector<Worker> workers_;
  const CancelToken end_;  // of the crew
  const std::shared_ptr<TilePool> shared_pool_;
  TilePool& pool_;
  TileScheduler::SourceId source_ = 0;  // constant after the constructor
  std::shared_ptr<Job> job_ TIDELINE_GUARDED_BY(pool_.mutex_);
  bool stop_ TIDELINE_GUARDED_BY(pool_.mutex_) = false;
  std::vector<std::thread> threads_;
};

}  // namespace tideline
