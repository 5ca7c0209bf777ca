#include "runtime/executors/private_executor.h"

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "core/base/backoff.h"
#include "core/base/error_kinds.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/thread_pool.h"
#include "models/model/segment.h"
#include "models/twoparty/party.h"
#include "models/twoparty/plain.h"

namespace tideline {
namespace {

constexpr std::chrono::milliseconds kPrivateRetryFirst{50}, kPrivateRetryMost{1000};

// The tensors of one request by name, since some pass by a part that does not read them.
class NamedTensors {
 public:
  void set(const std::string& name, const Tensor& tensor) {
    TensorSpec& spec = specs_.emplace_back(tensor.spec);
    spec.name = name;
    views_[name] = {&spec, tensor.data.span()};
  }

  Result<std::vector<TensorView>> get(const std::vector<TensorSpec>& specs) const {
    std::vector<TensorView> views;
    for (const TensorSpec& spec : specs) {
      const auto found = views_.find(spec.name);
      if (found == views_.end())
        return Error{
            ErrorCode::kInvalidArgument,
            fmt::format("no part of the model makes '{}': use the model.yaml of the model's owner", printable(spec.name))};
      views.push_back(found->second);
    }
    return views;
  }

  Status run(const PrivateExecutor::ClearPart& part, SteadyTime deadline, const CancelToken& cancel) {
    if (part.here) return run(*part.here, {.deadline = deadline, .cancel = &cancel});
    TIDELINE_TRY(const std::vector<Tensor> inputs, copies(part.inputs));
    const InferRequest request{
        .inputs = borrow_inputs(inputs), .timeout = deadline - std::chrono::steady_clock::now(), .cancel = cancel};
    TIDELINE_TRY(InferResponse response, part.plan->run(request));
    for (const Tensor& output : returned_.emplace_back(std::move(response.outputs))) set(output.spec.name, output);
    return {};
  }

  Result<std::vector<Tensor>> copies(const std::vector<TensorSpec>& specs) const {
    TIDELINE_TRY(const std::vector<TensorView> views, get(specs));
    std::vector<Tensor> tensors;
    tensors.reserve(views.size());
    for (const TensorView& one : views) tensors.push_back({*one.spec, Buffer::copy_of(one.bytes)});
    return tensors;
  }

 private:
  Status run(Session& session, const RunOptions& options) {
    TIDELINE_TRY(const std::vector<TensorView> inputs, get(session.inputs()));
    std::vector<RunOutput>& outputs = made_.emplace_back(session.outputs().size());
    TIDELINE_CHECK_OK(session.run(inputs, outputs, options));
    for (std::size_t i = 0; i < outputs.size(); ++i) {
      outputs[i].spec.name = session.outputs()[i].name;
      views_[outputs[i].spec.name] = {&outputs[i].spec, outputs[i].bytes};
    }
    return {};
  }

