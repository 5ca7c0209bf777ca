// PrivateExecutor: the device's side of two-party inference (docs/guides/privacy.md). This process is the device: it
// runs the blocks before the cut and the output steps itself, and sends only masked values. While a node is away a request is
// retried until its timeout, each time with a new deal. DispatchExecutor does not fit that: it moves a request away from a
// failed route and gives up on an overloaded one, and here there is no other route.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/mutex.h"
#include "models/private_model/split.h"
#include "net/client/private_line.h"
#include "net/transport/transport.h"
#include "planning/private_plan/private_plan.h"
#include "runtime/executors/executor.h"

namespace tideline {

// Each takes one connection at the server and two at the dealer.
inline constexpr std::uint32_t kPrivateInFlightMax = 16;
// The default of --tolerance, as a share of an output's largest magnitude. It leaves room for approximated activations.
inline constexpr double kPrivateTolerance = 0.01;

struct PrivateRun {
  PrivateModel model;  // with weights it is a trial: they are sent to the server, which keeps them in memory only
  PrivateRoles roles;
  Transport* to_server = nullptr;  // these outlive the executor
  Transport* to_dealer = nullptr;
  std::uint32_t in_flight = 1;            // 1 to kPrivateInFlightMax
  bool verify = false;                    // compare each result with fixed-point inference in the clear. REQUIRES: model.server
  std::optional<std::string> owner = {};  // of the stream, if a node is the device; as ClusterClient takes it
};

// Payloads of one request, without the frames' heads.
struct PrivateTraffic {
  std::uint64_t rounds = 0;
  Bytes to_server = 0;
  Bytes from_server = 0;
  Bytes device_material = 0;
  Bytes server_material = 0;
};
PrivateTraffic traffic_of(const twoparty::Cost& cost);

struct PrivateReport {
  PrivateTraffic predicted;
  PrivateTraffic counted;  // of the last request
  std::uint64_t retries = 0;
  std::uint64_t compared = 0;  // with PrivateRun::verify
  std::uint64_t different = 0;
};

// The positions in RunAnswer::stages. `send` and `bytes` are those of the device's rounds, and of the material that the server
// and the device get.
inline constexpr std::size_t kDeviceStage = 0, kServerStage = 1, kDealerStage = 2;

class PrivateExecutor final : public BlockingExecutor {
 public:
  // Blocks that run in the clear: in this process, or as a plan of the node that is the device.
  struct ClearPart {
    std::unique_ptr<Session> here = {};
    std::shared_ptr<Executor> plan = {};
    std::vector<TensorSpec> inputs = {};  // of that plan; only their names count
  };
  // The model around its circuit.
  struct Ends {
    std::vector<TensorSpec> inputs, outputs;  // only their names count
    std::vector<ClearPart> before = {};       // input steps, then layers
    std::optional<ClearPart> after = {};      // output steps
  };

  // Connects at once, and does not retry that. `loaded` is the whole model or the public file's stand-in, and must outlive it.
  // `timeout` is that of connecting, and the longest that the server keeps a request.
  static Result<std::shared_ptr<PrivateExecutor>> open(const LoadedModel& loaded, std::shared_ptr<const PrivateRun> run,
                                                       Nanos timeout, const CancelToken& cancel);
  static Result<std::shared_ptr<PrivateExecutor>> open(Ends ends, std::shared_ptr<const PrivateRun> run, Nanos timeout,
                                                       const CancelToken& cancel);
  ~PrivateExecutor() override;

  std::uint32_t max_in_flight() const override { return run_->in_flight; }
  PrivateReport report() const;

 protected:
  Result<InferResponse> execute(const InferRequest& request) override;

 private:
  struct Lines;
  struct Outcome;
  PrivateExecutor(Ends ends, std::shared_ptr<const PrivateRun> run, Nanos timeout);
  Result<std::unique_ptr<PrivateLine>> open_line(PrivateLine::Role role, const Patience& timeout);
  Result<std::unique_ptr<Lines>> connect(SteadyTime deadline, const CancelToken& cancel);
  Status add_idle_lines(Nanos timeout, const CancelToken& cancel);
  Result<Outcome> attempt(std::span<const TensorView> inputs, SteadyTime deadline, const CancelToken& cancel);
  Result<Outcome> evaluate(std::span<const TensorView> inputs, SteadyTime deadline, const CancelToken& cancel);
  Status compare_with_plain(std::span<const TensorView> inputs, const std::vector<Tensor>& outputs);

  const Ends ends_;
  const std::shared_ptr<const PrivateRun> run_;
  const twoparty::Cost cost_;
  const twoparty::Scales scales_;
  const std::uint32_t timeout_ms_;
  mutable Mutex mutex_;
  std::map<PrivateLine::Role, std::weak_ptr<Peer>> peers_ TIDELINE_GUARDED_BY(mutex_);  // all lines to a node share one
  std::vector<std::unique_ptr<Lines>> idle_ TIDELINE_GUARDED_BY(mutex_);
  PrivateReport report_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
