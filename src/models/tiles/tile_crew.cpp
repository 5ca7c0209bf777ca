#include "models/tiles/tile_crew.h"

#include <algorithm>
#include <utility>

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

// Before a worker's first tile, how long it may take is anybody's guess.
constexpr std::chrono::seconds kFirstTile{1};

// The last to be begun.
constexpr int kNeighboursMissing = 2;
constexpr double kLeastWork = 1e-9;

Nanos scaled(Nanos time, double factor) { return Nanos(static_cast<Nanos::rep>(static_cast<double>(time.count()) * factor)); }

}  // namespace

// One picture. All but what is constant is guarded by the crew's mutex.
struct TileCrew::Job {
  struct State {
    bool done = false;
    std::vector<std::size_t> workers;  // that have begun it, the latest last
    SteadyTime begun{};                // by the latest
    Outputs made = nullptr;            // of one that hands its overlaps on, when it is done
  };
  // One of the two.
  const std::shared_ptr<const TiledPart> part;
  const std::shared_ptr<const OverlapTiles> overlapping;
  Tensor picture;
  std::vector<State> tiles;
  std::size_t left = 0;
  Answer answer;
  std::optional<Error> failure = std::nullopt;  // of the last worker that failed
  bool is_left = false;                         // nobody waits for it any more, and its answer may be gone

  bool is_over() const {
    return left == 0 ||
           std::all_of(answer.shares.begin(), answer.shares.end(), [](const Share& share) { return !share.failure.empty(); });
  }
  // Whether all its neighbours are done.
  bool can_share(std::size_t tile) const {
    if (!overlapping || !overlapping->tiles[tile].sharing) return false;
    const auto& neighbours = overlapping->tiles[tile].neighbours;
    return std::all_of(neighbours.begin(), neighbours.end(), [&](const auto& one) { return !one || tiles[*one].made; });
  }
  // The lower, the sooner it is begun.
  int turn_of(std::size_t tile) const {
    return !overlapping || overlapping->tiles[tile].hands_on ? 0 : can_share(tile) ? 1 : kNeighboursMissing;
  }

  const OverlapTiles::Form& form(const Turn& turn) const {
    const OverlapTiles::Tile& tile = overlapping->tiles[turn.tile];
    const bool shares = std::any_of(turn.from.begin(), turn.from.end(), [](const Outputs& one) { return one != nullptr; });
    return shares ? *tile.sharing : tile.alone;
  }
  Result<std::vector<Tensor>> inputs(const Turn& turn) const {
    if (!overlapping) return tile_inputs(*part, part->tiles[turn.tile], picture.data.span());
    return overlap_inputs(*overlapping, form(turn), picture.data.span(),
                          {turn.from[0].get(), turn.from[1].get(), turn.from[2].get(), turn.from[3].get()});
  }
  double work(const Turn& turn) const {
    return overlapping ? form(turn).work : part->work / static_cast<double>(part->tiles.size());
  }
  Status place(std::size_t tile, const Tensor& made) {
    const std::span<std::byte> whole = answer.output.data.span();
    if (overlapping) return place_overlap_tile(*overlapping, overlapping->tiles[tile], made, whole);
    if (made.data.size() != static_cast<std::size_t>(part->height * part->width * part->output.shape[1]) * sizeof(float))
      return Error{ErrorCode::kCorrupt, "[tiles] a worker returned a result of the wrong size"};
    place_tile(*part, part->tiles[tile], made.data.span(), whole);
    return {};
  }
};

TileCrew::TileCrew(std::vector<Worker> workers)
    : workers_(std::move(workers)), usual_(workers_.size(), Nanos(0)), busy_until_(workers_.size()) {
  for (std::size_t worker = 0; worker < workers_.size(); ++worker) threads_.emplace_back([this, worker] { work(worker); });
}

TileCrew::~TileCrew() {
  {
    const MutexLock lock(mutex_);
    stop_ = true;
  }
  end_.cancel();
  changed_.notify_all();
  for (std::thread& thread : threads_) thread.join();
}

