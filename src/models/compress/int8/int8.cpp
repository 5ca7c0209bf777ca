#include "models/compress/int8/int8.h"

#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "models/compress/int8/computed_weights.h"
#include "models/compress/int8/sensitivity.h"
#include "models/compress/int8/tables.h"
#include "models/compress/observe.h"
#include "models/compress/opset.h"

namespace tideline::compression {
namespace {

// Bounds the time when the samples are a whole training set.
constexpr std::size_t kCalibrationSamplesMax = 256;
// Boxes near their threshold and near ties of classes cost a sound quantisation a few points of agreement.
constexpr double kUsualInt8Loss = 0.05;

constexpr std::array kInt8Options{
    Option{.name = "calibration",
           .help = "how the range of an activation is chosen (default auto: the one with the least measured error)",
           .kind = Option::Kind::kText,
           .choices = "auto|min-max|percentile|mse"},
    Option{.name = "float-layers",
           .help = "how many of the most sensitive layers stay in float (default: as many as --max-loss, or 5%, needs)",
           .kind = Option::Kind::kInteger,
           .most = 1e6},
    Option{.name = "keep", .help = "names of layers that stay in float, separated by commas", .kind = Option::Kind::kText},
    Option{.name = "weights",
           .help = "portable (default) is exact on every processor; full is finer, but overflows on x86 without VNNI",
           .kind = Option::Kind::kText,
           .choices = "portable|full"},
    Option{.name = "bias-correction",
           .help = "1 (default) removes the mean error of the rounded weights; 0 does not",
           .kind = Option::Kind::kInteger,
           .most = 1},
};

constexpr std::array<std::pair<std::string_view, Calibration>, 3> kCalibrations{
    {{"min-max", Calibration::kMinMax}, {"percentile", Calibration::kPercentile}, {"mse", Calibration::kMse}}};

double decibels(double relative_error) { return -10 * std::log10(relative_error); }

class Int8Compressor final : public Compressor {
 public:
  explicit Int8Compressor(const Task& task) : task_(task), engine_(*task.loaded.engine), model_(task.model) {}

  Status prepare() {
    if (task_.samples.empty())
      return Error{ErrorCode::kInvalidArgument, "int8 needs samples for calibration: give --input or --data"};
    TIDELINE_CHECK_OK(raise_opset(model_, task_.loaded.model.graph()));
    TIDELINE_TRY(const std::size_t computed, store_computed_weights(task_, model_));
    if (computed > 0)
      notes_.push_back(
          fmt::format("the computed or sparse weights of {} layer{} are now stored densely", computed, computed == 1 ? "" : "s"));
    // The nodes that made those weights may read tables.
    TIDELINE_CHECK_OK(finish(model_));
    TIDELINE_CHECK_OK(cover({}));
    TIDELINE_CHECK_OK(plan_levels());
    if (layers_.empty()) return {};
    const std::vector<const Sample*> samples = spread(task_.samples, kCalibrationSamplesMax);
    TIDELINE_TRY(statistics_, collect_statistics(engine_, model_, coverage_, samples, task_.control));
    if (const TensorNames excluded = statistics_.not_finite(); !excluded.empty()) {
      TIDELINE_CHECK_OK(cover(excluded));
      TIDELINE_CHECK_OK(plan_levels());
    }
    return layers_.empty() ? Status() : choose_calibration();
  }

  std::size_t levels() const override { return float_counts_.size(); }
  std::size_t default_level() const override { return levels() - 1; }

  Result<Candidate> make(std::size_t level) override {
    const std::size_t count = float_counts_[level];
    if (count > 0 && ranking_.empty()) {
      TIDELINE_TRY(ranking_, rank_layers(engine_, coverage_, *quantisation_, layers_, task_.samples, task_.control));
    }
    Candidate candidate{.setting = count == 0 ? "no sensitive layer in float"
                                              : fmt::format("{} sensitive layer{} in float", count, count == 1 ? "" : "s"),
                        .changed_layers = layers_.size() - count + tables_.size(),
                        .kept = coverage_.kept,
                        .notes = notes_};
    std::set<int> float_nodes;
    for (const LayerSensitivity& layer : std::span(ranking_).first(count)) {
      float_nodes.insert(layer.op->node);
      candidate.kept.push_back(
          {layer.op->layer->name, fmt::format("it is sensitive: a signal-to-noise ratio of {:.1f} dB", decibels(layer.error))});
    }
    TIDELINE_CHECK_OK(task_.control.check());
    onnx::ModelProto model = quantisation_ ? write_qdq(*quantisation_, select_integer_ops(coverage_, float_nodes)) : model_;
    for (const EmbeddingTable& table : tables_) quantise_table(*model.mutable_graph(), table);
    TIDELINE_TRY(candidate.onnx, finish(model));
    return candidate;
  }

