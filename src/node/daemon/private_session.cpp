#include "node/daemon/private_session.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/refusals.h"
#include "models/private_model/party_memory.h"
#include "models/twoparty/party.h"
#include "node/daemon/private_memory.h"

namespace tideline {
namespace {

Error private_misuse(const std::string& reason) { return {ErrorCode::kInvalidArgument, reason}; }

// A drain waits for it.
class RunningPrivately {
 public:
  explicit RunningPrivately(NodeCore& core) : core_(core) { ++core_.requests_running; }
  ~RunningPrivately() {
    if (--core_.requests_running > 0) return;
    const MutexLock lock(core_.running_mutex);
    core_.running_changed.notify_all();
  }
  RunningPrivately(const RunningPrivately&) = delete;
  RunningPrivately& operator=(const RunningPrivately&) = delete;

 private:
  NodeCore& core_;
};

std::uint64_t nanoseconds_since(SteadyTime start) { return nanoseconds(std::chrono::steady_clock::now() - start); }

}  // namespace

PrivateSession::PrivateSession(NodeCore& core, Caller& caller, Channel& channel, Send send)
    : core_(core), caller_(caller), channel_(channel), send_(std::move(send)) {}

Result<std::string> PrivateSession::read_payload(SteadyTime deadline) {
  std::string payload(frame_.header.payload_bytes, '\0');
  const std::span<std::byte> pieces[] = {std::as_writable_bytes(std::span(payload))};
  if (!payload.empty()) TIDELINE_CHECK_OK(channel_.receive_payload(frame_, pieces, deadline));
  return payload;
}

template <class Message>
Status PrivateSession::respond(const Message& message, std::string_view payload, SteadyTime deadline) {
  std::vector<std::byte> meta;
  TIDELINE_CHECK_OK(wire::encode(message, meta));
  const std::span<const std::byte> pieces[] = {std::as_bytes(std::span(payload))};
  return send_([&](Channel& channel) {
    return channel.send_frame(frame_.header.request_id, Message::kType, meta,
                              payload.empty() ? ConstPieces{} : ConstPieces(pieces), deadline);
  });
}

Result<ComputeSlot::Turn> PrivateSession::take_turn(SteadyTime deadline) {
  return core_.slot.acquire(deadline, CancelToken::none(), core_.options.connections_max * core_.options.connection_turns());
}

Status PrivateSession::handle(const Frame& frame) {
  using wire::FrameType;
  frame_ = frame;
  const FrameType type = frame.header.type;
  const bool is_for_dealer =
      type == FrameType::kPrivateCircuit || type == FrameType::kPrivateDeal || type == FrameType::kPrivateFetch;
  if (is_for_dealer != core_.options.is_dealer)
    return Error{ErrorCode::kUnsupported, is_for_dealer ? "this node is no dealer: start it with --dealer"
                                                        : "this node is a dealer, and cannot be the server too"};
  if (type == FrameType::kPrivateFetch) return hand_out();
  if (core_.draining) return draining_error();
  if (type == FrameType::kPrivateOpen) return open_model();
  if (type == FrameType::kPrivateCircuit) return set_circuit();
  const RunningPrivately running(core_);
  Status done = is_for_dealer ? deal() : serve_request();
  ++(done ? core_.requests_done : core_.requests_failed);
  return done;
}

Status PrivateSession::open_model() {
  TIDELINE_TRY(wire::PrivateOpen open, wire::decode<wire::PrivateOpen>(frame_.meta, frame_.header.payload_bytes));
  model_.reset();
  dealer_line_.reset();
  std::shared_ptr<const ServedModel> model;
  if (const Bytes bytes = frame_.header.payload_bytes; bytes > 0) {
    if (bytes > kWeightsFileBytesMax) return private_misuse("the weights exceed the limit of private inference");
    TIDELINE_TRY(const auto receiving, reserve_private(core_.options.memory, bytes));
    TIDELINE_TRY(const std::string file, read_payload(transfer_deadline(bytes)));
    TIDELINE_TRY(model, core_.private_models.load(file));
  } else {
    TIDELINE_TRY(model, core_.private_models.find(open.model));
    // A dealer of the device's choice could tell it the masks of the weights.
    if (open.dealer != core_.options.private_dealer)
      return Error{ErrorCode::kPermissionDenied,
                   fmt::format("this server uses its weights only with the dealer '{}' (--private-dealer), not with '{}'",
                               core_.options.private_dealer, open.dealer)};
    open.dealer_address = core_.options.private_dealer_address;
  }
  if (model->circuit_hash != open.circuit) return private_misuse("the public file and the weights have different circuits");
  // Now, so that the device does not retry what can never fit.
  const Bytes weights = private_weights_bytes(model->model.circuit);
  TIDELINE_CHECK_OK(check_private_fits(core_.options.memory, weights + private_request_bytes(model->model.circuit, model->cost)));
  TIDELINE_TRY(dealer_, reach_next_node(core_, caller_.origin(), *caller_.ways(), open.dealer, open.dealer_address));
  TIDELINE_CHECK_OK(reach_dealer(deadline_in(limits::kConnectTimeout)));
  model_ = std::move(model);
  log(LogLevel::kInfo,
      fmt::format("private inference with model {} and dealer '{}'", open.model.hex().substr(0, 12), open.dealer));
  return respond(wire::PrivateReady{}, {}, transfer_deadline(0));
}

Status PrivateSession::reach_dealer(SteadyTime deadline) {
  if (dealer_line_ && dealer_line_->is_open()) return {};
  dealer_line_.reset();
  TIDELINE_TRY(std::shared_ptr<Peer> peer, dealer_->connected(deadline));
  TIDELINE_TRY(dealer_line_, PrivateLine::open(std::move(peer), PrivateLine::Role::kDealer, uncancellable(deadline)));
  return {};
}

Result<twoparty::Material> PrivateSession::fetch_material(const Sha256& ticket, SteadyTime deadline) {
  TIDELINE_CHECK_OK(reach_dealer(deadline));
  auto reply = dealer_line_->call<wire::PrivateMaterial>(wire::PrivateFetch{ticket}, {}, model_->cost.server_material,
                                                         uncancellable(deadline));
  if (reply) return twoparty::Material::decode(std::move(reply->payload));
  dealer_line_.reset();
  return std::move(reply).error();
}

Status PrivateSession::serve_request() {
  TIDELINE_TRY(const auto begin, wire::decode<wire::PrivateBegin>(frame_.meta, frame_.header.payload_bytes));
  if (!model_) return private_misuse("PRIVATE_BEGIN needs a PRIVATE_OPEN before it");
  TIDELINE_TRY(const auto memory,
               reserve_private(core_.options.memory, private_request_bytes(model_->model.circuit, model_->cost)));
  return run_rounds(begin);
}

Status PrivateSession::run_rounds(const wire::PrivateBegin& begin) {
  const SteadyTime deadline = deadline_in(std::chrono::milliseconds(begin.timeout_ms));
  std::optional<twoparty::ServerParty> party;
  wire::PrivateRound report;
  for (const twoparty::Round& round : model_->cost.rounds) {
    if (party) {
      TIDELINE_TRY(frame_, channel_.receive(deadline));
      if (frame_.header.type != wire::FrameType::kPrivateRound) return private_misuse("expected PRIVATE_ROUND");
      TIDELINE_CHECK_OK(wire::decode<wire::PrivateRound>(frame_.meta, frame_.header.payload_bytes));
    }
    if (frame_.header.payload_bytes != round.request)
      return private_misuse(fmt::format("this round needs {} bytes, not {}", round.request, frame_.header.payload_bytes));
    TIDELINE_TRY(const std::string request, read_payload(deadline));
    std::optional<twoparty::Material> material;
    if (!party) {
      const SteadyTime asked = std::chrono::steady_clock::now();
      TIDELINE_TRY(material, fetch_material(begin.ticket, deadline));
      report.fetch_ns = nanoseconds_since(asked);
      report.material_bytes = material->bytes().size();
    }
    const SteadyTime started = std::chrono::steady_clock::now();
    std::string response;
    {
      TIDELINE_TRY(const ComputeSlot::Turn turn, take_turn(deadline));
      if (material) {
        TIDELINE_TRY(party, twoparty::ServerParty::start(model_->model.circuit, model_->model.weights, std::move(*material)));
      }
      TIDELINE_TRY(response, party->respond(request));
    }
    report.compute_ns += nanoseconds_since(started);
    TIDELINE_CHECK_OK(respond(report, response, deadline));
  }
  return {};
}

Status PrivateSession::set_circuit() {
  TIDELINE_TRY(const auto message, wire::decode<wire::PrivateCircuit>(frame_.meta, frame_.header.payload_bytes));
  order_.reset();
  const Bytes bytes = frame_.header.payload_bytes;
  if (bytes > twoparty::kCircuitBytesMax) return private_misuse("the circuit exceeds the limit of private inference");
  const std::string& device = caller_.principal().name;
  if (message.server == core_.options.name || device == core_.options.name || device == message.server)
    return Error{ErrorCode::kPermissionDenied, "device, server and dealer need three different certificates"};
  auto order = std::make_unique<Order>();
  order->server = message.server;
  TIDELINE_TRY(order->memory, reserve_private(core_.options.memory, kCircuitGrowth * bytes));
  TIDELINE_TRY(const std::string encoded, read_payload(transfer_deadline(bytes)));
  TIDELINE_TRY(order->circuit, twoparty::decode_circuit(encoded));
  order->request_bytes = private_request_bytes(order->circuit, twoparty::cost_of(order->circuit));
  TIDELINE_CHECK_OK(check_private_fits(core_.options.memory, kCircuitGrowth * bytes + order->request_bytes));
  order_ = std::move(order);
  return respond(wire::PrivateReady{}, {}, transfer_deadline(0));
}

Status PrivateSession::deal() {
  TIDELINE_CHECK_OK(wire::decode<wire::PrivateDeal>(frame_.meta, frame_.header.payload_bytes));
  if (!order_) return private_misuse("PRIVATE_DEAL needs a PRIVATE_CIRCUIT before it");
  last_deal_.reset();
  TIDELINE_TRY(auto memory, reserve_private(core_.options.memory, order_->request_bytes));
  const SteadyTime started = std::chrono::steady_clock::now();
  TIDELINE_TRY(ComputeSlot::Turn turn, take_turn(deadline_in(limits::kTransferTimeout)));
  TIDELINE_TRY(twoparty::Deal made, twoparty::deal(order_->circuit));
  const SteadyTime now = std::chrono::steady_clock::now();
  turn.end(now);
  PrivateDeals::Half half{std::move(made.server), order_->server, caller_.principal().name, std::move(memory)};
  const PrivateDeals::Hold hold = core_.private_deals.add(std::move(half), now);
  last_deal_ = hold.keeps;
  return respond(wire::PrivateMaterial{hold.ticket, nanoseconds(now - started)}, made.device.bytes(),
                 transfer_deadline(made.device.bytes().size()));
}

Status PrivateSession::hand_out() {
  TIDELINE_TRY(const auto fetch, wire::decode<wire::PrivateFetch>(frame_.meta, frame_.header.payload_bytes));
  // With TLS, the certificate has proven a node's role and name.
  const std::string server = caller_.role() == wire::Role::kNode ? caller_.name() : std::string();
  TIDELINE_TRY(const PrivateDeals::Half half, core_.private_deals.take(fetch.ticket, server, caller_.principal().name));
  const std::string_view bytes = half.material.bytes();
  return respond(wire::PrivateMaterial{fetch.ticket, 0}, bytes, transfer_deadline(bytes.size()));
}

}  // namespace tideline
