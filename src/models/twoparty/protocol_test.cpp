// Goal: comparison and truncation are exact, neither party's view depends on the other's secret, and misuse is refused.
// Method: exhaustive and edge values against integer arithmetic; chi-square tests over transcripts from seeded deals.
#include <array>
#include <cmath>
#include <set>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/twoparty/builder.h"
#include "models/twoparty/comparison.h"
#include "models/twoparty/geometry.h"
#include "models/twoparty/plain.h"
#include "models/twoparty/run_fixture.h"
#include "models/twoparty/schedule.h"
#include "models/twoparty/steps.h"

namespace tideline::twoparty {
namespace {

using namespace fixture;
using testing::HasSubstr;

static_assert(!std::is_copy_constructible_v<Material> && !std::is_copy_constructible_v<DeviceParty> &&
              !std::is_copy_constructible_v<ServerParty>);

// Material without corrections, from a seed that the test chooses.
std::string seeded_header(Role role, const Sha256& circuit, std::uint64_t seed) {
  std::string bytes(kMaterialMagic);
  bytes.resize(kCorrectionsAt);
  bytes[kRoleAt] = static_cast<char>(role);
  std::memcpy(&bytes[kHashAt], circuit.bytes.data(), circuit.bytes.size());
  std::memcpy(&bytes[kSeedAt], &seed, sizeof seed);
  bytes.back() = static_cast<char>(role);
  return bytes;
}

void expect_comparisons(const Words& c, const Words& r, const Words& offsets, std::uint32_t bits) {
  const ComparisonShape shape{c.size(), offsets.size(), bits};
  const std::string device_bytes = seeded_header(Role::kDevice, {}, bits);
  std::string server_bytes = seeded_header(Role::kServer, {}, bits);
  Dealing dealing(device_bytes, server_bytes);
  const Words u = deal_comparison(dealing, shape, r);
  Supply device_supply(Material::decode(device_bytes).value());
  Supply server_supply(Material::decode(server_bytes).value());
  Comparison device(device_supply, shape, c, offsets);
  Comparison server(server_supply, shape, c, offsets);
  for (bool done = false; !done;) {
    const Words up = device.send();
    done = device.receive(server.send());
    ASSERT_EQ(server.receive(up), done);
  }
  ASSERT_EQ(device.masked_results(), server.masked_results());
  const Word mask = (Word{1} << bits) - 1;
  for (std::size_t k = 0; k < offsets.size(); ++k)
    for (std::size_t i = 0; i < c.size(); ++i)
      ASSERT_EQ(shape.bit(device.masked_results(), k, i) != shape.bit(u, k, i), ((c[i] - offsets[k]) & mask) < (r[i] & mask))
          << bits << " bits, c " << c[i] << ", offset " << offsets[k] << ", r " << r[i];
}

void expect_all_pairs(const Words& numbers, const Words& offsets, std::uint32_t bits) {
  Words c;
  Words r;
  for (const Word a : numbers)
    for (const Word b : numbers) {
      c.push_back(a);
      r.push_back(b);
    }
  expect_comparisons(c, r, offsets, bits);
}

TEST(TwoPartyComparison, AllPairsOfShortNumbers) {
  for (std::uint32_t bits = 1; bits <= 9; ++bits) {
    Words numbers;
    for (Word n = 0; n < Word{1} << bits; ++n) numbers.push_back(n);
    expect_all_pairs(numbers, {0}, bits);
  }
}

TEST(TwoPartyComparison, EdgesOfEveryBitAtEveryWidth) {
  constexpr Word kPattern = 0x9e3779b97f4a7c15;
  for (std::uint32_t bits = 1; bits <= 63; ++bits) {
    Words numbers{0, ~Word{0}, kPattern};
    for (std::uint32_t bit = 0; bit <= bits; ++bit)
      numbers.insert(numbers.end(), {Word{1} << bit, (Word{1} << bit) - 1, kPattern ^ (Word{1} << bit)});
    expect_all_pairs(numbers, {0, 1}, bits);
  }
}

// Places exact words in a value, applies `gate`, and subtracts what is expected, so that an error in the last bit shows in a
// float.
template <class Expected>
void expect_on_edges(Gate gate, Expected expected) {
  std::vector<std::int64_t> edges{0};
  for (int bit = 0; bit <= 61; ++bit)
    for (const std::int64_t delta : {-1, 0, 1})
      for (const std::int64_t sign : {-1, 1}) edges.push_back(sign * (std::int64_t{1} << bit) + delta);
  for (const std::int64_t sign : {-1, 1}) edges.push_back(sign * ((std::int64_t{1} << 62) - (std::int64_t{1} << 24)));
  const auto size = static_cast<std::uint32_t>(edges.size());
  const TensorSpec input{"x", DType::kFloat32, {1}};
  const TensorSpec output{"y", DType::kFloat32, {size}};
  gate.inputs = {1};
  gate.size = size;
  Circuit circuit;
  circuit.inputs = {input};
  circuit.gates = {
      {.size = 1},
      {.kind = GateKind::kLinear, .inputs = {0}, .size = size, .fraction = kProductFraction, .filters = size},
      gate,
      {.kind = GateKind::kBias, .inputs = {2}, .size = size, .fraction = gate.fraction, .window = {.channels = size}}};
  circuit.outputs = {{.spec = output, .gate = 3}};
  ASSERT_TRUE(validate(circuit));
  Weights weights{{{}, Words(size), {}, {}}};
  for (const std::int64_t edge : edges) {
    weights.of_gate[1].push_back(static_cast<Word>(edge));
    weights.of_gate[3].push_back(static_cast<Word>(-expected(edge)));
  }
  const Tensor x = tensor_of(input, {1});
  for (int masks = 0; masks < 50; ++masks) {
    const auto run = run_parties(circuit, weights, deal(circuit).value(), std::array{view(x)});
    ASSERT_TRUE(run);
    const std::vector<float> errors = floats_of(run->outputs[0].data.span());
    for (std::size_t i = 0; i < size; ++i) ASSERT_EQ(errors[i], 0) << "at " << edges[i];
  }
}

TEST(TwoPartyGates, TruncationRoundsExactlyAtTheEdges) {
  expect_on_edges({.kind = GateKind::kTruncate}, [](std::int64_t x) { return (x + (1 << 23)) >> 24; });
}

TEST(TwoPartyGates, ReluAndClipAreExactAtTheEdges) {
  Gate gate{.kind = GateKind::kPiecewise, .fraction = kProductFraction, .knots = {{0, 1}}};
  expect_on_edges(gate, [](std::int64_t x) { return std::max<std::int64_t>(x, 0); });
  constexpr std::int64_t kLow = -(std::int64_t{1} << 61);
  constexpr std::int64_t kHigh = std::int64_t{1} << 40;
  gate.offset = kLow;
  gate.knots = {{kLow, 1}, {kHigh, -1}};
  expect_on_edges(gate, [&](std::int64_t x) { return std::clamp(x, kLow, kHigh); });
}

// Views ----------------------------------------------------------------------------------------------------------------------

const TensorSpec kSmallInput{"x", DType::kFloat32, {1, 1, 3, 3}};

// Every kind of gate that sends messages; all weights are `weight`.
Lowered small_network(double weight) {
  CircuitBuilder b;
  const Axis conv{.input = 3, .output = 2, .kernel = 2};
  const Axis pool{.input = 2, .kernel = 2};
  GateId x = b.linear(b.input(kSmallInput), {.rows = conv, .columns = conv}, 2, 1, std::vector(8, weight));
  x = b.max_pool(x, {.channels = 2, .rows = pool, .columns = pool});
  x = b.piecewise(x, {.points = {{0, 0}, {6, 6}}});
  x = b.linear(x, {.channels = 2}, 3, 1, std::vector(6, weight));
  b.output({.spec = {"y", DType::kFloat32, {3}}, .gate = x}, Activation::kNone);
  return std::move(b).finish().value();
}

// What `observer` receives, except the shares of the result, and apart from that the values that the exchanges open. Its own seed
// is always the same, so the statistics are conditional on everything else that it knows.
struct PartyView {
  Words received;
  Words opened;
};

PartyView view_of(Role observer, const Lowered& network, float input, std::uint64_t other_seed, bool remove_first_mask) {
  const Circuit& circuit = network.circuit;
  const bool is_device = observer == Role::kDevice;
  const std::string device = seeded_header(Role::kDevice, circuit_hash(circuit), is_device ? 0 : other_seed);
  std::string server = seeded_header(Role::kServer, circuit_hash(circuit), is_device ? other_seed : 0);
  Dealing dealing(device, server);
  for (const Gate& gate : circuit.gates) deal_gate(dealing, circuit, gate);
  const Tensor x = tensor_of(kSmallInput, std::vector(9, input));
  Deal dealt{Material::decode(device).value(), Material::decode(server).value()};
  const Transcript run = run_parties(circuit, network.weights, std::move(dealt), std::array{view(x)}).value();

  std::string requests;
  std::string responses;
  for (const std::string& message : run.requests) requests += message;
  for (const std::string& message : run.responses) responses += message;
  std::string_view up = std::string_view(requests).substr(sizeof(MaterialId));
  std::string_view down = responses;
  PartyView seen;
  for (const Exchange& exchange : schedule_of(circuit).exchanges) {
    if (exchange.device == 0) break;
    const Words from_device = take_words(up, exchange.device);
    const Words from_server = take_words(down, exchange.server);
    const Words& received = is_device ? from_server : from_device;
    seen.received.insert(seen.received.end(), received.begin(), received.end());
    for (std::size_t i = 0; exchange.device == exchange.server && i < exchange.device; ++i)
      seen.opened.insert(seen.opened.end(), {from_device[i] + from_server[i], from_device[i] ^ from_server[i]});
  }
  if (remove_first_mask) seen.received[0] += KeyStream(is_device ? server : device).next(1)[0];
  std::string_view corrections = std::string_view(server).substr(kCorrectionsAt);
  if (!is_device)
    for (const Word word : take_words(corrections, corrections.size() / sizeof(Word))) seen.received.push_back(word);
  return seen;
}

// The largest statistics over all 4-bit digits of the view, each with 15 degrees of freedom.
struct ChiSquares {
  double uniformity = 0;
  double independence = 0;
};
// Chance exceeds this once in 2 * 10^8 digits; a view has about 10^4.
constexpr double kChiSquareMax = 70;

// The other party's secret is one of two that take different branches in every comparison.
ChiSquares chi_squares(Role observer, bool remove_first_mask) {
  constexpr int kRuns = 480;
  std::array<std::vector<std::array<int, 16>>, 2> counts;
  for (int secret = 0; secret < 2; ++secret) {
    const bool other_weights = observer == Role::kDevice && secret == 1;
    const bool other_input = observer == Role::kServer && secret == 1;
    const Lowered network = small_network(other_weights ? -1.3 : 2);
    for (int run = 0; run < kRuns; ++run) {
      PartyView seen = view_of(observer, network, other_input ? -0.7F : 1, 1 + secret * kRuns + run, remove_first_mask);
      seen.received.insert(seen.received.end(), seen.opened.begin(), seen.opened.end());
      counts[secret].resize(seen.received.size() * 16);
      for (std::size_t i = 0; i < counts[secret].size(); ++i) ++counts[secret][i][seen.received[i / 16] >> (i % 16 * 4) & 15];
    }
  }
  ChiSquares largest;
  for (std::size_t i = 0; i < counts[0].size(); ++i) {
    std::array<double, 2> uniformity{};
    double independence = 0;
    for (int bin = 0; bin < 16; ++bin) {
      const double a = counts[0][i][bin];
      const double b = counts[1][i][bin];
      constexpr double kExpected = kRuns / 16.0;
      uniformity[0] += (a - kExpected) * (a - kExpected) / kExpected;
      uniformity[1] += (b - kExpected) * (b - kExpected) / kExpected;
      if (a + b > 0) independence += (a - b) * (a - b) / (a + b);
    }
    largest.uniformity = std::max({largest.uniformity, uniformity[0], uniformity[1]});
    largest.independence = std::max(largest.independence, independence);
  }
  return largest;
}

TEST(TwoPartyViews, AreUniformAndIndependentOfTheOtherSecret) {
  for (const Role observer : {Role::kDevice, Role::kServer}) {
    const ChiSquares found = chi_squares(observer, false);
    EXPECT_LT(found.uniformity, kChiSquareMax) << static_cast<int>(observer);
    EXPECT_LT(found.independence, kChiSquareMax) << static_cast<int>(observer);
  }
}

TEST(TwoPartyViews, FailBothTestsWithoutTheMaskOfOneWord) {
  for (const Role observer : {Role::kDevice, Role::kServer}) {
    const ChiSquares found = chi_squares(observer, true);
    EXPECT_GT(found.uniformity, kChiSquareMax);
    EXPECT_GT(found.independence, kChiSquareMax);
  }
}

// Two words under one mask would each be uniform, but their difference would not change with the seed.
TEST(TwoPartyViews, NoTwoWordsShareAMask) {
  const Lowered network = small_network(2);
  for (const Role observer : {Role::kDevice, Role::kServer}) {
    const Words a = view_of(observer, network, 1, 1, false).received;
    const Words b = view_of(observer, network, 1, 2, false).received;
    std::set<Word> differences;
    std::set<Word> flips;
    for (std::size_t i = 0; i < a.size(); ++i) {
      EXPECT_TRUE(differences.insert(std::min(a[i] - b[i], b[i] - a[i])).second) << i;
      EXPECT_TRUE(flips.insert(a[i] ^ b[i]).second) << i;
    }
  }
}

// Misuse ---------------------------------------------------------------------------------------------------------------------

class TwoPartyMisuse : public testing::Test {
 protected:
  Result<DeviceParty> device(Material material) { return DeviceParty::start(circuit, std::move(material), std::array{view(x)}); }
  Result<ServerParty> server(Material material) { return ServerParty::start(circuit, network.weights, std::move(material)); }
  Deal fresh() { return deal(circuit).value(); }

