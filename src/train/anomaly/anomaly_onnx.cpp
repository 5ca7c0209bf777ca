// The model as a graph of standard operators. It gives the scores of anomaly_scores().
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <utility>

#include <fmt/format.h>
#include <onnx/onnx_pb.h>

#include "models/output/reason_output.h"
#include "train/anomaly/anomaly_model.h"

namespace tideline::train {
namespace {

using Names = std::vector<std::string>;
using Sizes = std::vector<std::int64_t>;

// In standard deviations. A reading that is nearer to the recorded range may equal its limit after rounding.
constexpr float kOutsideMin = 2e-3F;

// What the reason says if a check has the highest score.
struct Explanation {
  ReasonCheck check;
  std::size_t field;
  float low, high;                        // standardised, and relative to the expected value unless its check is absolute
  std::optional<Interval> readings = {};  // as in LevelCheck

  bool is_relation() const { return check == ReasonCheck::kRelation || check == ReasonCheck::kMeanRelation; }
  bool is_of_level() const { return !is_relation() && check != ReasonCheck::kVariation && check != ReasonCheck::kStuck; }
};

class AnomalyGraph {
 public:
  explicit AnomalyGraph(const AnomalyModel& model)
      : model_(model), graph_(*proto_.mutable_graph()), window_(static_cast<std::int64_t>(model.window)) {}

  std::string finish(std::span<const float> mean, std::span<const float> std) && {
    constexpr std::int64_t kIrVersion = 7, kOpset = 13;
    proto_.set_ir_version(kIrVersion);
    proto_.add_opset_import()->set_version(kOpset);
    proto_.set_producer_name("tideline");
    graph_.set_name("anomaly");
    declare(*graph_.add_input(), "input", {window_, std::ssize(model_.mean)});
    input_ = op("Clip", {restandardised(mean, std), floats({-kDeviationsMax}, {}), floats({kDeviationsMax}, {})});
    add_levels();
    const std::string changes = op("Abs", {op("Sub", {rows(input_, 1, window_), rows(input_, 0, window_ - 1)})});
    if (!model_.variations.empty()) add_variations(changes);
    if (!model_.stucks.empty()) add_stucks(changes);
    const std::string scores = join(scores_);
    output(reduce("ReduceMax", scores, true), "score", 1);
    const std::string ranks = ranks_of(scores);
    output(reason(ranks), std::string(kReasonOutput), kReasonHeadSize + model_.mean.size());
    if (const std::vector<Sizes> groups = check_groups(); groups.size() > 1)
      output(field_reasons(scores, groups), std::string(kFieldsOutput), kFieldsOutputRows * groups.size());
    return proto_.SerializeAsString();
  }

 private:
  static void declare(onnx::ValueInfoProto& info, const std::string& name, const Sizes& sizes) {
    info.set_name(name);
    auto& type = *info.mutable_type()->mutable_tensor_type();
    type.set_elem_type(onnx::TensorProto::FLOAT);
    type.mutable_shape()->add_dim()->set_dim_value(1);
    for (const std::int64_t size : sizes) type.mutable_shape()->add_dim()->set_dim_value(size);
  }

  void output(const std::string& tensor, const std::string& name, std::size_t width) {
    op("Identity", {tensor});
    graph_.mutable_node()->rbegin()->set_output(0, name);
    declare(*graph_.add_output(), name, {static_cast<std::int64_t>(width)});
  }

  std::string op(const char* type, const Names& inputs,
                 const std::vector<std::pair<const char*, std::int64_t>>& attributes = {}) {
    onnx::NodeProto& node = *graph_.add_node();
    node.set_op_type(type);
    node.set_name(fmt::format("{}_{}", type, graph_.node_size()));
    for (const std::string& input : inputs) node.add_input(input);
    node.add_output(node.name());
    for (const auto& [name, value] : attributes) {
      onnx::AttributeProto& attribute = *node.add_attribute();
      attribute.set_name(name);
      attribute.set_type(onnx::AttributeProto::INT);
      attribute.set_i(value);
    }
    return node.name();
  }

