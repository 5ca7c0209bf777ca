// Builds a circuit from real-valued layers: it tracks fractions, inserts truncations, and at the end scales and quantises
// the weights and adds the range check.
// Internal to twoparty/. Not thread-safe. Sizes are not checked before finish().
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "models/twoparty/lower.h"
#include "models/twoparty/range.h"
#include "models/twoparty/scaling.h"

namespace tideline::twoparty {

using GateId = std::uint32_t;

// A continuous piecewise-linear function through `points` (x ascending, y), with these slopes before and after them.
struct Polyline {
  std::vector<std::pair<double, double>> points;
  double slope_before = 0;
  double slope_after = 0;
};

// A number for each channel of a value that is seen as [outer, numbers.size(), inner].
struct ChannelConstant {
  std::vector<double> numbers;
  std::uint32_t inner = 1;
};

class CircuitBuilder {
 public:
  // Names the origin of the following weights, for errors.
  void set_origin(std::string origin) { origin_ = std::move(origin); }
  // What has been built so far.
  std::size_t gate_count() const { return circuit_.gates.size(); }
  std::uint64_t secret_total() const { return secret_total_; }

  // REQUIRES: no other gate yet.
  GateId input(const TensorSpec& spec);
  GateId linear(GateId x, const Window& window, std::uint32_t filters, std::uint32_t groups, std::vector<double> weights);
  // With `exclusive`, nothing else reads x, so the constant is folded into it if it is a linear gate with such channels.
  GateId scale(GateId x, const ChannelConstant& factors, bool exclusive);
  GateId add_constant(GateId x, const ChannelConstant& terms, bool exclusive);
  GateId add(GateId x, GateId y, bool subtract);
  GateId concat(const std::vector<GateId>& parts, std::uint32_t rows);
  // REQUIRES: points, and all numbers and slopes in_range().
  GateId piecewise(GateId x, const Polyline& line);
  GateId max_pool(GateId x, const Window& window);
  GateId average_pool(GateId x, const Window& window, bool count_padding);
  void output(Output output, Activation activation);

  Result<Lowered> finish() &&;

 private:
  struct Origin {
    std::string first;   // of a gate's weights
    std::string folded;  // the last one that changed them
  };

  GateId append(Gate gate, std::vector<double> secrets = {});
  Gate unary(GateKind kind, GateId x) const;
  // x, truncated unless `bits` more fractional bits fit.
  GateId with_room(GateId x, std::uint32_t bits);
  bool can_fold(GateId x, const ChannelConstant& constant) const;
  Window channel_window(GateId x, const ChannelConstant& constant) const;
  // Appends the gates and the output that show whether a checked value exceeds 2^exponent.
  void add_range_check(std::span<const CheckedValue> checked, int exponent);
  // Of the gates that `weights` does not have yet.
  Status quantise(Weights& weights) const;
  Error weight_error(std::size_t gate, std::string_view problem) const;

  Circuit circuit_;
  std::vector<Activation> activations_;  // of each output
  RealWeights numbers_;
  std::vector<Origin> origins_;
  std::map<GateId, GateId> truncated_;
  std::uint64_t secret_total_ = 0;
  std::string origin_;
};

}  // namespace tideline::twoparty
