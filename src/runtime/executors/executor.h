// Executor: a way to run one request of a model. Cuts, tiles, strips and groups implement it; gates wrap any of them. Every entry
// point (run, fleets, cameras on nodes, HTTP, the library) sends its requests through this interface.
//
//   TIDELINE_TRY(const auto pending, executor.start(request));   // in the order of the frames
//   TIDELINE_TRY(const InferResponse response, pending->wait());
#pragma once

#include <any>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/limits.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/tensor/tensor.h"
#include "net/client/report.h"

namespace tideline {

namespace camera {
struct FrameVideo;  // runtime/camera/frame_video.h
}  // namespace camera

// The tensors of a model's cut 0.
using SharedInputs = std::shared_ptr<const std::vector<Tensor>>;
inline SharedInputs share_inputs(std::vector<Tensor> inputs) {
  return std::make_shared<const std::vector<Tensor>>(std::move(inputs));
}
// Without a copy. `inputs` must outlive the request.
inline SharedInputs borrow_inputs(const std::vector<Tensor>& inputs) { return {SharedInputs(), &inputs}; }

// What a source knows about a frame.
struct FrameInfo {
  std::uint64_t number = 0;    // among the frames of its source, dropped ones included
  SteadyTime arrived = {};     // in this process; latency runs from here
  std::int64_t taken_ms = 0;   // when the camera took it, since 1970; 0: unknown
  std::uint64_t dropped = 0;   // frames that the source has dropped since the previous one
  bool is_video = false;       // a piece of video, which only decodes after its predecessors
  std::uint64_t geometry = 0;  // picture_geometry(); 0: read from the inputs where needed
  // The image, or its header, that is stored with the result. Null: see the inputs.
  std::shared_ptr<const std::string> snapshot = nullptr;
  // Of a feed with several sensors: the one that the frame comes from. Recurrent state is kept for each.
  std::string source = {};
  std::uint64_t sequence = 0;      // 1, 2, ... among the windows of `source`, dropped ones included; 0: the frame is no window
  bool follows_gap = false;        // readings or sound before this window are missing, or it is the first
  bool is_time_estimated = false;  // `taken_ms` is the arrival of a reading that had waited at a broker
  std::string file = {};           // of a recording: its name, without the folder
  std::optional<double> position_ms = {};                     // ... and where in it the window begins
  std::string id = {};                                        // of a stored window: that of its event, also if it runs twice
  std::shared_ptr<const camera::FrameVideo> video = nullptr;  // the packets that its image was decoded from; null: unknown
};

struct InferRequest {
  SharedInputs inputs;
  FrameInfo frame = {};
  Nanos timeout = limits::kRequestDeadlineDefault;
  CancelToken cancel = CancelToken::none();
  std::uint16_t spare_rank = 0;  // as in wire::Run
  std::uint8_t quantiser = 0;    // the same
  wire::Urgency urgency = {};    // the same
  // As in AccuracyBudget; 0: `quantiser`.
  std::uint8_t congested_quantiser = 0;
};

// What a gate at the source has done with a request.
struct SourceGateOutcome {
  std::size_t rule = 0;     // position among the gates at the source
  bool is_checked = false;  // the request was computed as well, and the results compared; otherwise the gate returned the result
  bool is_wrong = false;
  bool is_missed = false;  // the gate found nothing where there is something
};

// A node that should have contributed to a result.
struct MissingNode {
  std::string node;
  std::string why;
};

struct SecondResults;  // net/results/model_result.h

struct InferResponse : RunAnswer {
  InferResponse() = default;
  explicit InferResponse(RunAnswer answer) : RunAnswer(std::move(answer)) {}
  // A gate at the source returned it, and no node was asked.
  bool is_from_source() const { return at_source && !at_source->is_checked; }

  std::optional<SourceGateOutcome> at_source;
  std::optional<std::size_t> gate;  // the position in the model's gates of the one that returned it, wherever it stands
  std::vector<MissingNode> missing;
  std::optional<SteadyTime> finished;           // set where wait() does more afterwards that is no part of the latency
  std::any details;                             // figures of one kind of executor, for its reports
  std::shared_ptr<const SecondResults> second;  // of a second model on its boxes; null: there is none
};

// Thread-safe. It must outlive its pending requests.
class Executor {
 public:
  // Destroying it without wait() cancels the request.
  class Pending {
   public:
    virtual ~Pending() = default;
    // Once. The waiting thread reads the response itself, so that a hop needs no further thread switch.
    virtual Result<InferResponse> wait() = 0;
  };

  virtual ~Executor() = default;
  // Does the part whose order matters: video and motion gates rely on the order of these calls. May block until a node has
  // capacity.
  virtual Result<std::unique_ptr<Pending>> start(const InferRequest& request) = 0;
  // More requests than this only wait for each other.
  virtual std::uint32_t max_in_flight() const { return std::numeric_limits<std::uint32_t>::max(); }

  Result<InferResponse> run(const InferRequest& request);
};

// For executors whose requests are one blocking call.
class BlockingExecutor : public Executor {
 public:
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) final;

 protected:
  // One call at a time if max_in_flight() is 1. The time that the request has waited for that is taken off its timeout.
  virtual Result<InferResponse> execute(const InferRequest& request) = 0;

 private:
  class Call;
  std::mutex turn_;
};

}  // namespace tideline
