#include "control/tasks/task_feeds.h"

#include <algorithm>
#include <mutex>

#include <fmt/format.h>

#include "runtime/pipeline/live_input.h"

namespace tideline::fleet {
namespace {

// Clocks of cameras and ours do not keep in step: a frame that is due and not there yet is waited for, for half of the time
// between two of them.
constexpr double kPatiencePeriods = 0.5;
constexpr std::chrono::milliseconds kPatienceMost{500};

// What one task sees of a camera, or of a command.
class SharedFeed : public FrameFeed {
 public:
  SharedFeed(std::shared_ptr<SharedFrames> frames, const LoadedModel& loaded, double rate_hz)
      : frames_(std::move(frames)),
        loaded_(loaded),
        gap_max_(camera::frame_gap_max(frames_->timeout(), rate_hz)),
        patience_(std::min<Nanos>(kPatienceMost, std::chrono::duration_cast<Nanos>(Millis(1e3 * kPatiencePeriods / rate_hz)))) {}

  // The newest one counts, whatever the rule.
  void set_rule(DropRule) override {}

  std::optional<FedFrame> take() override {
    const SteadyTime deadline = std::chrono::steady_clock::now() + patience_;
    // One request after the other, so that no two get the same frame.
    const std::lock_guard lock(taking_);
    while (const auto frame = frames_->newer_than(seen_, deadline)) {
      seen_ = frame->number;
      auto values = read_frame(loaded_, *frame->bytes);
      const std::lock_guard counting(counting_);
      if (values) {
        rejecting_.reset();
        return FedFrame{.values = std::move(*values), .taken_ms = frame->taken_ms, .came = frame->came};
      }
      ++bad_;
      why_ = std::move(values).error().message;
      if (!rejecting_) rejecting_.emplace(gap_max_, why_, std::chrono::steady_clock::now());
      rejecting_->rejected(why_);
    }
    return std::nullopt;
  }

  FrameCounts counts() const override {
    SharedFramesState state = frames_->state();
    const std::lock_guard lock(counting_);
    if (rejecting_ && state.trouble.empty() && !state.has_ended)
      if (const auto outage = rejecting_->outage(std::chrono::steady_clock::now())) {
        state.trouble = fmt::format("the model cannot use its frames: {}", outage->why);
        state.away_since = outage->since_ms;
      }
    return {.read = state.frames + state.bad,
            .bad = state.bad + bad_,
            .dropped = 0,
            .ended = state.has_ended,
            .why = state.trouble.empty() ? why_ : state.trouble,
            .is_away = state.away_since > 0,
            .away_since = state.away_since};
  }

 private:
  const std::shared_ptr<SharedFrames> frames_;
  const LoadedModel& loaded_;
  const Nanos gap_max_;
  const Nanos patience_;
  std::mutex taking_;
  std::uint64_t seen_ = 0;  // guarded by taking_
  mutable std::mutex counting_;
  std::uint64_t bad_ = 0;  // guarded by counting_, as the next two
  std::string why_;
  std::optional<camera::SourceHealth> rejecting_;  // from the first of an unbroken series of frames that the model cannot use
};

bool is_shared(const FrameOrigin& origin) {
  return origin.kind == FrameOrigin::Kind::kAddress || origin.kind == FrameOrigin::Kind::kCommand;
}

}  // namespace

TaskFeeds::TaskFeeds(const std::vector<FleetTask>& tasks) {
  for (const FleetTask& task : tasks)
    if (is_shared(task.frames)) add_demand(task);
}

const TaskFeeds::Demand& TaskFeeds::add_demand(const FleetTask& task) {
  Demand& demand = demands_[{task.frames.kind, task.frames.text}];
  demand = {std::max(demand.rate_hz, task.rate_hz), std::max(demand.timeout, task.frames.timeout)};
  return demand;
}

Result<std::shared_ptr<FrameFeed>> TaskFeeds::feed_of(const FleetTask& task, const ModelInputs& inputs) {
  const auto context = [&] { return fmt::format("[fleet] task '{}'", task.name); };
  if (task.frames.kind == FrameOrigin::Kind::kModel) {
    if (inputs.frames) inputs.frames->set_gap_max(camera::frame_gap_max(camera::kDefaultTimeout, task.rate_hz));
    return std::shared_ptr<FrameFeed>(inputs.frames);
  }
  if (task.frames.kind == FrameOrigin::Kind::kListen) return posted_.feed_of(task, inputs);
  if (!is_shared(task.frames))
    return Error{
        ErrorCode::kUnsupported,
        fmt::format(
            "{}: a node reads its own camera for `tideline fleet up` only; here name the file with its address: --cameras "
            "cameras.yaml",
            context())};
  if (task.frames.kind == FrameOrigin::Kind::kAddress && !picture_tensor(inputs.loaded->chain))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{}: a camera sends pictures, and its model takes arrays: give the model a `config` with an input "
                             "section (docs/formats/model.md)",
                             context())};
  const Key key{task.frames.kind, task.frames.text};
  const Demand& demand = add_demand(task);
  std::shared_ptr<SharedFrames> frames = open_[key].lock();
  // Those that look at it already keep the one that they have.
  if (!frames || frames->rate_hz() < demand.rate_hz || frames->timeout() < demand.timeout) {
    FrameOrigin origin = task.frames;
    origin.timeout = demand.timeout;
    auto opened = SharedFrames::open(origin, demand.rate_hz);
    if (!opened) return with_context(std::move(opened).error(), context());
    frames = std::move(*opened);
    open_[key] = frames;
  }
  return std::shared_ptr<FrameFeed>(std::make_shared<SharedFeed>(std::move(frames), *inputs.loaded, task.rate_hz));
}

}  // namespace tideline::fleet