  Lowered network = small_network(2);
  const Circuit& circuit = network.circuit;
  Tensor x = tensor_of(kSmallInput, std::vector(9, 1.0F));
};

TEST_F(TwoPartyMisuse, EveryDealHasNewSeeds) {
  std::set<std::string> seeds;
  std::set<MaterialId> ids;
  for (int i = 0; i < 100; ++i) {
    const Deal dealt = fresh();
    EXPECT_EQ(dealt.device.id(), dealt.server.id());
    ids.insert(dealt.device.id());
    for (const Material* half : {&dealt.device, &dealt.server}) seeds.emplace(half->bytes().substr(kSeedAt, kSeedBytes));
  }
  EXPECT_EQ(ids.size(), 100);
  EXPECT_EQ(seeds.size(), 200);
}

TEST_F(TwoPartyMisuse, MaterialServesOneRequestOfOneRoleAndCircuit) {
  Deal dealt = fresh();
  const auto use = [&] { return device(std::move(dealt.device)); };
  EXPECT_TRUE(use());
  EXPECT_THAT(use().error().message, HasSubstr("has been used"));
  EXPECT_THAT(device(fresh().server).error().message, HasSubstr("other party"));
  EXPECT_THAT(server(fresh().device).error().message, HasSubstr("other party"));
  Circuit other = circuit;
  other.outputs[0].spec.name = "z";
  EXPECT_THAT(device(deal(other).value().device).error().message, HasSubstr("another circuit"));
  std::string bytes(fresh().server.bytes());
  bytes.resize(bytes.size() - sizeof(Word));
  EXPECT_THAT(server(Material::decode(bytes).value()).error().message, HasSubstr("wrong size"));
  EXPECT_FALSE(Material::decode(bytes.substr(0, kCorrectionsAt - 1)));
  EXPECT_THAT(server(fresh().server)->respond(device(fresh().device)->request()).error().message, HasSubstr("different deals"));
  EXPECT_THAT(ServerParty::start(circuit, {}, fresh().server).error().message, HasSubstr("weights belong"));
}

TEST_F(TwoPartyMisuse, ABadMessageEndsTheRequest) {
  Deal dealt = fresh();
  auto a = device(std::move(dealt.device));
  auto b = server(std::move(dealt.server));
  const std::string first = a->request();
  const std::string response = b->respond(first).value();
  EXPECT_THAT(a->receive(response + "x").error().message, HasSubstr("must have"));
  EXPECT_THAT(a->receive(response).error().message, HasSubstr("has ended"));
  EXPECT_FALSE(a->done());
  EXPECT_FALSE(b->respond(first));
}

TEST_F(TwoPartyMisuse, InputsOutsideTheRangeAreRefused) {
  for (const float bad : {NAN, INFINITY, 4194304.0F, -4194304.0F}) {
    x = tensor_of(kSmallInput, std::vector(9, bad));
    EXPECT_THAT(device(fresh().device).error().message, HasSubstr("input 'x' has an element"));
  }
  x = tensor_of({"x", DType::kFloat32, {9}}, std::vector(9, 1.0F));
  EXPECT_THAT(device(fresh().device).error().message, HasSubstr("must be float32[1,1,3,3]"));
  x = tensor_of(kSmallInput, std::vector(9, 1e6F));
  EXPECT_THAT(evaluate_plain(circuit, network.weights, std::array{view(x)}).error().message, HasSubstr("a value of gate 1"));
}

TEST_F(TwoPartyMisuse, ADamagedCircuitIsRefusedOrRuns) {
  const std::string bytes = encode_circuit(circuit);
  EXPECT_EQ(decode_circuit(bytes).value(), circuit);
  EXPECT_FALSE(decode_circuit(bytes + '\0'));
  int accepted = 0;
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    EXPECT_FALSE(decode_circuit(bytes.substr(0, at)));
    std::string damaged = bytes;
    damaged[at] ^= 1;
    const Result<Circuit> decoded = decode_circuit(damaged);
    if (!decoded) continue;
    ++accepted;
    EXPECT_EQ(encode_circuit(*decoded), damaged);
    const std::array inputs{TensorView{decoded->inputs.data(), x.data.span()}};
    Weights weights = network.weights;
    for (std::size_t i = 0; i < weights.of_gate.size(); ++i) weights.of_gate[i].resize(secret_count(decoded->gates[i]));
    const auto run = run_parties(*decoded, weights, deal(*decoded).value(), inputs);
    ASSERT_TRUE(run) << at;
    if (const auto plain = evaluate_plain(*decoded, weights, inputs)) {
      EXPECT_TRUE(identical(run->outputs, *plain)) << at;
    }
  }
  EXPECT_GT(accepted, 0);
}

}  // namespace
}  // namespace tideline::twoparty
