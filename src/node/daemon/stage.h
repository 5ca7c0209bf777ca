// Stage: what one node does at one position of a plan's route: run a segment or pass tensors on, and then answer, or call the
// next node; in between it takes its tensors out of their codec, and puts them into the next one. Installed once, run by any
// number of requests; each run takes one of the node's workers. Thread-safe.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/limits.h"
#include "core/codec/video.h"
#include "models/engine/engine.h"
#include "net/wire/messages.h"
#include "node/daemon/buffer_pool.h"
#include "node/daemon/compute_slot.h"
#include "node/daemon/run_terms.h"
#include "node/daemon/segments.h"
#include "node/daemon/shares.h"
#include "node/daemon/video.h"

namespace tideline {

// As the wire carries times; a negative one is none.
inline std::uint64_t nanoseconds(std::chrono::steady_clock::duration time) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(0, Nanos(time).count()));
}

class NextNode;
class StageGates;
class VideoHop;

// The tensors of one request or result, with whatever keeps their bytes: loans of the pool, or the engine's own memory.
struct TensorSet {
  struct About {
    TensorSpec spec;
    std::shared_ptr<void> owner;  // may be null
    wire::Encoding encoding = wire::Encoding::kRaw;
  };
  std::vector<About> about;                       // one per tensor
  std::vector<std::span<const std::byte>> bytes;  // one per tensor, as a channel sends them
  std::size_t size() const { return about.size(); }
  void add(TensorSpec spec, std::span<const std::byte> data, std::shared_ptr<void> owner,
           wire::Encoding encoding = wire::Encoding::kRaw) {
    about.push_back({std::move(spec), std::move(owner), encoding});
    bytes.push_back(data);
  }
  std::uint64_t total_bytes() const;
};

struct StageOptions {
  std::string node_name;
  std::size_t waiting_max = limits::kNodeConnectionsMax;  // requests that wait for the engine
  double slowdown = 1;                                    // of coding; the engine has its own
  std::shared_ptr<VideoHop> video;                        // null: it codes no scaled video
  // The stage's entry in `shares`, which outlives the stage. Both are required.
  std::shared_ptr<ShareBook::Booking> booking;
  ShareBook* shares = nullptr;
  ComputeSlot* input_slot = nullptr;  // for input steps; null: they are part of the run. Outlives the stage
  std::string principal;
};

class Stage {
 public:
  // `segment` is null for a stage that passes on; `next` unless it calls. kInvalidArgument when the segment's tensors are not
  // those of the installation.
  static Result<std::shared_ptr<Stage>> make(const wire::ProgramStage& program, std::shared_ptr<LoadedSegment> segment,
                                             std::shared_ptr<NextNode> next, ComputeSlot& slot, StageOptions options);

  // One whose blocks have gates between them.
  static std::shared_ptr<Stage> make_gated(const wire::ProgramStage& program, std::shared_ptr<StageGates> gates,
                                           std::shared_ptr<NextNode> next, ComputeSlot& slot, StageOptions options);

  const std::vector<std::string>& inputs() const { return program_.inputs; }
  bool fires_on_answer() const { return program_.on_answer; }
  std::uint32_t next_stage() const { return program_.next; }
  NextNode* next() const { return next_.get(); }
  ShareBook::Booking& booking() const { return *options_.booking; }
  VideoHop* video() const { return options_.video.get(); }
  bool computes() const { return segment_ != nullptr || gates_ != nullptr; }
  // Whether the next request of a connection may begin while this stage computes one.
  bool may_overlap() const;
  // Whether its last run was so short that handing a request to another thread would add noticeably to it.
  bool is_brief() const;
  // Whether a run takes about as long as a system call and a thread switch.
  bool is_tiny() const;
  // How many requests may share a call of the engine now.
  std::size_t batch_max() const;
  // What runs in place of compute(); null: nothing does.
  const StageGates* gates() const { return gates_.get(); }
  // The largest ending that an answer to its call may have.
  std::uint8_t early_answers() const { return program_.early_answers; }
  bool hears_caches() const { return program_.hears_caches; }
  bool keeps_answer() const { return program_.keeps_answer; }
  // Outputs that leave all the same.
  std::size_t sent_outputs() const { return program_.sent_outputs; }
  // The last inputs, in place of which references to what this node keeps arrive.
  std::size_t kept_inputs() const { return program_.kept_inputs; }
  // An input of which there is nothing. REQUIRES: it is one of those.
  TensorSpec empty_input(std::size_t input) const;
  // `now` when a call of so many bytes may leave; otherwise when to ask again.
  Leave leave(SteadyTime now, std::uint64_t bytes) const;
  // Of its calls, without the next node's own time.
  queue::RecentTimes& transit_times() { return transit_times_; }
  // The stage here that goes on with the answer to this one's call; null: the answer is handed on as it is.
  const std::shared_ptr<Stage>& on_answer() const { return on_answer_; }
  // Before anybody runs it.
  void set_on_answer(std::shared_ptr<Stage> stage) { on_answer_ = std::move(stage); }

