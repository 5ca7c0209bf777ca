#include "models/compress/bottleneck/bottleneck.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>

#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/codec/entropy_coded.h"
#include "models/compress/bottleneck/fitted_cut.h"
#include "models/compress/observe.h"
#include "models/compress/opset.h"

namespace tideline::compression {
namespace {

constexpr double kDefaultEpochs = 1;
constexpr double kDefaultLearningRate = 1e-3;

constexpr std::array kBottleneckOptions{
    Option{.name = "cut",
           .help = "the cut, by its tensor or the block before it (default: the best with at most half of the work "
                   "before it)",
           .kind = Option::Kind::kText},
    Option{.name = "bytes", .help = "mean coded bytes of a frame (default: follows from the level)", .least = 64, .most = 1e8},
    Option{.name = "patch",
           .help = "side of the squares of positions that are coded together (default: the better of the two largest that fit)",
           .kind = Option::Kind::kInteger,
           .least = 1,
           .most = 16},
    Option{.name = "background",
           .help = "how much of the mean scene is subtracted: 1 for a fixed camera, 0 for none (default: fitted)",
           .least = 0,
           .most = 1},
    Option{.name = "epochs",
           .help = "of distillation; 0 keeps the closed form (default: 1 with tideline-train)",
           .least = 0,
           .most = 1000,
           .needs_training = true},
    Option{.name = "learning-rate",
           .help = "relative to the size of the weights (default 0.001)",
           .least = 1e-6,
           .most = 1,
           .needs_training = true},
};

// A level is a rate: that at which the final layers' outputs have this error. Each level has sqrt(2) times that of the last.
constexpr std::size_t kRateLevels = 11;
constexpr std::size_t kDefaultRateLevel = 5;
double error_of_level(std::size_t level) { return std::exp2(static_cast<double>(level) / 2 - 6); }

// Fitting is cubic in a patch's values, and needs several patches for each value.
constexpr std::size_t kPatchValuesMax = 1024;
constexpr std::size_t kChosenPatchValuesMax = 4096;
constexpr std::size_t kPatchesPerValueMin = 8;
// Of the model's work, what the encoder may take at a cut that the user has chosen.
constexpr double kEncoderShareMax = 0.1;
// Unrelated scenes share only the effects of padding, which explain less of the variance than this.
constexpr double kBackgroundNoted = 0.3;
constexpr std::int64_t kQuantizeOpset = 10;

// A transform, and how it compares with those of other sites and patches.
struct Design {
  Transform transform;
  double calibration = 1;  // measured over predicted error
  bool misses_error = false;
  double cost = 0;  // bytes at the default level's error; the error, if it cannot reach that

  bool beats(const Design& other) const { return std::pair(misses_error, cost) < std::pair(other.misses_error, other.cost); }
};

double flops_per_channel(const PatchGrid& grid) { return 2 * static_cast<double>(grid.patch_values() * grid.patches()); }

Result<std::vector<std::size_t>> patch_sides(const FittedCut& cut, const Settings& settings) {
  const auto wanted = settings.number("patch");
  std::vector<std::size_t> sides{static_cast<std::size_t>(wanted.value_or(1))};
  if (const std::size_t values = cut.grid(sides.front()).patch_values(); values > kChosenPatchValuesMax)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("a patch of side {} at '{}' has {} values, more than {}: choose a smaller patch or another cut",
                             sides.front(), printable(cut.site().tensor), values, kChosenPatchValuesMax)};
  for (std::size_t side = 2; !wanted; side *= 2) {
    const PatchGrid grid = cut.grid(side);
    if (side > std::min(grid.height, grid.width) || grid.patch_values() > kPatchValuesMax ||
        grid.patches() * cut.fitted_samples() < kPatchesPerValueMin * grid.patch_values())
      break;
    sides = {sides.back(), side};
  }
  return sides;
}

Result<Design> design_with(FittedCut& cut, std::size_t side, bool is_chosen_cut) {
  const CutSite& site = cut.site();
  const double room = std::max(site.flops / 2 - site.flops_before, is_chosen_cut ? kEncoderShareMax * site.flops : 0);
  const auto channels = static_cast<std::size_t>(room / flops_per_channel(cut.grid(side)));
  if (channels == 0)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("an encoder at '{}' would take too much of the model's work", printable(site.tensor))};
  TIDELINE_TRY(Transform transform, cut.fit(side, channels));
  const double wanted = error_of_level(kDefaultRateLevel);
  const double first_step = transform.step_for(wanted);
  TIDELINE_TRY(const RatePoint first, cut.measure(transform.coder(first_step)));
  const double calibration = std::max(first.error, 1e-9) / std::max(transform.error_at(first_step), 1e-9);
  TIDELINE_TRY(const RatePoint point, cut.measure(transform.coder(transform.step_for(wanted / calibration))));
  const bool misses_error = !(point.error <= 1.5 * wanted);
  // Near this rate, bytes fall about with the 0.7th power of the error.
  const double cost = misses_error ? point.error : point.bytes * std::pow(std::max(point.error / wanted, 0.5), 0.7);
  return Design{std::move(transform), calibration, misses_error, cost};
}

