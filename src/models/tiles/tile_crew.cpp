#include "models/tiles/tile_crew.h"

#include <algorithm>
#include <utility>

namespace tideline {

SteadyTime TilePool::dispatch() {
  SteadyTime until = SteadyTime::max();
  const std::vector<TileScheduler::Assignment> started = scheduler_.assign(std::chrono::steady_clock::now(), until);
  waiting_.insert(waiting_.end(), started.begin(), started.end());
  if (!started.empty()) assigned_.notify_all();
  return until;
}

// One picture. All but what is constant is guarded by the pool's mutex.
struct TileCrew::Job {
  // One of the two.
  const std::shared_ptr<const TiledPart> part;
  const std::shared_ptr<const OverlapTiles> overlapping;
  Tensor picture;
  Answer answer;
  std::vector<Outputs> handed = {};             // by tile: the outputs of one that hands its overlaps on, when it is done
  std::optional<Error> failure = std::nullopt;  // of the last worker that failed

  std::vector<TileScheduler::TileWork> tiles() const {
    if (!overlapping) return {part->tiles.size(), {.work = part->work / static_cast<double>(part->tiles.size())}};
    std::vector<TileScheduler::TileWork> all;
    for (const OverlapTiles::Tile& tile : overlapping->tiles)
      all.push_back({.work = tile.alone.work,
                     .work_with_reuse = tile.sharing ? std::optional(tile.sharing->work) : std::nullopt,
                     .neighbours = tile.neighbours});
    return all;
  }
  Result<std::vector<Tensor>> inputs(const Turn& turn) const {
    if (!overlapping) return tile_inputs(*part, part->tiles[turn.assignment.tile], picture.data.span());
    const OverlapTiles::Tile& tile = overlapping->tiles[turn.assignment.tile];
    return overlap_inputs(*overlapping, turn.assignment.reuses ? *tile.sharing : tile.alone, picture.data.span(),
                          {turn.from[0].get(), turn.from[1].get(), turn.from[2].get(), turn.from[3].get()});
  }
  Status place(std::size_t tile, std::vector<Tensor>& outputs) {
    if (outputs.empty()) return Error{ErrorCode::kCorrupt, "a worker returned no result"};
    if (!answer.results.empty()) {
      answer.results[tile].swap(outputs);
      return {};
    }
    const Tensor& made = outputs.front();
    const std::span<std::byte> whole = answer.output.data.span();
    if (overlapping) return place_overlap_tile(*overlapping, overlapping->tiles[tile], made, whole);
    if (made.data.size() != static_cast<std::size_t>(part->height * part->width * part->output.shape[1]) * sizeof(float))
      return Error{ErrorCode::kCorrupt, "a worker returned a result of the wrong size"};
    place_tile(*part, part->tiles[tile], made.data.span(), whole);
    return {};
  }
};

TileCrew::TileCrew(std::vector<Worker> workers, std::shared_ptr<TilePool> pool, std::optional<std::size_t> home)
    : workers_(std::move(workers)), shared_pool_(pool ? std::move(pool) : std::make_shared<TilePool>()), pool_(*shared_pool_) {
  std::vector<std::string> names;
  for (const Worker& worker : workers_) names.push_back(worker.name);
  {
    const MutexLock lock(pool_.mutex_);
    source_ = pool_.scheduler_.add_source(names, home);
  }
  try {
    for (std::size_t worker = 0; worker < workers_.size(); ++worker) threads_.emplace_back([this, worker] { work(worker); });
  } catch (const std::exception&) {
    // The pool outlives this crew.
    stop();
    throw;
  }
}

TileCrew::~TileCrew() { stop(); }

void TileCrew::stop() {
  {
    const MutexLock lock(pool_.mutex_);
    stop_ = true;
  }
  end_.cancel();
  pool_.assigned_.notify_all();
  for (std::thread& thread : threads_) thread.join();
  const MutexLock lock(pool_.mutex_);
  pool_.scheduler_.remove_source(source_);
  pool_.changed_.notify_all();
}

void TileCrew::set_busy(bool is_busy) {
  const MutexLock lock(pool_.mutex_);
  pool_.scheduler_.set_busy(source_, is_busy, std::chrono::steady_clock::now());
  pool_.changed_.notify_all();
}

Result<TileCrew::Answer> TileCrew::run(std::shared_ptr<const TiledPart> part, Tensor picture, SteadyTime deadline,
                                       const CancelToken& cancel) {
  TIDELINE_TRY(const Bytes bytes, byte_size(part->output.dtype, part->output.shape));
  const TensorSpec output = part->output;
  return run(std::make_shared<Job>(Job{.part = std::move(part),
                                       .overlapping = nullptr,
                                       .picture = std::move(picture),
                                       .answer = {.output = {.spec = output, .data = Buffer(bytes)}, .shares = {}}}),
             deadline, cancel);
}

Result<TileCrew::Answer> TileCrew::run(std::shared_ptr<const OverlapTiles> part, Tensor picture, SteadyTime deadline,
                                       const CancelToken& cancel) {
  TIDELINE_TRY(const Bytes bytes, byte_size(part->output.dtype, part->output.shape));
  const TensorSpec output = part->output;
  return run(std::make_shared<Job>(Job{.part = nullptr,
                                       .overlapping = std::move(part),
                                       .picture = std::move(picture),
                                       .answer = {.output = {.spec = output, .data = Buffer(bytes)}, .shares = {}}}),
             deadline, cancel);
}

Result<TileCrew::Answer> TileCrew::collect(std::shared_ptr<const TiledPart> part, Tensor picture, SteadyTime deadline,
                                           const CancelToken& cancel) {
  const auto job =
      std::make_shared<Job>(Job{.part = std::move(part), .overlapping = nullptr, .picture = std::move(picture), .answer = {}});
  job->answer.results.resize(job->part->tiles.size());
  return run(job, deadline, cancel);
}

Result<TileCrew::Answer> TileCrew::run(const std::shared_ptr<Job>& job, SteadyTime deadline, const CancelToken& cancel) {
  for (const Worker& worker : workers_) job->answer.shares.push_back({.worker = worker.name, .failure = {}});
  const std::vector<TileScheduler::TileWork> tiles = job->tiles();
  job->handed.resize(tiles.size());
  const auto woken = cancel.watch([this] {
    const MutexLock lock(pool_.mutex_);
    pool_.changed_.notify_all();
  });
  MutexLock lock(pool_.mutex_);
  TileScheduler& scheduler = pool_.scheduler_;
  job_ = job;
  scheduler.begin_frame(source_, tiles);
  // Each waiting frame keeps the scheduler's timers running.
  while (scheduler.tiles_left(source_) > 0 && !scheduler.have_all_failed(source_) && !cancel.cancelled() &&
         std::chrono::steady_clock::now() < deadline)
    pool_.changed_.wait_until(lock, std::min(deadline, pool_.dispatch()));
  const bool is_done = scheduler.tiles_left(source_) == 0;
  const bool has_failed = scheduler.have_all_failed(source_);
  for (std::size_t worker = 0; worker < workers_.size(); ++worker)
    if (const auto turn = next_turn(worker))
      scheduler.finish(turn->assignment, TileScheduler::Outcome::kWithdrawn, turn->assignment.began);
  scheduler.end_frame(source_);
  job_ = nullptr;
  pool_.changed_.notify_all();
  if (is_done) return std::move(job->answer);
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  if (!has_failed) return Error{ErrorCode::kDeadlineExceeded, "the tiles were not done before the deadline"};
  return *job->failure;
}

std::optional<TileCrew::Turn> TileCrew::next_turn(std::size_t worker) {
  const auto found = std::ranges::find_if(pool_.waiting_, [&](const TileScheduler::Assignment& assignment) {
    return assignment.source == source_ && assignment.lane == worker;
  });
  if (found == pool_.waiting_.end()) return std::nullopt;
  Turn turn{*found, job_};
  pool_.waiting_.erase(found);
  if (!turn.assignment.reuses) return turn;
  const auto& neighbours = job_->overlapping->tiles[turn.assignment.tile].neighbours;
  for (std::size_t side = 0; side < neighbours.size(); ++side)
    if (neighbours[side]) turn.from[side] = job_->handed[*neighbours[side]];
  return turn;
}

void TileCrew::take(const Turn& turn, Result<std::vector<Tensor>> made) {
  const TileScheduler::Assignment& assignment = turn.assignment;
  Job& job = *turn.job;
  const SteadyTime now = std::chrono::steady_clock::now();
  const bool is_first = made && pool_.scheduler_.is_wanted(assignment);
  if (is_first)
    if (const Status placed = job.place(assignment.tile, *made); !placed) made = placed.error();
  pool_.scheduler_.finish(assignment, made ? TileScheduler::Outcome::kDone : TileScheduler::Outcome::kFailed, now);
  // The job has been abandoned, and its result may be destroyed.
  if (turn.job != job_) return;
  Share& share = job.answer.shares[assignment.lane];
  share.busy += now - assignment.began;
  if (!made) {
    share.failure = made.error().message;
    job.failure = made.error();
    return;
  }
  job.answer.work += assignment.work;
  if (!is_first) return;
  ++share.tiles;
  if (assignment.reuses) ++job.answer.shared;
  if (job.overlapping && job.overlapping->tiles[assignment.tile].hands_on)
    job.handed[assignment.tile] = std::make_shared<const std::vector<Tensor>>(std::move(*made));
}

void TileCrew::work(std::size_t worker) {
  MutexLock lock(pool_.mutex_);
  while (!stop_) {
    std::optional<Turn> turn = next_turn(worker);
    if (!turn) {
      pool_.assigned_.wait(lock);
      continue;
    }
    TileScheduler::Assignment& assignment = turn->assignment;
    if (assignment.is_repeat) ++turn->job->answer.taken_over;
    Result<std::vector<Tensor>> made = Error{};
    {
      const MutexPause pause(pool_.mutex_);
      made = turn->job->inputs(*turn);
      if (!made && assignment.reuses) {
        // A neighbour has handed on something wrong.
        turn->from = {};
        assignment.reuses = false;
        assignment.work = turn->job->overlapping->tiles[assignment.tile].alone.work;
        made = turn->job->inputs(*turn);
      }
      if (made) made = workers_[worker].compute(*made, end_);
    }
    take(*turn, std::move(made));
    // Without a thread switch, if the next tile is this source's too.
    (void)pool_.dispatch();
    pool_.changed_.notify_all();
  }
}

}  // namespace tideline