Result<TileCrew::Answer> TileCrew::run(std::shared_ptr<const TiledPart> part, Tensor picture, SteadyTime deadline,
                                       const CancelToken& cancel) {
  TIDELINE_TRY(const Bytes bytes, byte_size(part->output.dtype, part->output.shape));
  const std::size_t count = part->tiles.size();
  const TensorSpec output = part->output;
  return run(std::make_shared<Job>(Job{.part = std::move(part),
                                       .overlapping = nullptr,
                                       .picture = std::move(picture),
                                       .tiles = std::vector<Job::State>(count),
                                       .left = count,
                                       .answer = {.output = {.spec = output, .data = Buffer(bytes)}, .shares = {}}}),
             deadline, cancel);
}

Result<TileCrew::Answer> TileCrew::run(std::shared_ptr<const OverlapTiles> part, Tensor picture, SteadyTime deadline,
                                       const CancelToken& cancel) {
  TIDELINE_TRY(const Bytes bytes, byte_size(part->output.dtype, part->output.shape));
  const std::size_t count = part->tiles.size();
  const TensorSpec output = part->output;
  return run(std::make_shared<Job>(Job{.part = nullptr,
                                       .overlapping = std::move(part),
                                       .picture = std::move(picture),
                                       .tiles = std::vector<Job::State>(count),
                                       .left = count,
                                       .answer = {.output = {.spec = output, .data = Buffer(bytes)}, .shares = {}}}),
             deadline, cancel);
}

Result<TileCrew::Answer> TileCrew::run(const std::shared_ptr<Job>& job, SteadyTime deadline, const CancelToken& cancel) {
  for (const Worker& worker : workers_) job->answer.shares.push_back({.worker = worker.name, .failure = {}});
  const auto woken = cancel.watch([this] {
    const MutexLock lock(mutex_);
    changed_.notify_all();
  });
  MutexLock lock(mutex_);
  job_ = job;
  changed_.notify_all();
  bool in_time = true;
  while (in_time && !job->is_over() && !cancel.cancelled()) in_time = changed_.wait_until(lock, deadline);
  job_ = nullptr;
  job->is_left = true;
  // A worker that was left out because it was slow once is tried again after some pictures.
  for (std::size_t worker = 0; worker < workers_.size(); ++worker)
    if (!busy_until_[worker] && job->answer.shares[worker].busy == Millis(0)) usual_[worker] /= 2;
  if (job->left == 0) return std::move(job->answer);
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "[tiles] interrupted"};
  if (!job->is_over()) return Error{ErrorCode::kDeadlineExceeded, "[tiles] the tiles were not done before the deadline"};
  return *job->failure;
}

Nanos TileCrew::expected(std::size_t worker, double work) const {
  return usual_[worker] > Nanos(0) ? scaled(usual_[worker], work) : kFirstTile;
}

bool TileCrew::others_are_sooner(std::size_t worker, std::size_t tiles, double work, SteadyTime now) const {
  if (usual_[worker] == Nanos(0)) return false;
  const SteadyTime end = now + expected(worker, work);
  std::int64_t done = 0;
  for (std::size_t other = 0; other < workers_.size(); ++other) {
    if (other == worker || usual_[other] == Nanos(0) || !job_->answer.shares[other].failure.empty()) continue;
    const Nanos each = std::max(expected(other, work), Nanos(1));
    const SteadyTime free = std::max(busy_until_[other].value_or(now), now);
    const bool is_late = busy_until_[other] && now > *busy_until_[other] + each / 2;
    // Of two that are as fast one must take it.
    if (!is_late && free + each < end) done += (end - free - Nanos(1)) / each;
  }
  return done >= static_cast<std::int64_t>(tiles);
}

std::optional<SteadyTime> TileCrew::neighbours_done(std::size_t tile, SteadyTime now) const {
  SteadyTime last = now;
  for (const auto& neighbour : job_->overlapping->tiles[tile].neighbours) {
    if (!neighbour || job_->tiles[*neighbour].made) continue;
    const Job::State& state = job_->tiles[*neighbour];
    if (state.workers.empty()) return std::nullopt;
    const Nanos takes = expected(state.workers.back(), job_->overlapping->tiles[*neighbour].alone.work);
    if (now > state.begun + takes + takes / 2) return std::nullopt;
    last = std::max(last, state.begun + takes);
  }
  return last;
}