  // Over axis 1.
  std::string reduce(const char* type, const std::string& tensor, bool keeps_axis = false) {
    std::string name = op(type, {tensor}, {{"keepdims", keeps_axis ? 1 : 0}});
    onnx::AttributeProto& axes = *graph_.mutable_node()->rbegin()->add_attribute();
    axes.set_name("axes");
    axes.set_type(onnx::AttributeProto::INTS);
    axes.add_ints(1);
    return name;
  }

  onnx::TensorProto& constant(onnx::TensorProto::DataType type, const Sizes& shape) {
    onnx::TensorProto& tensor = *graph_.add_initializer();
    tensor.set_name(fmt::format("constant_{}", graph_.initializer_size()));
    tensor.set_data_type(type);
    tensor.mutable_dims()->Add(shape.begin(), shape.end());
    return tensor;
  }
  std::string floats(const Column& values, const Sizes& shape) {
    onnx::TensorProto& tensor = constant(onnx::TensorProto::FLOAT, shape);
    tensor.mutable_float_data()->Add(values.begin(), values.end());
    return tensor.name();
  }
  std::string integers(const Sizes& values, const Sizes& shape) {
    onnx::TensorProto& tensor = constant(onnx::TensorProto::INT64, shape);
    tensor.mutable_int64_data()->Add(values.begin(), values.end());
    return tensor.name();
  }
  // One number for each item.
  template <typename Items, typename Get>
  std::string each(const Items& items, const Get& get) {
    Column values;
    for (const auto& item : items) values.push_back(std::invoke(get, item));
    return floats(values, {std::ssize(values)});
  }

  std::string join(const Names& tensors, std::int64_t axis = 1) { return op("Concat", tensors, {{"axis", axis}}); }
  std::string rows(const std::string& tensor, std::int64_t begin, std::int64_t end) {
    return op("Slice", {tensor, integers({begin}, {1}), integers({end}, {1}), integers({1}, {1})});
  }
  std::string last_row(const std::string& tensor) { return op("Gather", {tensor, integers({window_ - 1}, {})}, {{"axis", 1}}); }
  std::string columns(const std::string& tensor, const Sizes& positions) {
    return op("Gather", {tensor, integers(positions, {std::ssize(positions)})}, {{"axis", 2}});
  }
  template <typename Checks>
  std::string fields(const std::string& tensor, const Checks& checks) {
    Sizes positions;
    for (const auto& check : checks) positions.push_back(static_cast<std::int64_t>(check.field));
    return columns(tensor, positions);
  }
  std::string as_number(const std::string& truth) { return op("Cast", {truth}, {{"to", onnx::TensorProto::FLOAT}}); }

  std::string restandardised(std::span<const float> mean, std::span<const float> std) {
    if (mean.empty() || (std::ranges::equal(mean, model_.mean) && std::ranges::equal(std, model_.std))) return "input";
    Column scales, shifts;
    for (std::size_t field = 0; field < model_.mean.size(); ++field) {
      scales.push_back(std[field % std.size()] / model_.std[field]);
      shifts.push_back(standardise(field, mean[field % mean.size()]));
    }
    return op("Add", {op("Mul", {"input", each(scales, std::identity())}), each(shifts, std::identity())});
  }

  // Each tensor is [1, checks]. Without `expected`, the limits of the explanations are absolute.
  void add_checks(const std::string& scores, const std::string& values, const std::string& expected = "") {
    scores_.push_back(scores);
    values_.push_back(values);
    expected_.push_back(expected.empty() ? op("Sub", {values, values}) : expected);
  }

  float standardise(std::size_t field, double value) const {
    return static_cast<float>((value - model_.mean[field]) / model_.std[field]);
  }

  static bool is_absolute(const LevelCheck& check) { return check.weights.empty() && check.has_region(); }

  Explanation explain(const LevelCheck& check, float radius, Interval accepted, bool is_mean) const {
    const float origin = is_absolute(check) ? check.mode : 0;
    const float low = origin + accepted.low - radius, high = origin + accepted.high + radius;
    if (!check.weights.empty()) return {is_mean ? ReasonCheck::kMeanRelation : ReasonCheck::kRelation, check.field, low, high};
    Column modes;
    for (const LevelCheck& other : model_.levels)
      if (other.field == check.field && other.is_mode) modes.push_back(other.mode);
    if (check.is_mode)
      return {is_mean ? ReasonCheck::kMeanMode : ReasonCheck::kMode, check.field, modes.front(), modes.back(), check.readings};
    // A single reading that fails this check is outside the recorded range.
    if (!is_mean) return {ReasonCheck::kLevel, check.field, low, high, check.readings};
    const bool is_duty = !modes.empty() && &check == &model_.levels[check.field];
    return {is_duty ? ReasonCheck::kDuty : ReasonCheck::kMeanLevel, check.field, low, high, check.readings};
  }