Result<Design> best_design(FittedCut& cut, const Settings& settings) {
  TIDELINE_TRY(const std::vector<std::size_t> sides, patch_sides(cut, settings));
  std::optional<Design> best;
  for (const std::size_t side : sides) {
    TIDELINE_TRY(Design design, design_with(cut, side, settings.text("cut").has_value()));
    if (!best || design.beats(*best)) best = std::move(design);
  }
  return std::move(*best);
}

// The mean scene and the padding of the patches fit one size. Returns a note for each input that was open beyond its batch.
Result<std::vector<std::string>> fix_input_sizes(onnx::GraphProto& graph, const LoadedModel& loaded) {
  if (loaded.chain.input && loaded.chain.input->follow)
    return Error{ErrorCode::kUnsupported, "a code fits one input size: set `size: [WIDTH, HEIGHT]` in model.yaml"};
  std::vector<std::string> notes;
  for (onnx::ValueInfoProto& input : *graph.mutable_input()) {
    const Dims measured = measured_shape(loaded, input.name());
    onnx::TensorShapeProto& shape = *input.mutable_type()->mutable_tensor_type()->mutable_shape();
    while (shape.dim_size() < std::ssize(measured)) shape.add_dim();
    bool was_open = false;
    for (int i = 1; i < std::ssize(measured); ++i) {
      was_open = was_open || shape.dim(i).dim_value() <= 0;
      shape.mutable_dim(i)->set_dim_value(measured[i]);
    }
    if (was_open)
      notes.push_back(fmt::format("the input '{}' is now fixed at {}", printable(input.name()),
                                  fmt::join(std::span(measured).subspan(1), "x")));
  }
  return notes;
}

class Bottleneck final : public Compressor {
 public:
  Bottleneck(const Task& task, onnx::ModelProto model, FittedCut cut, Design design, std::vector<std::string> notes)
      : settings_(task.settings),
        model_(std::move(model)),
        cut_(std::move(cut)),
        design_(std::move(design)),
        notes_(std::move(notes)) {}

  std::size_t levels() const override { return settings_.number("bytes") ? 1 : kRateLevels; }
  std::size_t default_level() const override { return settings_.number("bytes") ? 0 : kDefaultRateLevel; }

  Result<Candidate> make(std::size_t level) override {
    Candidate candidate{.changed_layers = 1, .notes = notes_};
    TIDELINE_TRY(const double step, step_at(level, candidate.notes));
    TIDELINE_TRY(const Coder coder, trained_coder(step, candidate.notes));
    TIDELINE_TRY(const double bytes, cut_.coded_bytes(coder));
    onnx::ModelProto model = model_;
    const CutSite& site = cut_.site();
    candidate.cut = CodedCut{insert_coder(*model.mutable_graph(), coder, site.tensor).code, std::string(kRangeCodec)};
    TIDELINE_TRY(candidate.onnx, finish(model));
    candidate.setting = fmt::format("{}x{}x{} after {}, about {}", coder.encoder.rows, coder.grid.rows(), coder.grid.columns(),
                                    printable(site.tensor), format_bytes(static_cast<Bytes>(bytes)));
    const double encoder_flops = static_cast<double>(coder.encoder.rows) * flops_per_channel(coder.grid);
    candidate.notes.push_back(fmt::format("the layers before the cut and the encoder do {:.0f} % of the original model's work",
                                          100 * (site.flops_before + encoder_flops) / site.flops));
    if (cut_.mean().explained > kBackgroundNoted)
      candidate.notes.emplace_back(
          "the bottleneck subtracts this camera's background: compress again when its view changes, or "
          "set bottleneck.background=0");
    return candidate;
  }

 private:
  // The finest step between the two, to 2 %, whose code takes at most `bytes`; `coarse` if there is none.
  Result<double> step_within(double bytes, double fine, double coarse, const std::function<Coder(double)>& coder_at) const {
    while (coarse > 1.02 * fine) {
      const double middle = std::sqrt(fine * coarse);
      TIDELINE_TRY(const double taken, cut_.coded_bytes(coder_at(middle)));
      (taken > bytes ? fine : coarse) = middle;
    }
    return coarse;
  }

