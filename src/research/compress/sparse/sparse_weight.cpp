#include "research/compress/sparse/sparse_weight.h"

#include <algorithm>
#include <bit>
#include <limits>
#include <optional>

#include "core/base/check.h"
#include "models/compress/node_writer.h"
#include "models/model/node_attributes.h"
#include "models/model/onnx_nodes.h"
#include "research/compress/sparse/huffman.h"

namespace tideline::compression {
namespace {

// ONNX Runtime folds tensors of up to 1 GiB. The decoder's largest have four bytes for each weight and for each coded bit.
constexpr std::int64_t kDecodedElementsMax = std::int64_t{1} << 28;
constexpr std::size_t kRoundsMax = 12;
constexpr int kCodeLengthMax = 20;
// What the decoder adds to the file, about.
constexpr double kDecoderBytes = 620, kRoundBytes = 245, kStateBytes = 8;
// A round also costs time and memory at load time, so it must save this share of the stream.
constexpr double kRoundSavingMin = 0.01;

struct SymbolStream {
  std::vector<std::uint8_t> symbols;
  std::vector<float> meanings;  // of each symbol
  RoundCode code = {};
};

struct SparseEncoding {
  std::vector<SymbolStream> streams;  // distances, then values if they are coded
  std::vector<float> plain_values;
  std::size_t rounds = 0;
  double bytes = std::numeric_limits<double>::infinity();
};

// Ascending, with zero; nothing if there are too many.
std::optional<std::vector<float>> distinct_values(std::span<const float> weights) {
  std::vector<float> found{0};
  for (const float weight : weights) {
    if (weight == 0) continue;
    if (const auto at = std::ranges::lower_bound(found, weight); at == found.end() || *at != weight) found.insert(at, weight);
    if (found.size() > kAlphabetMax) return std::nullopt;
  }
  return found;
}

double bytes_of(const RoundCode& code) {
  return static_cast<double>(code.bits) / 8 + kStateBytes * static_cast<double>(code.states.size());
}

// Element r is the smallest code that r + 1 rounds decode. A limit on the lengths trades bits for rounds.
std::vector<RoundCode> codes_by_rounds(const SymbolStream& stream) {
  std::vector<std::uint64_t> counts(stream.meanings.size());
  for (const std::uint8_t symbol : stream.symbols) ++counts[symbol];
  const auto used = static_cast<unsigned>(counts.size() - std::ranges::count(counts, 0));
  const int shortest = static_cast<int>(std::bit_width(used - 1));
  std::vector<RoundCode> best(kRoundsMax, make_round_code(counts, std::vector<int>(counts.size(), shortest)));
  for (int limit = std::max(shortest, 1); limit <= kCodeLengthMax; ++limit) {
    const std::vector<int> lengths = code_lengths(counts, limit);
    if (std::ranges::max(lengths) < limit) break;
    const RoundCode code = make_round_code(counts, lengths);
    for (std::size_t r = code.rounds - 1; r < kRoundsMax; ++r)
      if (bytes_of(code) < bytes_of(best[r])) best[r] = code;
  }
  return best;
}

SparseEncoding encode_entries(RelativeIndices entries, int index_bits, const std::optional<std::vector<float>>& codebook) {
  SparseEncoding encoding;
  SymbolStream gaps{.symbols = std::move(entries.gaps)};
  for (int gap = 1; gap <= 1 << index_bits; ++gap) gaps.meanings.push_back(static_cast<float>(gap));
  encoding.streams.push_back(std::move(gaps));
  if (codebook) {
    SymbolStream values{.meanings = *codebook};
    for (const float value : entries.values)
      values.symbols.push_back(static_cast<std::uint8_t>(std::ranges::lower_bound(*codebook, value) - codebook->begin()));
    encoding.streams.push_back(std::move(values));
  } else {
    encoding.plain_values = std::move(entries.values);
  }

  std::vector<std::vector<RoundCode>> codes;
  for (const SymbolStream& stream : encoding.streams) codes.push_back(codes_by_rounds(stream));
  double least_cost = std::numeric_limits<double>::infinity();
  for (std::size_t r = 0; r < kRoundsMax; ++r) {
    const auto rounds = static_cast<double>(r + 1);
    double bytes = kDecoderBytes + kRoundBytes * rounds + 4 * static_cast<double>(encoding.plain_values.size());
    for (const std::vector<RoundCode>& of_stream : codes) bytes += bytes_of(of_stream[r]);
    const double cost = bytes * (1 + kRoundSavingMin * rounds);
    if (cost >= least_cost) continue;
    least_cost = cost;
    encoding.bytes = bytes;
    encoding.rounds = r + 1;
    for (std::size_t s = 0; s < codes.size(); ++s) encoding.streams[s].code = codes[s][r];
  }
  return encoding;
}

// Wider distances need fewer fillers and a larger table.
SparseEncoding smallest_encoding(std::span<const float> weights) {
  const std::optional<std::vector<float>> codebook = distinct_values(weights);
  SparseEncoding best;
  for (int index_bits = 2; index_bits <= 8; ++index_bits) {
    SparseEncoding tried = encode_entries(relative_indices(weights, index_bits), index_bits, codebook);
    if (tried.bytes < best.bytes) best = std::move(tried);
  }
  return best;
}

class DecoderWriter {
 public:
  DecoderWriter(onnx::GraphProto& graph, Names& names) : graph_(graph), writer_(graph, names) {}

