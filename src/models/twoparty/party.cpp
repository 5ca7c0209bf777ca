#include "models/twoparty/party.h"

#include <cstring>
#include <utility>

#include <fmt/format.h>

#include "core/base/check.h"
#include "models/twoparty/arithmetic.h"
#include "models/twoparty/fixed_point.h"
#include "models/twoparty/geometry.h"
#include "models/twoparty/randomness.h"
#include "models/twoparty/schedule.h"
#include "models/twoparty/steps.h"

namespace tideline::twoparty {

// One party's shares, and its position in the schedule. For each exchange send() comes before receive().
class Evaluator {
 public:
  // `weights` is null on the device. `inputs` are this party's shares of them.
  static Result<std::unique_ptr<Evaluator>> start(const Circuit& circuit, const Weights* weights, Material material,
                                                  std::vector<Words> inputs) {
    const auto invalid = [](std::string_view problem) {
      return Error{ErrorCode::kInvalidArgument, fmt::format("the dealer's material {}", problem)};
    };
    if (material.bytes().empty()) return invalid("has been used; each request needs a new deal");
    if (material.role() != (weights == nullptr ? Role::kDevice : Role::kServer)) return invalid("is for the other party");
    if (material.circuit() != circuit_hash(circuit)) return invalid("is for another circuit");
    Schedule schedule = schedule_of(circuit);
    if (weights != nullptr && material.bytes().size() != schedule.cost.server_material) return invalid("has the wrong size");
    return std::make_unique<Evaluator>(circuit, weights, std::move(material), std::move(inputs), std::move(schedule));
  }

  Evaluator(const Circuit& circuit, const Weights* weights, Material material, std::vector<Words> inputs, Schedule schedule)
      : circuit_(circuit),
        weights_(weights),
        supply_(std::move(material)),
        schedule_(std::move(schedule)),
        values_(std::move(inputs)) {}

  std::string id() const {
    const MaterialId id = supply_.id();
    return {id.begin(), id.end()};
  }
  std::size_t round() const { return round_; }
  bool done() const { return !failed_ && round_ == schedule_.cost.rounds.size(); }

  // Checks the peer's message. The party counts as failed until end_round(), so that it cannot go on after an exception either.
  Status begin_round(std::string_view message) {
    if (failed_ || done()) return Error{ErrorCode::kCorrupt, "a message arrived for a request that has ended"};
    failed_ = true;
    const Round& round = schedule_.cost.rounds[round_];
    const std::uint64_t expected = supply_.is_device() ? round.response : round.request;
    if (message.size() == expected) return {};
    return Error{ErrorCode::kCorrupt,
                 fmt::format("the message of round {} must have {} bytes, but has {}", round_ + 1, expected, message.size())};
  }
  void end_round() {
    failed_ = false;
    ++round_;
  }

  // Appends this party's half of the current exchange. This and receive() do nothing after the last exchange.
  void send(std::string& message) {
    if (exchange_ == schedule_.exchanges.size()) return;
    evaluate_local_gates();
    const std::size_t before = message.size();
    if (step_) {
      append_words(message, step_->send());
    } else if (!supply_.is_device()) {
      for (const Output& output : circuit_.outputs) append_words(message, values_[output.gate]);
    }
    const Exchange& exchange = schedule_.exchanges[exchange_];
    TIDELINE_CHECK(message.size() - before == (supply_.is_device() ? exchange.device : exchange.server) * sizeof(Word));
  }

  // Takes the peer's half of the current exchange from the front of `message`.
  void receive(std::string_view& message) {
    if (exchange_ == schedule_.exchanges.size()) return;
    const Exchange& exchange = schedule_.exchanges[exchange_++];
    Words peer = take_words(message, supply_.is_device() ? exchange.server : exchange.device);
    if (!step_) {
      revealed_ = std::move(peer);
    } else if (std::optional<Words> value = step_->receive(peer)) {
      step_.reset();
      values_.push_back(std::move(*value));
    }
  }

  std::vector<Tensor> outputs() const {
    std::vector<Tensor> tensors;
    std::size_t at = 0;
    for (const Output& output : circuit_.outputs) {
      Words value = values_[output.gate];
      for (Word& word : value) word += revealed_[at++];
      tensors.push_back(decode_output(circuit_, output, value));
    }
    return tensors;
  }