  Interval normal_readings(const Explanation& one) const {
    const Moments& recorded = model_.recorded[one.field];
    return one.readings.value_or(Interval{standardise(one.field, recorded.min), standardise(one.field, recorded.max)});
  }

  // Interval::excess() for each level check.
  std::string excess(const std::string& distances, Interval LevelCheck::*accepted) {
    const std::vector<LevelCheck>& checks = model_.levels;
    if (std::ranges::count(checks, Interval(), accepted) == std::ssize(checks)) return distances;
    const std::string lows = each(checks, [&](const LevelCheck& check) { return (check.*accepted).low; });
    const std::string highs = each(checks, [&](const LevelCheck& check) { return (check.*accepted).high; });
    return op("Sub", {distances, op("Min", {op("Max", {distances, lows}), highs})});
  }

  // For each level check, its field or the residual of its relation.
  std::string level_sources() {
    const std::int64_t count = std::ssize(model_.mean);
    Sizes positions;
    Column weights;
    for (const LevelCheck& check : model_.levels) {
      positions.push_back(check.weights.empty() ? static_cast<std::int64_t>(check.field) : count + std::ssize(weights) / count);
      weights.insert(weights.end(), check.weights.begin(), check.weights.end());
    }
    if (weights.empty()) return columns(input_, positions);
    const std::string matrix = op("Transpose", {floats(weights, {std::ssize(weights) / count, count})});
    return columns(join({input_, op("MatMul", {input_, matrix})}, 2), positions);
  }

  void add_levels() {
    const std::vector<LevelCheck>& checks = model_.levels;
    const std::string own = fields(input_, checks);
    const auto is_split_relation = [](const LevelCheck& check) { return !check.weights.empty() && check.has_region(); };
    const std::string split = std::ranges::any_of(checks, is_split_relation) ? level_sources() : own;
    const std::string in_mode = op("And", {op("Greater", {split, each(checks, &LevelCheck::from)}),
                                           op("LessOrEqual", {split, each(checks, &LevelCheck::to)})});
    const std::string counted = as_number(in_mode), own_in_mode = op("Mul", {own, counted});
    const std::string signals = op("Mul", {op("Sub", {level_sources(), each(checks, &LevelCheck::mode)}), counted});
    const auto add = [&](std::size_t span, float LevelCheck::*radius, Interval LevelCheck::*accepted) {
      const auto mean = [&](const std::string& tensor) {
        return reduce("ReduceMean", rows(tensor, window_ - static_cast<std::int64_t>(span), window_));
      };
      const std::string distances = op("Sub", {mean(signals), each(checks, &LevelCheck::centre)});
      // A mode is explained by its own readings, since their mean with those of the other mode is a value that never occurs.
      const std::string shares = op("Max", {mean(counted), floats({1 / static_cast<float>(span)}, {})});
      const std::string values = op("Div", {mean(own_in_mode), shares});
      const std::string is_relative = each(checks, [](const LevelCheck& check) { return is_absolute(check) ? 0.0F : 1.0F; });
      add_checks(op("Div", {op("Abs", {excess(distances, accepted)}), each(checks, radius)}), values,
                 op("Mul", {op("Sub", {values, distances}), is_relative}));
      for (const LevelCheck& check : checks) explanations_.push_back(explain(check, check.*radius, check.*accepted, span > 1));
    };
    add(model_.span(), &LevelCheck::radius, &LevelCheck::accepted);
    add(1, &LevelCheck::single_radius, &LevelCheck::single_accepted);
  }