  void write(const SparseEncoding& encoding, const Layer& layer) {
    const std::string decoded = decode(encoding);
    const auto row = [&](std::int64_t stream) { return writer_.add("Gather", {decoded, writer_.integer(stream)}); };
    const std::string values = encoding.streams.size() == 2 ? row(1) : floats(encoding.plain_values);
    const std::string gaps = writer_.cast(row(0), onnx::TensorProto::INT32);
    const std::string positions = writer_.add("Sub", {writer_.add("CumSum", {gaps, writer_.integer(0)}), shared({}, {1})});
    const std::string zeros = writer_.add("ConstantOfShape", {writer_.integers({layer.weights()})});
    const std::string flat = writer_.add("ScatterElements", {zeros, positions, values});
    writer_.add_as(layer.weight, "Reshape", {flat, writer_.integers(layer.shape)});
  }

 private:
  // The meanings of the symbols, as floats of shape [streams, entries]. All streams share one table of states.
  std::string decode(const SparseEncoding& encoding) {
    const std::int64_t streams = std::ssize(encoding.streams);
    std::vector<std::int32_t> roots, widths, powers, firsts;
    std::vector<float> meanings;
    for (const SymbolStream& stream : encoding.streams) {
      roots.push_back(static_cast<std::int32_t>(widths.size()));
      for (const RoundCode::State& state : stream.code.states) {
        widths.push_back(state.width);
        powers.push_back(1 << state.width);
        firsts.push_back(roots.back() + static_cast<std::int32_t>(state.first));
        meanings.push_back(stream.meanings[state.symbol]);
      }
    }
    BitStream bits;
    std::vector<std::vector<std::int32_t>> ends(encoding.rounds);
    for (std::size_t round = 0; round < encoding.rounds; ++round)
      for (const SymbolStream& stream : encoding.streams) {
        append_round(stream.code, stream.symbols, round, bits);
        ends[round].push_back(static_cast<std::int32_t>(bits.bits));
      }

    const std::string windows = bit_windows(std::move(bits));
    const Dims table{std::ssize(widths)};
    const std::string width_of = varints(table, widths), power_of = varints(table, powers), first_of = varints(table, firsts);
    const std::int64_t entries = std::ssize(encoding.streams.front().symbols);
    std::string states = writer_.add("Expand", {varints({streams, 1}, roots), writer_.integers({entries})});
    for (const std::vector<std::int32_t>& end : ends) {
      const std::string read = writer_.add("CumSum", {writer_.add("Gather", {width_of, states}), writer_.integer(1)});
      const std::string window = writer_.add("Gather", {windows, writer_.add("Sub", {varints({streams, 1}, end), read})});
      const std::string field = writer_.add("Mod", {window, writer_.add("Gather", {power_of, states})});
      states = writer_.add("Add", {writer_.add("Gather", {first_of, states}), field});
    }
    return writer_.add("Gather", {floats(meanings), states});
  }