  Result<double> step_at(std::size_t level, std::vector<std::string>& notes) {
    const Transform& transform = design_.transform;
    const auto wanted = settings_.number("bytes");
    if (!wanted) return transform.step_for(error_of_level(level) / design_.calibration);
    TIDELINE_TRY(const double step, step_within(*wanted, transform.step_for(0), transform.step_for(HUGE_VAL),
                                                [&](double tried) { return transform.coder(tried); }));
    TIDELINE_TRY(const double bytes, cut_.coded_bytes(transform.coder(step)));
    if (bytes > *wanted || bytes < 0.8 * *wanted)
      notes.push_back(fmt::format("no code at this cut has {:.0f} bytes; this one has {:.0f}", *wanted, bytes));
    return step;
  }

  // The trained coder if it is better on the validation samples at the same size. The closed form's curve prices the bytes.
  Result<Coder> trained_coder(double step, std::vector<std::string>& notes) {
    Coder closed = design_.transform.coder(step);
    const double epochs = settings_.number("epochs").value_or(kDefaultEpochs);
    if (!cut_.gradient_obstacle().empty()) {
      notes.push_back("plain principal components, without training, because there is no gradient: " + cut_.gradient_obstacle());
      return closed;
    }
    if (epochs == 0) return closed;
    TIDELINE_TRY(const RatePoint before, cut_.measure(closed));
    TIDELINE_TRY(const RatePoint coarser, cut_.measure(design_.transform.coder(1.4 * step)));
    const double price =
        std::max(coarser.error * coarser.error - before.error * before.error, 0.1 * before.error * before.error) /
        std::max(before.bytes - coarser.bytes, 1.0);
    TIDELINE_TRY(Coder trained,
                 cut_.train(closed, {.epochs = epochs,
                                     .learning_rate = settings_.number("learning-rate").value_or(kDefaultLearningRate),
                                     .error_per_byte = price}));
    TIDELINE_TRY(const double factor,
                 step_within(before.bytes, 0.6, 1.7, [&](double tried) { return with_scaled_step(trained, tried); }));
    trained = with_scaled_step(std::move(trained), factor);
    TIDELINE_TRY(const RatePoint after, cut_.measure(trained));
    const bool is_better = after.error < before.error && after.bytes <= before.bytes;
    notes.push_back(fmt::format("training went from {:.0f} bytes at an output error of {:.3f} to {:.0f} at {:.3f}{}",
                                before.bytes, before.error, after.bytes, after.error,
                                is_better ? "" : ", so the closed form is kept"));
    return is_better ? std::move(trained) : std::move(closed);
  }

  const Settings& settings_;
  const onnx::ModelProto model_;
  FittedCut cut_;
  const Design design_;
  const std::vector<std::string> notes_;
};

Result<std::unique_ptr<Compressor>> prepare_bottleneck(const Task& task) {
  const Settings& settings = task.settings;
  if (settings.number("epochs") == 0.0 && settings.number("learning-rate"))
    return Error{ErrorCode::kInvalidArgument, "learning-rate has no effect with epochs=0"};
  const bool must_train = settings.number("epochs").value_or(0) > 0 || settings.number("learning-rate");
  onnx::ModelProto model = task.model;
  if (opset_of(model) < kQuantizeOpset) TIDELINE_CHECK_OK(raise_opset(model, task.loaded.model.graph()));
  TIDELINE_TRY(std::vector<std::string> notes, fix_input_sizes(*model.mutable_graph(), task.loaded));
  TIDELINE_TRY(const std::vector<CutSite> sites, find_sites(model.graph(), task.loaded, settings.text("cut")));

  std::optional<std::pair<FittedCut, Design>> best;
  std::optional<Error> refusal;
  for (const CutSite& site : sites) {
    const Status tried = [&]() -> Status {
      TIDELINE_TRY(FittedCut cut, FittedCut::load(task, model, site));
      if (must_train && !cut.gradient_obstacle().empty()) return Error{ErrorCode::kUnsupported, cut.gradient_obstacle()};
      TIDELINE_TRY(Design design, best_design(cut, settings));
      if (!best || design.beats(best->second)) best.emplace(std::move(cut), std::move(design));
      return {};
    }();
    if (tried) continue;
    if (tried.error().code != ErrorCode::kUnsupported) return tried.error();
    if (!refusal) refusal = tried.error();
  }
  if (!best) return *refusal;
  return std::unique_ptr<Compressor>(
      std::make_unique<Bottleneck>(task, std::move(model), std::move(best->first), std::move(best->second), std::move(notes)));
}

}  // namespace

Method bottleneck_method() {
  return {.name = "bottleneck",
          .summary = "a small entropy-coded tensor at one cut, so that a split sends few bytes",
          .prefers_training = true,
          .options = kBottleneckOptions,
          .prepare = prepare_bottleneck};
}

}  // namespace tideline::compression