std::optional<TileCrew::Turn> TileCrew::next_turn(std::size_t worker, SteadyTime now, SteadyTime& until) {
  if (!job_ || !job_->answer.shares[worker].failure.empty()) return std::nullopt;
  const auto turn_for = [&](std::size_t tile) TIDELINE_REQUIRES(mutex_) {
    Turn turn{tile, job_};
    if (!job_->can_share(tile)) return turn;
    const auto& neighbours = job_->overlapping->tiles[tile].neighbours;
    for (std::size_t side = 0; side < neighbours.size(); ++side)
      if (neighbours[side]) turn.from[side] = job_->tiles[*neighbours[side]].made;
    return turn;
  };
  std::optional<std::size_t> next;
  std::optional<std::size_t> oldest;
  std::size_t left = 0;
  for (std::size_t tile = 0; tile < job_->tiles.size(); ++tile) {
    const Job::State& state = job_->tiles[tile];
    if (state.workers.empty()) {
      ++left;
      if (!next || job_->turn_of(tile) < job_->turn_of(*next)) next = tile;
      continue;
    }
    const bool is_mine = std::find(state.workers.begin(), state.workers.end(), worker) != state.workers.end();
    if (!state.done && !is_mine && (!oldest || state.begun < job_->tiles[*oldest].begun)) oldest = tile;
  }
  if (next) {
    Turn turn = turn_for(*next);
    const double work = job_->work(turn);
    SteadyTime ask_again = now + expected(worker, work);
    bool waits = others_are_sooner(worker, left, work, now);
    if (job_->turn_of(*next) == kNeighboursMissing) {
      const auto ready = neighbours_done(*next, now);
      const double less = job_->overlapping->tiles[*next].sharing->work;
      waits = waits || (ready && *ready + expected(worker, less) < ask_again);
    }
    if (!waits) return turn;
    until = ask_again;
  }
  if (!oldest) return std::nullopt;
  // As fast as this one, it would be done by then.
  Turn again = turn_for(*oldest);
  const Nanos takes = expected(worker, job_->work(again));
  const SteadyTime late = job_->tiles[*oldest].begun + takes + takes / 2;
  if (now >= late) return again;
  until = std::min(until, late);
  return std::nullopt;
}

void TileCrew::take(std::size_t worker, const Turn& turn, SteadyTime began, Result<std::vector<Tensor>> made) {
  Job& job = *turn.job;
  const Nanos time = Clock::now() - began;
  busy_until_[worker].reset();
  if (made) usual_[worker] = std::max(scaled(time, 1 / std::max(job.work(turn), kLeastWork)), Nanos(1));
  if (job.is_left) return;
  Share& share = job.answer.shares[worker];
  Job::State& state = job.tiles[turn.tile];
  share.busy += time;
  if (made && !state.done) {
    const Status placed =
        made->empty() ? Error{ErrorCode::kCorrupt, "[tiles] a worker returned no result"} : job.place(turn.tile, made->front());
    if (!placed) made = placed.error();
  }
  if (!made) {
    share.failure = made.error().message;
    job.failure = made.error();
    // Another may begin it at once.
    std::erase(state.workers, worker);
    return;
  }
  job.answer.work += job.work(turn);
  if (std::exchange(state.done, true)) return;
  if (job.overlapping) {
    if (&job.form(turn) != &job.overlapping->tiles[turn.tile].alone) ++job.answer.shared;
    if (job.overlapping->tiles[turn.tile].hands_on) state.made = std::make_shared<const std::vector<Tensor>>(std::move(*made));
  }
  ++share.tiles;
  --job.left;
}

void TileCrew::work(std::size_t worker) {
  MutexLock lock(mutex_);
  while (!stop_) {
    SteadyTime until = SteadyTime::max();
    const SteadyTime began = Clock::now();
    std::optional<Turn> turn = next_turn(worker, began, until);
    if (!turn) {
      changed_.wait_until(lock, until);
      continue;
    }
    Job::State& state = turn->job->tiles[turn->tile];
    if (!state.workers.empty()) ++turn->job->answer.taken_over;
    state.workers.push_back(worker);
    state.begun = began;
    busy_until_[worker] = began + expected(worker, turn->job->work(*turn));
    Result<std::vector<Tensor>> made = Error{};
    {
      const MutexPause pause(mutex_);
      made = turn->job->inputs(*turn);
      if (!made) {
        // A neighbour has handed on something wrong.
        turn->from = {};
        made = turn->job->inputs(*turn);
      }
      if (made) made = workers_[worker].compute(*made, end_);
    }
    take(worker, *turn, began, std::move(made));
    changed_.notify_all();
  }
}

}  // namespace tideline