  std::deque<TensorSpec> specs_;
  std::deque<std::vector<Tensor>> returned_;
  std::deque<std::vector<RunOutput>> made_;
  std::map<std::string, TensorView> views_;
};

Millis millis_of_ns(std::uint64_t nanoseconds) { return Millis(static_cast<double>(nanoseconds) / 1e6); }

}  // namespace

PrivateTraffic traffic_of(const twoparty::Cost& cost) {
  return {cost.rounds.size(), cost.request_bytes, cost.response_bytes, cost.device_material, cost.server_material};
}

// What one request at a time needs.
struct PrivateExecutor::Lines {
  std::unique_ptr<PrivateLine> dealer;
  std::unique_ptr<PrivateLine> server;
};

struct PrivateExecutor::Outcome {
  std::vector<Tensor> outputs;
  PrivateTimes times;
  PrivateTraffic traffic;
};

PrivateExecutor::PrivateExecutor(Ends ends, std::shared_ptr<const PrivateRun> run, Nanos timeout)
    : ends_(std::move(ends)),
      run_(std::move(run)),
      cost_(twoparty::cost_of(run_->model.device.circuit)),
      scales_(run_->model.device.scales.value_or(twoparty::unit_scales(run_->model.device.circuit))),
      timeout_ms_(static_cast<std::uint32_t>(std::clamp<std::int64_t>(
          std::chrono::ceil<std::chrono::milliseconds>(timeout).count(), 1, wire::kPrivateTimeoutMsMax))) {
  report_.predicted = traffic_of(cost_);
}

PrivateExecutor::~PrivateExecutor() = default;

Result<std::shared_ptr<PrivateExecutor>> PrivateExecutor::open(const LoadedModel& loaded, std::shared_ptr<const PrivateRun> run,
                                                               Nanos timeout, const CancelToken& cancel) {
  const Chain& chain = loaded.chain;
  Ends ends{.inputs = chain.cuts.front().tensors, .outputs = chain.cuts.back().tensors};
  const auto load_steps = [&](std::uint32_t first, std::uint32_t end) -> Result<ClearPart> {
    TIDELINE_TRY(const Segment segment, extract_segment(loaded.model, chain, first, end - 1));
    TIDELINE_TRY(auto session, loaded.engine->load(segment.bytes, {}));
    return ClearPart{.here = std::move(session)};
  };
  if (chain.input_cut() > 0) {
    TIDELINE_TRY(ends.before.emplace_back(), load_steps(0, chain.input_cut()));
  }
  if (const std::string& head = run->model.device.head; !head.empty()) {
    TIDELINE_TRY(ends.before.emplace_back().here, loaded.engine->load_onnx(head, {}));
  }
  if (chain.output_cut() < chain.block_count()) {
    TIDELINE_TRY(ends.after, load_steps(chain.output_cut(), chain.block_count()));
  }
  return open(std::move(ends), std::move(run), timeout, cancel);
}

Result<std::shared_ptr<PrivateExecutor>> PrivateExecutor::open(Ends ends, std::shared_ptr<const PrivateRun> run, Nanos timeout,
                                                               const CancelToken& cancel) {
  std::shared_ptr<PrivateExecutor> executor(new PrivateExecutor(std::move(ends), std::move(run), timeout));
  // The first alone, so that the others find its peers. They connect at once: each takes three handshakes.
  TIDELINE_CHECK_OK(executor->add_idle_lines(timeout, cancel));
  std::vector<Status> others(executor->max_in_flight() - 1,
                             Error{ErrorCode::kOverloaded, "out of memory or threads while connecting"});
  ThreadPool pool;
  for (Status& status : others)
    if (!pool.post([&] { status = executor->add_idle_lines(timeout, cancel); })) break;
  pool.finish();
  for (const Status& status : others) TIDELINE_CHECK_OK(status);
  return executor;
}

Status PrivateExecutor::add_idle_lines(Nanos timeout, const CancelToken& cancel) {
  TIDELINE_TRY(auto lines, connect(deadline_in(timeout), cancel));
  const MutexLock lock(mutex_);
  idle_.push_back(std::move(lines));
  return {};
}

Result<std::unique_ptr<PrivateLine>> PrivateExecutor::open_line(PrivateLine::Role role, const Patience& timeout) {
  std::shared_ptr<Peer> peer;
  {
    const MutexLock lock(mutex_);
    peer = peers_[role].lock();
  }
  if (!peer || !peer->still_there()) {
    const PrivateRoles& roles = run_->roles;
    const bool is_dealer = role == PrivateLine::Role::kDealer;
    const Node& node = is_dealer ? roles.dealer : roles.server;
    const PeerOptions options{.transport = is_dealer ? run_->to_dealer : run_->to_server,
                              .address = address_over(is_dealer ? roles.device_to_dealer : roles.device_to_server, node),
                              .session = wire::random_session_id(),
                              .own_name = "caller",
                              .peer_name = node.name,
                              .hide_address = run_->owner.has_value(),
                              .on_behalf_of = run_->owner.value_or("")};
    TIDELINE_TRY(peer, Peer::connect(options, timeout));
    const MutexLock lock(mutex_);
    peers_[role] = peer;
  }
  return PrivateLine::open(std::move(peer), role, timeout);
}

Result<std::unique_ptr<PrivateExecutor::Lines>> PrivateExecutor::connect(SteadyTime deadline, const CancelToken& cancel) {
  const Patience timeout(deadline, cancel);
  const PrivateRoles& roles = run_->roles;
  const PublicModel& model = run_->model.device;
  auto lines = std::make_unique<Lines>();
  TIDELINE_TRY(lines->dealer, open_line(PrivateLine::Role::kDealer, timeout));
  TIDELINE_TRY(lines->server, open_line(PrivateLine::Role::kServer, timeout));
  TIDELINE_CHECK_OK(lines->dealer->call<wire::PrivateReady>(wire::PrivateCircuit{roles.server.name},
                                                            twoparty::encode_circuit(model.circuit), 0, timeout));
  const wire::PrivateOpen open{model.id, twoparty::circuit_hash(model.circuit), roles.dealer.name,
                               to_string(address_over(roles.server_to_dealer, roles.dealer))};
  const std::string weights = run_->model.server ? encode_weights_file(*run_->model.server) : std::string();
  TIDELINE_CHECK_OK(lines->server->call<wire::PrivateReady>(open, weights, 0, timeout));
  return lines;
}

// Every failure drops the connections and the material.
Result<PrivateExecutor::Outcome> PrivateExecutor::attempt(std::span<const TensorView> inputs, SteadyTime deadline,
                                                          const CancelToken& cancel) {
  std::unique_ptr<Lines> lines;
  if (const MutexLock lock(mutex_); !idle_.empty()) {
    lines = std::move(idle_.back());
    idle_.pop_back();
  }
  if (!lines || !lines->dealer->is_open() || !lines->server->is_open()) {
    lines.reset();
    TIDELINE_TRY(lines, connect(deadline, cancel));
  }
  const Patience timeout(deadline, cancel);
  Outcome outcome;
  PrivateTimes& times = outcome.times;
  PrivateTraffic& traffic = outcome.traffic;
  SteadyTime last = std::chrono::steady_clock::now();
  const auto charge = [&](Millis& part) {
    const SteadyTime now = std::chrono::steady_clock::now();
    part += now - std::exchange(last, now);
  };

  TIDELINE_TRY(auto dealt, lines->dealer->call<wire::PrivateMaterial>(wire::PrivateDeal{}, {}, cost_.device_material, timeout));
  charge(times.device_material);
  times.dealer = std::min(millis_of_ns(dealt.message.compute_ns), times.device_material);
  times.device_material -= times.dealer;
  traffic.device_material = dealt.payload.size();
  TIDELINE_TRY(twoparty::Material material, twoparty::Material::decode(std::move(dealt.payload)));
  TIDELINE_TRY(auto device, twoparty::DeviceParty::start(run_->model.device.circuit, std::move(material), inputs));

  // Not the time that is left: that would tell the server how long the input took to decode.
  const wire::PrivateBegin begin{dealt.message.ticket, timeout_ms_};
  wire::PrivateRound at_server;
  for (; !device.done(); ++traffic.rounds) {
    const Bytes expected = cost_.rounds.at(traffic.rounds).response;
    charge(times.device);
    TIDELINE_TRY(const auto reply,
                 traffic.rounds == 0
                     ? lines->server->call<wire::PrivateRound>(begin, device.request(), expected, timeout)
                     : lines->server->call<wire::PrivateRound>(wire::PrivateRound{}, device.request(), expected, timeout));
    charge(times.rounds);
    traffic.to_server += device.request().size();
    traffic.from_server += reply.payload.size();
    at_server = reply.message;
    TIDELINE_CHECK_OK(device.receive(reply.payload));
  }
  outcome.outputs = device.outputs();
  traffic.server_material = at_server.material_bytes;
  times.server = std::min(millis_of_ns(at_server.compute_ns), times.rounds);
  times.server_material = std::min(millis_of_ns(at_server.fetch_ns), times.rounds - times.server);
  times.rounds -= times.server + times.server_material;
  charge(times.device);

  const MutexLock lock(mutex_);
  idle_.push_back(std::move(lines));
  report_.counted = traffic;
  return outcome;
}

Result<PrivateExecutor::Outcome> PrivateExecutor::evaluate(std::span<const TensorView> inputs, SteadyTime deadline,
                                                           const CancelToken& cancel) {
  Backoff backoff(kPrivateRetryFirst, kPrivateRetryMost);
  for (bool is_first = true;; is_first = false) {
    auto outcome = attempt(inputs, deadline, cancel);
    if (outcome || !is_temporary(outcome.error())) return outcome;
    const std::chrono::milliseconds pause = backoff.next();
    if (deadline_in(pause) >= deadline) return outcome;
    if (is_first) log(LogLevel::kWarning, fmt::format("retrying with new material: {}", outcome.error().message));
    if (cancel.wait_for(pause)) return Error{ErrorCode::kCancelled, "interrupted"};
    const MutexLock lock(mutex_);
    ++report_.retries;
  }
}

Status PrivateExecutor::compare_with_plain(std::span<const TensorView> inputs, const std::vector<Tensor>& outputs) {
  const ServerModel& model = *run_->model.server;
  TIDELINE_TRY(const std::vector<Tensor> plain, twoparty::evaluate_plain(model.circuit, model.weights, inputs));
  const bool is_same = std::ranges::equal(
      plain, outputs, [](const Tensor& a, const Tensor& b) { return std::ranges::equal(a.data.span(), b.data.span()); });
  const MutexLock lock(mutex_);
  ++report_.compared;
  if (!is_same) ++report_.different;
  return {};
}

Result<InferResponse> PrivateExecutor::execute(const InferRequest& request) {
  const SteadyTime began = std::chrono::steady_clock::now();
  const SteadyTime deadline = deadline_in(request.timeout);
  const std::vector<TensorSpec>& names = ends_.inputs;
  if (request.inputs->size() != names.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the model has {} inputs, not {}", names.size(), request.inputs->size())};
  NamedTensors tensors;
  for (std::size_t i = 0; i < names.size(); ++i) tensors.set(names[i].name, (*request.inputs)[i]);
  for (const ClearPart& part : ends_.before) TIDELINE_CHECK_OK(tensors.run(part, deadline, request.cancel));
  Millis in_the_clear = std::chrono::steady_clock::now() - began;

  const twoparty::Circuit& circuit = run_->model.device.circuit;
  TIDELINE_TRY(const std::vector<TensorView> at_cut, tensors.get(circuit.inputs));
  TIDELINE_TRY(const std::vector<Tensor> scaled, twoparty::scale_inputs(circuit, scales_, at_cut));
  std::vector<TensorView> secret;
  for (const Tensor& input : scaled) secret.push_back(view(input));
  TIDELINE_TRY(const Outcome outcome, evaluate(secret, deadline, request.cancel));

  const SteadyTime revealed = std::chrono::steady_clock::now();
  TIDELINE_TRY(const std::vector<Tensor> outputs, twoparty::unscale_outputs(circuit, scales_, scaled, outcome.outputs));
  for (const Tensor& output : outputs) tensors.set(output.spec.name, output);
  if (ends_.after) TIDELINE_CHECK_OK(tensors.run(*ends_.after, deadline, request.cancel));
  InferResponse response;
  TIDELINE_TRY(response.outputs, tensors.copies(ends_.outputs));
  response.finished = std::chrono::steady_clock::now();
  response.latency = *response.finished - began;
  in_the_clear += *response.finished - revealed;

  const PrivateRoles& roles = run_->roles;
  const PrivateTimes& times = outcome.times;
  const PrivateTraffic& traffic = outcome.traffic;
  response.stages = {{.node = roles.device.name,
                      .compute = times.device + in_the_clear,
                      .send = times.rounds,
                      .bytes = traffic.to_server + traffic.from_server,
                      .stage = kDeviceStage},
                     {.node = roles.server.name,
                      .compute = times.server,
                      .send = times.server_material,
                      .bytes = traffic.server_material,
                      .stage = kServerStage,
                      .receive = times.rounds,
                      .back = times.server_material},
                     {.node = roles.dealer.name,
                      .compute = times.dealer,
                      .send = times.device_material,
                      .bytes = traffic.device_material,
                      .stage = kDealerStage}};
  if (run_->verify) TIDELINE_CHECK_OK(compare_with_plain(secret, outcome.outputs));
  return response;
}

PrivateReport PrivateExecutor::report() const {
  const MutexLock lock(mutex_);
  return report_;
}

}  // namespace tideline