  // For each bit position, an integer whose low 9 bits are those from there on.
  std::string bit_windows(BitStream bits) {
    // A symbol that reads no bits may stand at the very end.
    bits.bytes.resize(bits.bits / 8 + 2);
    const std::string stored = writer_.fresh();
    set_initializer(graph_, stored, onnx::TensorProto::UINT8, {std::ssize(bits.bytes), 1}, std::as_bytes(std::span(bits.bytes)));
    const std::string bytes = writer_.cast(stored, onnx::TensorProto::INT32);
    const std::string last = writer_.integers({-1});
    const std::string low = writer_.add("Slice", {bytes, writer_.integers({0}), last});
    const std::string high = writer_.add("Slice", {bytes, writer_.integers({1}), writer_.integers({kDecodedElementsMax})});
    const std::string pairs = writer_.add("Add", {low, writer_.add("Mul", {high, shared({}, {256})})});
    return writer_.add("Reshape", {writer_.add("Div", {pairs, shared({8}, {1, 2, 4, 8, 16, 32, 64, 128})}), last});
  }

  std::string shared(const Dims& dims, const std::vector<std::int32_t>& values) {
    return writer_.constant(onnx::TensorProto::INT32, dims, std::as_bytes(std::span(values)));
  }
  std::string floats(std::span<const float> values) {
    std::string name = writer_.fresh();
    set_floats(graph_, name, {std::ssize(values)}, values);
    return name;
  }
  // As int32_data, where a small number takes one byte.
  std::string varints(const Dims& dims, const std::vector<std::int32_t>& values) {
    std::string name = writer_.fresh();
    onnx::TensorProto& tensor = *graph_.add_initializer();
    tensor.set_name(name);
    tensor.set_data_type(onnx::TensorProto::INT32);
    tensor.mutable_dims()->Add(dims.begin(), dims.end());
    tensor.mutable_int32_data()->Add(values.begin(), values.end());
    return name;
  }

  onnx::GraphProto& graph_;
  NodeWriter writer_;
};

}  // namespace

RelativeIndices relative_indices(std::span<const float> weights, int index_bits) {
  TIDELINE_CHECK(index_bits >= 1 && index_bits <= 8);
  const std::size_t reach = std::size_t{1} << index_bits;
  RelativeIndices entries;
  const auto add = [&](std::size_t gap, float value) {
    entries.gaps.push_back(static_cast<std::uint8_t>(gap));
    entries.values.push_back(value);
  };
  std::size_t next = 0;
  for (std::size_t i = 0; i < weights.size(); ++i) {
    if (weights[i] == 0) continue;
    for (; i - next >= reach; next += reach) add(reach - 1, 0);
    add(i - next, weights[i]);
    next = i + 1;
  }
  // Empty tensors would be a special case in every operator.
  if (entries.gaps.empty()) add(0, 0);
  return entries;
}

std::string store_sparse(onnx::GraphProto& graph, Names& names, const Layer& layer) {
  constexpr const char* kTooLarge = "it is too large to be decoded at load time";
  if (layer.weights() > kDecodedElementsMax) return kTooLarge;
  const SparseEncoding encoding = smallest_encoding(floats_of(*find_initializer(graph, layer.weight)));
  if (encoding.bytes >= 4 * static_cast<double>(layer.weights())) return "its sparse form would be no smaller";
  std::uint64_t bits = 0;
  for (const SymbolStream& stream : encoding.streams) bits += stream.code.bits;
  if (std::max<std::uint64_t>(bits + 16, 2 * encoding.streams.front().symbols.size()) > kDecodedElementsMax) return kTooLarge;
  // The work of a convolution is counted from this attribute once its weight is computed.
  onnx::NodeProto& node = *graph.mutable_node(layer.node);
  if (layer.kind == Layer::Kind::kConv && find_attribute(node, "kernel_shape") == nullptr)
    set_attribute(node, "kernel_shape", Dims(layer.shape.begin() + 2, layer.shape.end()));
  DecoderWriter(graph, names).write(encoding, layer);
  return {};
}

}  // namespace tideline::compression
