#include "control/api/deployment.h"

#include <algorithm>
#include <map>
#include <mutex>
#include <utility>

#include "core/base/limits.h"
#include "models/load/inputs.h"
#include "models/load/load.h"
#include "models/load/unsplit.h"
#include "net/client/client.h"
#include "net/transport/transport.h"
#include "planning/choose/choose.h"
#include "planning/choose/read_inputs.h"
#include "runtime/gating/gated_requests.h"
#include "runtime/pipeline/stream.h"

namespace tideline {
struct Deployment::State {
  LoadedModel loaded;
  Cluster cluster;
  PlanAnswer chosen;
  std::vector<Placed> placed;
  Nanos timeout{0};
  // In this order: the client ends before its transport.
  std::unique_ptr<Transport> transport;
  std::unique_ptr<ClusterClient> client;
  std::unique_ptr<GatedRequests> gates;

  Result<Answer> ask(const std::vector<Tensor>& inputs, const CancelToken& cancel) const {
    const SteadyTime start = std::chrono::steady_clock::now();
    const auto send = [&] { return client->run(views_of(inputs), {.timeout = timeout, .cancel = cancel}); };
    TIDELINE_TRY(GatedRequests::Passed passed, gates->pass(inputs, send, cancel));
    const Millis latency = passed.is_from_here ? Millis(std::chrono::steady_clock::now() - start) : passed.answer.latency;
    const ResultOrigin& origin = passed.answer.origin;
    return Answer{.outputs = std::move(passed.answer.outputs),
                  .latency = latency,
                  .left_by = passed.gate ? name_of(loaded.gates[*passed.gate]) : "",
                  .exit = origin.exit,
                  .is_repeated = origin.is_repeated,
                  .age = origin.age};
  }
};

Deployment::Deployment(std::unique_ptr<State> state) : state_(std::move(state)) {}
Deployment::Deployment(Deployment&&) noexcept = default;
Deployment& Deployment::operator=(Deployment&&) noexcept = default;
Deployment::~Deployment() = default;

Result<Deployment> Deployment::open(const DeploymentOptions& options, const Control& control) {
  if (options.timeout.count() <= 0) return Error{ErrorCode::kInvalidArgument, "a timeout must be above 0"};
  PlanInputArguments arguments;
  arguments.model = {.model = options.model, .config = options.config, .shapes = options.shapes, .input = options.sample};
  arguments.profiles = options.profiles;
  arguments.profile_seconds = options.profile_seconds;
  TIDELINE_TRY(Cluster cluster, read_cluster(options.cluster));
  TIDELINE_TRY(LoadedModel loaded, load_model(arguments.model, control));
  TIDELINE_TRY(PlanAnswer chosen,
               choose_plan({.plan = options.plan, .cuts = options.cuts, .codecs = options.codecs, .result_to = "source"},
                           arguments, &loaded, cluster, control));
  auto state =
      std::unique_ptr<State>(new State{std::move(loaded), std::move(cluster), std::move(chosen), {}, Nanos(0), {}, {}, {}});
  state->timeout = std::chrono::duration_cast<Nanos>(std::min<Millis>(options.timeout, limits::kRequestDeadlineMax));
  for (const PlanSegment& segment : state->chosen.plan.segments)
    state->placed.push_back({segment.node, segment.first_block, segment.last_block});
  state->transport = make_tcp_transport({});
  state->client = std::make_unique<ClusterClient>(*state->transport, state->cluster, state->timeout);
  TIDELINE_TRY(state->gates, GatedRequests::make(state->loaded));
  TIDELINE_CHECK_OK(state->gates->follow(state->chosen.plan, state->cluster, state->gates->exits(), state->gates->caches()));
  TIDELINE_TRY(
      [[maybe_unused]] const DeployReport report,
      state->client->deploy(
          state->loaded.model, state->loaded.chain, state->chosen.plan, control.cancel,
          [&](const std::string& node, Bytes done, Bytes total) {
            control.report({"Pushing segments", static_cast<std::size_t>(100 * done / std::max<Bytes>(1, total)), 100, node});
          },
          {}, state->gates->exits(), state->gates->caches()));
  return Deployment(std::move(state));
}

const std::vector<Deployment::Placed>& Deployment::placed() const { return state_->placed; }

std::optional<Millis> Deployment::predicted() const {
  if (!state_->chosen.is_predicted) return std::nullopt;
  return state_->chosen.estimate.latency;
}

const std::vector<Tensor>& Deployment::sample() const { return state_->loaded.sample; }

std::vector<Tensor> Deployment::copy_of_sample() const { return copies_of(state_->loaded.sample); }

Result<std::vector<Tensor>> Deployment::read(const std::string& file) const { return read_input(state_->loaded, file); }

Result<Deployment::Answer> Deployment::run(const std::vector<Tensor>& inputs, const CancelToken& cancel) const {
  return state_->ask(inputs, cancel);
}

Result<Deployment::StreamResult> Deployment::stream(const StreamOptions& options,
                                                    const std::function<Result<std::vector<Tensor>>(std::uint64_t)>& source,
                                                    const std::function<Status(std::uint64_t, Answer)>& sink,
                                                    const CancelToken& cancel) const {
  StreamResult result;
  std::mutex mutex;
  std::map<std::uint64_t, Answer> answers;  // guarded by mutex, until the answer is taken
  const StreamEnd end = run_stream(
      {.rate_per_s = options.rate_per_s,
       .drop = options.drop_oldest ? DropRule::kOldest : DropRule::kNone,
       .frames = options.frames},
      std::min(options.in_flight, limits::kStreamInFlightMax),
      [&](const StreamFrame& frame, const CancelToken& stop) -> Result<RunAnswer> {
        TIDELINE_TRY(const std::vector<Tensor> inputs, source(frame.number));
        TIDELINE_TRY(Answer answer, state_->ask(inputs, stop));
        const std::lock_guard lock(mutex);
        const Millis latency = answer.latency;
        answers[frame.number] = std::move(answer);
        return RunAnswer{.outputs = {}, .stages = {}, .latency = latency};
      },
      [&](StreamAnswer&& answer) {
        ++result.answers;
        std::unique_lock lock(mutex);
        Answer whole = std::move(answers.extract(answer.frame.number).mapped());
        lock.unlock();
        return sink(answer.frame.number, std::move(whole));
      },
      cancel);
  result.dropped = end.dropped;
  if (end.error) return *end.error;
  return result;
}

Result<std::vector<Tensor>> Deployment::run_unsplit(const std::vector<Tensor>& inputs) const {
  TIDELINE_TRY(Unsplit unsplit, Unsplit::load(state_->loaded));
  return unsplit.run(inputs, {});
}

}  // namespace tideline