  std::uint32_t id() const { return program_.id; }
  // The stage of this place whose call it waits for; of meaning when it fires on an answer.
  std::uint32_t after() const { return program_.after; }

  // Whether a tensor that arrives is one of the inputs, in the encoding in which they come.
  Status accepts(const wire::WireTensor& tensor) const;
  wire::StageTiming new_timing(const TensorSet& inputs) const;
  // Whether what it computes on may come as a camera's video; open_video(), which makes pictures of it, then comes before
  // compute().
  bool takes_video() const { return computes() && is_of_camera(program_.codec_in); }
  Status open_video(ConnectionVideo& video, TensorSet& inputs, wire::StageTiming& timing, BufferPool& buffers,
                    SteadyTime deadline, const CancelToken& cancel) const;
  // The outputs, as they leave; fills in queue_ns, compute_ns and the times of coding. The inputs are decoded where they are.
  // `made`: the request's row of compute_batch(), in place of a run.
  Result<TensorSet> compute(TensorSet& inputs, wire::StageTiming& timing, BufferPool& buffers, SteadyTime deadline,
                            const CancelToken& cancel, const RunTerms& terms = {}, BatchSession::Row made = {});
  // `timing` is that of each request, with its part of the engine's time.
  Result<std::vector<BatchSession::Row>> compute_batch(std::span<const TensorView> windows, wire::StageTiming& timing,
                                                       SteadyTime deadline, const RunTerms& terms);

 private:
  Stage(const wire::ProgramStage& program, std::shared_ptr<LoadedSegment> segment, std::shared_ptr<NextNode> next,
        ComputeSlot& slot, StageOptions options)
      : program_(program), segment_(std::move(segment)), next_(std::move(next)), slot_(slot), options_(std::move(options)) {}

  // One request's claim on the node's workers.
  struct Claim {
    SteadyTime deadline;
    const CancelToken& cancel;
    const RunTerms& terms;
    Bytes input_bytes = 0;
    queue::Demand demand = {};
    std::optional<ComputeSlot::Beyond> beyond = {};
    CoreUse cores = CoreUse::kIdle;
    bool has_run = false;
    Nanos computed{0};
  };
  // What a run of `expected` nanoseconds is charged to; null: nothing is reserved on this node.
  std::shared_ptr<RateShare> share_for(const ShareBook::Booking::EngineShare& account, double expected, SteadyTime now) const;
  // `share`: the one that it is charged to; may be null.
  queue::Demand demand_of(const Claim& claim, const std::shared_ptr<RateShare>& account, const RateShare* share,
                          SteadyTime now) const;
  // Calls run(claim) for so many requests, and charges its time to the task's share.
  template <class Run>
  Status run_charged(Claim claim, std::size_t requests, wire::StageTiming& timing, Run run);
  // The input steps and the graph, each on its kind of worker.
  Status run_on_workers(const std::vector<TensorView>& inputs, std::vector<RunOutput>& outputs, BufferPool& buffers,
                        Claim& claim);
  // Calls work(segment, options) in a turn of `slot`, again after each preemption.
  template <class Work>
  Status run_in_turn(ComputeSlot& slot, bool is_exclusive, Claim& claim, Work work);
  // Runs it, as slowly as the node is, and adds its time.
  template <class Code>
  Status timed(Code code, std::uint64_t& ns, SteadyTime deadline, const CancelToken& cancel) const;

  const wire::ProgramStage program_;
  const std::shared_ptr<LoadedSegment> segment_;
  std::shared_ptr<StageGates> gates_;  // set by make_gated(), which then has the segments
  const std::shared_ptr<NextNode> next_;
  ComputeSlot& slot_;
  const StageOptions options_;
  std::shared_ptr<Stage> on_answer_;
  // Positions: for each input of the session, which of the stage's inputs; for each of its outputs, a session output (0 or more)
  // or an input that passes by (-1 - index).
  std::vector<std::size_t> session_inputs_;
  std::vector<int> output_sources_;
  queue::RecentTimes transit_times_;
  std::atomic<double> last_run_ns_{0};  // what the next run is taken to need
  std::vector<bool> to_decode_;         // inputs that are computed on, or leave in another codec than they came in
};

}  // namespace tideline