 private:
  // Up to the next gate that needs messages, whose step it makes.
  void evaluate_local_gates() {
    while (!step_ && values_.size() < circuit_.gates.size()) {
      const Gate& gate = circuit_.gates[values_.size()];
      const Words& x = values_[gate.inputs[0]];
      std::span<const Word> secrets;
      if (weights_ != nullptr) secrets = weights_->of_gate[values_.size()];
      step_ = make_step(supply_, circuit_, gate, x, secrets);
      if (!step_) values_.push_back(local_value(gate, x, secrets));
    }
  }

  Words local_value(const Gate& gate, const Words& x, std::span<const Word> secrets) const {
    if (gate.kind == GateKind::kAveragePool) return average_pool(gate, x);
    if (gate.kind != GateKind::kBias) return combine(circuit_, gate, values_);
    Words y = x;
    if (!secrets.empty()) add_to_channels(y, secrets, product({gate.window.rows.input, gate.window.columns.input}));
    return y;
  }

  const Circuit& circuit_;
  const Weights* weights_;
  Supply supply_;
  Schedule schedule_;
  std::vector<Words> values_;  // of the gates evaluated so far
  std::unique_ptr<Step> step_;
  Words revealed_;  // the server's shares of the outputs
  std::size_t exchange_ = 0;
  std::size_t round_ = 0;
  bool failed_ = false;
};

DeviceParty::DeviceParty(std::unique_ptr<Evaluator> evaluator) : evaluator_(std::move(evaluator)), request_(evaluator_->id()) {
  evaluator_->send(request_);
}
DeviceParty::~DeviceParty() = default;
DeviceParty::DeviceParty(DeviceParty&&) noexcept = default;
DeviceParty& DeviceParty::operator=(DeviceParty&&) noexcept = default;

Result<DeviceParty> DeviceParty::start(const Circuit& circuit, Material material, std::span<const TensorView> inputs) {
  TIDELINE_TRY(std::vector<Words> encoded, encode_inputs(circuit, inputs));
  TIDELINE_TRY(auto evaluator, Evaluator::start(circuit, nullptr, std::move(material), std::move(encoded)));
  return DeviceParty(std::move(evaluator));
}

bool DeviceParty::done() const { return evaluator_->done(); }

Status DeviceParty::receive(std::string_view response) {
  TIDELINE_CHECK_OK(evaluator_->begin_round(response));
  std::string next;
  for (int exchange = 0; exchange < 2; ++exchange) {
    evaluator_->receive(response);
    evaluator_->send(next);
  }
  request_ = std::move(next);
  evaluator_->end_round();
  return {};
}

std::vector<Tensor> DeviceParty::outputs() const {
  TIDELINE_CHECK(done());
  return evaluator_->outputs();
}

ServerParty::ServerParty(std::unique_ptr<Evaluator> evaluator) : evaluator_(std::move(evaluator)) {}
ServerParty::~ServerParty() = default;
ServerParty::ServerParty(ServerParty&&) noexcept = default;
ServerParty& ServerParty::operator=(ServerParty&&) noexcept = default;

Result<ServerParty> ServerParty::start(const Circuit& circuit, const Weights& weights, Material material) {
  TIDELINE_CHECK_OK(check_weights(circuit, weights));
  // The device's share of an input is the input itself: it is masked whenever it is sent.
  std::vector<Words> zeros;
  for (std::size_t i = 0; i < circuit.inputs.size(); ++i) zeros.emplace_back(circuit.gates[i].size);
  TIDELINE_TRY(auto evaluator, Evaluator::start(circuit, &weights, std::move(material), std::move(zeros)));
  return ServerParty(std::move(evaluator));
}

bool ServerParty::done() const { return evaluator_->done(); }

Result<std::string> ServerParty::respond(std::string_view request) {
  TIDELINE_CHECK_OK(evaluator_->begin_round(request));
  if (evaluator_->round() > 0) {
    evaluator_->receive(request);
  } else if (request.starts_with(evaluator_->id())) {
    request.remove_prefix(sizeof(MaterialId));
  } else {
    return Error{ErrorCode::kCorrupt, "device and server have material of different deals"};
  }
  std::string response;
  evaluator_->send(response);
  evaluator_->receive(request);
  evaluator_->send(response);
  evaluator_->end_round();
  return response;
}

}  // namespace tideline::twoparty