  void add_variations(const std::string& changes) {
    const std::vector<VariationCheck>& checks = model_.variations;
    const std::string own = fields(changes, checks);
    const std::string means = reduce("ReduceMean", op("Min", {own, each(checks, &VariationCheck::cap)}));
    const auto least = [](const VariationCheck& check) { return check.low > 0 ? check.low / kQuietScoreMax : 1; };
    const std::string quiet = op("Div", {each(checks, &VariationCheck::low), op("Max", {means, each(checks, least)})});
    add_checks(op("Max", {op("Div", {means, each(checks, &VariationCheck::high)}), quiet}), reduce("ReduceMean", own));
    for (const VariationCheck& check : checks)
      explanations_.push_back({ReasonCheck::kVariation, check.field, check.low, check.high});
  }

  void add_stucks(const std::string& changes) {
    const std::vector<StuckCheck>& checks = model_.stucks;
    Column counted;
    for (std::size_t at = 1; at < model_.window; ++at)
      for (const StuckCheck& check : checks) counted.push_back(at + check.length > model_.window ? 1 : 0);
    const std::string largest =
        reduce("ReduceMax", op("Mul", {fields(changes, checks), floats(counted, {window_ - 1, std::ssize(checks)})}));
    const std::string values = last_row(fields(input_, checks));
    const std::string is_active = op(
        "And", {op("Greater", {values, each(checks, &StuckCheck::from)}), op("Less", {values, each(checks, &StuckCheck::to)})});
    const std::string is_stuck = op("And", {op("LessOrEqual", {largest, floats({0}, {})}), is_active});
    add_checks(op("Mul", {as_number(is_stuck), floats({kStuckScore}, {})}), values);
    for (const StuckCheck& check : checks) {
      const Moments& recorded = model_.recorded[check.field];
      explanations_.push_back(
          {ReasonCheck::kStuck, check.field, standardise(check.field, recorded.min), standardise(check.field, recorded.max)});
    }
  }

  // Rounds to about a thousandth of `std`, so that a reading of 0 does not come back as 1e-7.
  static float rounding_for(float std) { return std::pow(10.0F, std::clamp(3 - std::floor(std::log10(std)), -20.0F, 20.0F)); }
  std::string in_own_unit(const std::string& tensor, const std::string& std, const std::string& mean,
                          const std::string& rounding) {
    const std::string rounded = op("Round", {op("Mul", {op("Add", {op("Mul", {tensor, std}), mean}), rounding})});
    return op("Div", {rounded, rounding});
  }

  std::string ranks_of(const std::string& scores) {
    // A faulty field breaks the relations of the others too. So relations rank just above 1, behind any other check that fails.
    constexpr float kRankSlope = 1e-4F;
    const std::string ceilings = each(explanations_, [](const Explanation& one) { return one.is_relation() ? 1 : kNoLimit / 2; });
    // The average over both modes yields to a failed mode, or it would call a pump that runs weakly without a pause too strong.
    const std::string is_mode = each(explanations_, [](const Explanation& one) {
      return one.check == ReasonCheck::kMode || one.check == ReasonCheck::kMeanMode ? 1.0F : 0.0F;
    });
    const std::string is_duty =
        each(explanations_, [](const Explanation& one) { return one.check == ReasonCheck::kDuty ? 1.0F : 0.0F; });
    const std::string mode_fails =
        as_number(op("Greater", {reduce("ReduceMax", op("Mul", {scores, is_mode}), true), floats({1}, {})}));
    return op("Mul", {op("Min", {scores, op("Add", {op("Mul", {scores, floats({kRankSlope}, {})}), ceilings})}),
                      op("Sub", {floats({1}, {}), op("Mul", {mode_fails, is_duty})})});
  }

  // Tensors. `numbers` has the values, then the lower limits, and then the upper limits.
  struct Reasons {
    std::string check, field, numbers;
  };