 private:
  Status cover(const TensorNames& excluded) {
    coverage_ = find_coverage(model_.graph(), excluded);
    tables_ = find_tables(model_.graph());
    if (const auto names = task_.settings.text("keep"))
      for (const std::string& name : split(*names, ',')) TIDELINE_CHECK_OK(keep(name));
    std::erase_if(coverage_.kept, [&](const KeptLayer& layer) { return table_of(layer.name) != tables_.end(); });
    layers_.clear();
    for (const IntegerOp& op : coverage_.ops)
      if (op.layer) layers_.push_back(&op);
    if (!layers_.empty() || !tables_.empty()) return {};
    std::map<std::string, std::string> by_reason;
    for (const KeptLayer& layer : coverage_.kept)
      by_reason.emplace(layer.reason, fmt::format("'{}' is kept because {}", printable(layer.name), layer.reason));
    std::string why;
    for (const auto& [reason, example] : by_reason) why += (why.empty() ? "" : "; ") + example;
    return Error{ErrorCode::kUnsupported,
                 "int8 applies to no layer: " + (why.empty() ? "the model has no Conv, Gemm or MatMul with weights" : why)};
  }

  std::vector<EmbeddingTable>::const_iterator table_of(const std::string& lookup) const {
    return std::ranges::find_if(tables_,
                                [&](const EmbeddingTable& table) { return std::ranges::count(table.lookups, lookup) > 0; });
  }

  Status keep(const std::string& name) {
    if (const auto table = table_of(name); table != tables_.end()) {
      for (KeptLayer& layer : coverage_.kept)
        if (std::ranges::count(table->lookups, layer.name) > 0) layer.reason = "int8.keep names it";
      tables_.erase(table);
    }
    if (std::erase_if(coverage_.ops, [&](const IntegerOp& op) { return op.layer && op.layer->name == name; }) > 0)
      coverage_.kept.push_back({name, "int8.keep names it"});
    if (std::ranges::find(coverage_.kept, name, &KeptLayer::name) != coverage_.kept.end()) return {};
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("int8.keep names '{}', but no Conv, Gemm, MatMul or Gather node has that name", printable(name))};
  }

  // 0, 1, 2, 3, 4, 6, 9, 13, ... layers in float, up to all but one, or all where there are tables.
  Status plan_levels() {
    float_counts_.clear();
    const std::size_t most = layers_.size() - (tables_.empty() ? 1 : 0);
    if (const auto count = task_.settings.number("float-layers")) {
      float_counts_.push_back(static_cast<std::size_t>(*count));
      if (float_counts_[0] <= most) return {};
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("int8.float-layers is {}; it must be below {}, the number of layers that int8 can change",
                               float_counts_[0], most + 1)};
    }
    for (std::size_t count = 0; count < most; count += std::max<std::size_t>(1, count / 2)) float_counts_.push_back(count);
    float_counts_.push_back(most);
    std::ranges::reverse(float_counts_);
    return {};
  }

  Status choose_calibration() {
    const WeightRules rules{.avoids_saturation = task_.settings.text("weights") != "full",
                            .corrects_bias = task_.settings.number("bias-correction") != 0.0};
    const std::string wanted = task_.settings.text("calibration").value_or("auto");
    std::vector<Quantisation> alternatives;
    std::vector<std::string_view> names;
    for (const auto& [name, calibration] : kCalibrations) {
      if (wanted != "auto" && wanted != name) continue;
      alternatives.push_back({model_, statistics_, statistics_.grids(coverage_, calibration), rules});
      names.push_back(name);
    }
    TIDELINE_TRY(const std::vector<double> errors,
                 measure_errors(engine_, coverage_, alternatives, task_.samples, task_.control));
    const auto best = static_cast<std::size_t>(std::ranges::min_element(errors) - errors.begin());
    quantisation_.emplace(std::move(alternatives[best]));
    std::vector<std::string> ratios;
    for (std::size_t i = 0; i < errors.size(); ++i) ratios.push_back(fmt::format("{} {:.1f} dB", names[i], decibels(errors[i])));
    notes_.push_back(fmt::format("{} calibration; signal-to-noise ratio of the fully quantised model: {}", names[best],
                                 fmt::join(ratios, ", ")));
    return {};
  }

  const Task task_;
  Engine& engine_;
  onnx::ModelProto model_;
  Coverage coverage_;
  std::vector<EmbeddingTable> tables_;
  std::vector<const IntegerOp*> layers_;   // of coverage_
  std::vector<std::size_t> float_counts_;  // by level
  ActivationStatistics statistics_;
  std::optional<Quantisation> quantisation_;
  std::vector<std::string> notes_;
  std::vector<LayerSensitivity> ranking_;  // measured when a level first needs it
};

Result<std::unique_ptr<Compressor>> prepare_int8(const Task& task) {
  auto compressor = std::make_unique<Int8Compressor>(task);
  TIDELINE_CHECK_OK(compressor->prepare());
  return std::unique_ptr<Compressor>(std::move(compressor));
}

}  // namespace

Method int8_method() {
  return {.name = "int8",
          .summary = "8-bit weights and activations: a quarter of the size, faster, and smaller cuts",
          .options = kInt8Options,
          .prepare = prepare_int8,
          .usual_loss = kUsualInt8Loss};
}

}  // namespace tideline::compression