  // `best`: [1, any], positions of checks.
  Reasons reasons_of(const std::string& best) {
    const auto thrice = [&](const std::string& tensor) { return join({tensor, tensor, tensor}); };
    const auto chosen = [&](const Names& parts) { return op("GatherElements", {join(parts), best}, {{"axis", 1}}); };
    const auto fact = [&](const auto& get) { return op("Gather", {each(explanations_, get), best}); };
    const std::string field = fact([](const Explanation& one) { return static_cast<float>(one.field); });
    const std::string value = chosen(values_), expected = chosen(expected_);
    const std::string reading =
        op("GatherElements", {last_row(input_), op("Cast", {field}, {{"to", onnx::TensorProto::INT64}})}, {{"axis", 1}});
    const std::string min = fact([&](const Explanation& one) { return normal_readings(one).low; });
    const std::string max = fact([&](const Explanation& one) { return normal_readings(one).high; });
    // A level is explained by the last reading and the recorded range if that reading and the checked value are outside it.
    const std::string beyond =
        op("Max", {op("Sub", {op("Min", {reading, value}), max}), op("Sub", {min, op("Max", {reading, value})})});
    const std::string is_outside = as_number(
        op("Greater", {beyond, fact([](const Explanation& one) { return one.is_of_level() ? kOutsideMin : kNoLimit; })}));
    const std::string is_inside = op("Sub", {floats({1}, {}), is_outside});
    const std::string checked =
        join({value, op("Add", {expected, fact(&Explanation::low)}), op("Add", {expected, fact(&Explanation::high)})});
    const std::string numbers =
        op("Add", {op("Mul", {checked, thrice(is_inside)}), op("Mul", {join({reading, min, max}), thrice(is_outside)})});
    const std::string std = fact([&](const Explanation& one) { return model_.std[one.field]; });
    const std::string mean =
        fact([&](const Explanation& one) { return one.check == ReasonCheck::kVariation ? 0 : model_.mean[one.field]; });
    const std::string rounding = fact([&](const Explanation& one) { return rounding_for(model_.std[one.field]); });
    const std::string check = fact([](const Explanation& one) { return static_cast<float>(one.check); });
    static_assert(ReasonCheck::kLevel == ReasonCheck{0});
    return {op("Mul", {check, is_inside}), field, in_own_unit(numbers, thrice(std), thrice(mean), thrice(rounding))};
  }

  // The checks behind each column of kFieldsOutput. Relations have their own columns, since they fail for healthy fields too.
  std::vector<Sizes> check_groups() const {
    const std::size_t count = model_.mean.size();
    std::vector<Sizes> groups(std::ranges::any_of(explanations_, &Explanation::is_relation) ? 2 * count : count);
    for (std::size_t check = 0; check < explanations_.size(); ++check) {
      const Explanation& one = explanations_[check];
      groups[one.field + (one.is_relation() ? count : 0)].push_back(static_cast<std::int64_t>(check));
    }
    for (std::size_t column = count; column < groups.size(); ++column)
      if (groups[column].empty()) groups[column] = groups[column - count];
    return groups;
  }

  std::string field_reasons(const std::string& scores, const std::vector<Sizes>& by_field) {
    const std::size_t most = std::ranges::max(by_field, {}, [](const Sizes& checks) { return checks.size(); }).size();
    Sizes table;
    for (std::size_t row = 0; row < most; ++row)
      for (const Sizes& checks : by_field) table.push_back(checks[row % checks.size()]);
    const std::int64_t height = static_cast<std::int64_t>(most), count = std::ssize(by_field);
    const std::string own = op("Gather", {scores, integers(table, {height, count})}, {{"axis", 1}});
    const std::string worst =
        op("GatherElements", {integers(table, {height, count}), op("ArgMax", {own}, {{"axis", 1}, {"keepdims", 0}})});
    const Reasons reasons = reasons_of(worst);
    return join({reduce("ReduceMax", own), reasons.check, reasons.numbers});
  }

  std::string reason(const std::string& ranks) {
    const Reasons best = reasons_of(op("ArgMax", {ranks}, {{"axis", 1}, {"keepdims", 1}}));
    return join({best.check, best.field, best.numbers,
                 in_own_unit(last_row(input_), each(model_.std, std::identity()), each(model_.mean, std::identity()),
                             each(model_.std, rounding_for))});
  }

  const AnomalyModel& model_;
  onnx::ModelProto proto_;
  onnx::GraphProto& graph_;
  std::int64_t window_;
  std::string input_;
  Names scores_, values_, expected_;
  std::vector<Explanation> explanations_;  // in the order of the joined tensors
};

}  // namespace

std::string anomaly_onnx(const AnomalyModel& model, std::span<const float> mean, std::span<const float> std) {
  return AnomalyGraph(model).finish(mean, std);
}

}  // namespace tideline::train
