#include "models/compress/run/compress.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <iterator>
#include <numeric>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/compress/constants.h"
#include "models/compress/layers.h"
#include "models/compress/run/level_search.h"
#include "models/compress/run/source_model.h"
#include "models/load/configured.h"
#include "models/model/onnx_file.h"
#include "models/model/own_label.h"

namespace tideline::compression {
namespace {

// Differences of counted shares are rounded: 3 of 300 must be within 1 %.
constexpr double kLossRounding = 1e-9;
// Without a limit from the user, a result that loses more is not offered as a variant.
constexpr double kUnusableLoss = 0.1;
// A cosine falls slowly: 0.98 is already an error of a fifth of the vector's length.
constexpr double kCosineWeight = 2.5;
// An offset, as of an air pressure, makes every error look small. A tenth of the deviation leaves 99 % of the variance explained.
constexpr double kDeviationWeight = 0.5;

// The loss that the default limits apply to.
double weighted_loss(const std::vector<PartVerdict>& parts, double original_accuracy) {
  double worst = -1;
  for (const PartVerdict& part : parts) {
    worst = std::max(worst, (original_accuracy - part.accuracy) * (part.measure == Measure::kCosine ? kCosineWeight : 1));
    if (part.measure == Measure::kOutputs) worst = std::max(worst, part.deviation_loss * kDeviationWeight);
  }
  return worst;
}

Status check_has_layers(const onnx::ModelProto& model, const Method& first) {
  const Layers layers = find_layers(model.graph());
  if (!layers.found.empty() || (!layers.lookups.empty() && first.name == "int8")) return {};
  const std::string example = layers.unsupported.empty() ? ""
                                                         : fmt::format(" ('{}': {})", printable(layers.unsupported[0].name),
                                                                       layers.unsupported[0].reason);
  return Error{ErrorCode::kUnsupported, "the model has no convolution or matrix product with plain float32 weights" + example};
}

std::uint64_t flops_of(const LoadedModel& loaded) {
  return std::transform_reduce(loaded.chain.blocks.begin(), loaded.chain.blocks.end(), std::uint64_t{0}, std::plus<>(),
                               [](const Block& block) { return block.flops; });
}

// The best candidate of one method so far.
struct Choice {
  Candidate candidate;
  std::string file;  // its ONNX with equal weights stored once
  std::size_t level = 0;
  std::size_t trial = 0;  // in Outcome::trials
  double loss = 0;
  bool is_within_limit = false;

  bool is_better_than(const Choice& other) const {
    if (is_within_limit != other.is_within_limit) return is_within_limit;
    return is_within_limit || loss == other.loss ? level > other.level : loss < other.loss;
  }
};

class Compression {
 public:
  Compression(const Request& request, Trainer* trainer, const Control& control, const std::function<void(const Trial&)>& on_trial)
      : request_(request), arguments_(request.model), trainer_(trainer), control_(control), on_trial_(on_trial) {
    arguments_.input = request.sources.input.empty() ? request.sources.test_input : request.sources.input;
    arguments_.needs_sample = !arguments_.input.empty();
    arguments_.cut_width = 1;
    // Times are the calling thread's.
    arguments_.threads = 1;
  }

  Result<Outcome> run() && {
    TIDELINE_TRY(configured_, configure(arguments_));
    TIDELINE_TRY(const LoadedModel loaded, load_configured(configured_, arguments_, control_));
    has_own_label_ = own_label(loaded.model).has_value();
    if (loaded.chain.signal || !loaded.chain.state.empty())
      return Error{ErrorCode::kUnsupported,
                   "compress takes a series or sound as a CSV file or a recording in --input. For .npy files, and with `state`: "
                   "leave out --config, "
                   "and give the model's own inputs"};
    if (loaded.chain.noise)
      return Error{ErrorCode::kUnsupported,
                   "compress judges a model by its results, which `noise` makes random: compress it without that section of "
                   "model.yaml, and add the section afterwards"};
    TIDELINE_TRY(onnx::ModelProto original, read_whole(arguments_.model, outcome_.before.file_bytes));
    TIDELINE_TRY(onnx::ModelProto model, prepared_for_methods(original, loaded, arguments_.model));
    TIDELINE_TRY(teacher_, finish(model));
    TIDELINE_CHECK_OK(check_has_layers(model, *request_.recipe.front().method));
    TIDELINE_TRY(samples_, read_samples(loaded, request_.sources, control_));
    TIDELINE_CHECK_OK(match_loaded_outputs(original));
    TIDELINE_TRY(judge_, Judge::make(loaded, original, samples_.held_out, control_));
    describe_samples(loaded);

    for (std::size_t i = 0; i < request_.recipe.size(); ++i) {
      std::optional<double> limit = request_.max_loss;
      if (limit) *limit *= static_cast<double>(i + 1) / static_cast<double>(request_.recipe.size());
      const Stage& stage = request_.recipe[i];
      if (Status applied = apply(stage, model, limit); !applied) {
        Error error = std::move(applied).error();
        if (!outcome_.applied.empty() && error.code == ErrorCode::kUnsupported)
          error.message += fmt::format(". It may apply if --method lists it before {}", outcome_.applied.back().method);
        return with_context(std::move(error), std::string(stage.method->name));
      }
      if (compressed_.empty()) continue;
      TIDELINE_TRY(model, parse_onnx(compressed_));
    }

    TIDELINE_TRY(const LoadedModel result, load(outcome_.onnx));
    TIDELINE_CHECK_OK(match_loaded_outputs(model));
    TIDELINE_TRY(const std::vector<Millis> times,
                 judge_->times(std::array{&std::as_const(original), &std::as_const(model)}, control_));
    outcome_.before = {outcome_.before.file_bytes, flops_of(loaded), times[0], judge_->original_accuracy()};
    outcome_.after = {outcome_.onnx.size(), flops_of(result), times[1], outcome_.after.accuracy};
    const double kept = std::clamp(1 - outcome_.confirmed_loss / std::max(outcome_.before.accuracy, kLossRounding), 0.0, 1.0);
    outcome_.variant_accuracy = loaded.accuracy.value_or(1) * kept;
    outcome_.is_usable = request_.max_loss ? outcome_.is_within_limit : may_be_usable(loaded);
    note_uncertainty();
    note_offsets();
    return std::move(outcome_);
  }

 private:
  Result<LoadedModel> load(std::string_view onnx) const {
    return load_model_bytes(onnx, std::filesystem::path(arguments_.model).filename().string(), arguments_, control_);
  }

  // For the judge: loading replaces a classifier's ZipMap by a tensor, and ranks its scores by its label.
  Status match_loaded_outputs(onnx::ModelProto& proto) const {
    const auto is_zip_map = [](const onnx::NodeProto& node) { return node.op_type() == "ZipMap"; };
    if (!has_own_label_ && std::ranges::none_of(proto.graph().node(), is_zip_map)) return {};
    ModelOptions options = configured_.model_options();
    options.shapes.clear();
    options.input.reset();
    TIDELINE_TRY(const std::string file, finish(proto));
    TIDELINE_TRY(Model model, Model::parse(file, arguments_.model, "", options));
    if (configured_.output) TIDELINE_CHECK_OK(rank_by_own_label(model, configured_.output->steps));
    TIDELINE_TRY(const std::string changed, model.onnx_bytes());
    TIDELINE_TRY(proto, parse_onnx(changed));
    return {};
  }

  void describe_samples(const LoadedModel& loaded) {
    outcome_.training_samples = samples_.training.size();
    outcome_.held_out_samples = samples_.held_out.size();
    outcome_.input_bytes = samples_.file_bytes;
    outcome_.notes = samples_.notes;
    std::ranges::copy(judge_->warnings(), std::back_inserter(outcome_.notes));
    if (!loaded.exits.empty() || !loaded.exit_gates.empty())
      outcome_.notes.emplace_back(
          "accuracy is that of the final output; measure the exits again with `tideline evaluate --exits`");
  }

  double loss_so_far() const { return outcome_.parts.empty() ? 0 : weighted_loss(outcome_.parts, judge_->original_accuracy()); }

  // The error of an image model's raw maps, such as a detector's, says little about the results that are decoded from them.
  bool may_be_usable(const LoadedModel& loaded) {
    if (loss_so_far() <= kUnusableLoss + kLossRounding) return true;
    std::vector<PartVerdict> known = outcome_.parts;
    for (const ResultPart& part : loaded.result_parts)
      if (part.is_assumed && loaded.chain.input)
        std::erase_if(known, [&](const PartVerdict& each) { return each.name == part.name; });
    if (weighted_loss(known, judge_->original_accuracy()) > kUnusableLoss + kLossRounding) return false;
    outcome_.notes.emplace_back(
        "outputs of unknown type have changed, which may or may not change the results: describe them under `output` in "
        "model.yaml to measure that");
    return true;
  }

  void note_uncertainty() {
    const PartVerdict& part = *std::ranges::max_element(outcome_.parts, {}, &PartVerdict::most_loss);
    if (!request_.max_loss && loss_so_far() > kUnusableLoss + kLossRounding) return;
    if (!outcome_.is_usable || part.most_loss <= request_.max_loss.value_or(kUnusableLoss) + kLossRounding) return;
    outcome_.notes.push_back(
        fmt::format("{} held-out samples are too few to be sure: on other inputs '{}' may lose up to {:.2f} points{}",
                    outcome_.held_out_samples, printable(part.name), 100 * part.most_loss,
                    request_.max_loss ? ", more than --max-loss" : ""));
  }

  void note_offsets() {
    for (const PartVerdict& part : outcome_.parts) {
      const double weighted = part.deviation_loss * kDeviationWeight;
      if (weighted <= std::max(1 - part.accuracy, request_.max_loss.value_or(kUnusableLoss))) continue;
      outcome_.notes.push_back(fmt::format(
          "'{}' varies little around its mean, so its loss of {:.2f} points is an error of {:.1f} % of its standard deviation",
          printable(part.name), 100 * (1 - part.accuracy), 100 * part.deviation_loss));
    }
  }

  Result<Choice> try_level(const Method& method, Compressor& compressor, std::size_t level, std::optional<double> limit) {
    TIDELINE_TRY(Candidate candidate, compressor.make(level));
    TIDELINE_TRY(onnx::ModelProto model, parse_onnx(candidate.onnx));
    TIDELINE_TRY(std::string file,
                 merge_equal_constants(*model.mutable_graph()) ? finish(model) : Result<std::string>(candidate.onnx));
    if (!candidate.cut && outcome_.cut && count_uses(model.graph()).contains(outcome_.cut->tensor)) candidate.cut = outcome_.cut;
    TIDELINE_CHECK_OK(match_loaded_outputs(model));
    TIDELINE_TRY(const Verdict verdict, judge_->judge(model, candidate.cut, control_));
    outcome_.trials.push_back({std::string(method.name), candidate.setting, file.size(), verdict});
    if (on_trial_) on_trial_(outcome_.trials.back());
    const double original = judge_->original_accuracy();
    const double loss = request_.max_loss ? original - verdict.accuracy : weighted_loss(verdict.parts, original);
    bool is_within = !limit || (request_.max_loss ? verdict.confirmed_loss : loss) <= *limit + kLossRounding;
    if (limit && request_.accepts) {
      TIDELINE_TRY(is_within, request_.accepts(file, *limit));
    }
    return Choice{std::move(candidate), std::move(file), level, outcome_.trials.size() - 1, loss, is_within};
  }

  Result<Choice> choose(const Method& method, Compressor& compressor, std::optional<double> limit) {
    if (!limit) return try_level(method, compressor, compressor.default_level(), limit);
    std::optional<Choice> best;
    std::optional<Error> unsupported;
    TIDELINE_CHECK_OK(search_levels(compressor.levels(), compressor.default_level(), [&](std::size_t level) -> Result<bool> {
      auto choice = try_level(method, compressor, level, limit);
      if (!choice && choice.error().code != ErrorCode::kUnsupported) return std::move(choice).error();
      if (!choice) {
        unsupported = std::move(choice).error();
        return false;
      }
      const bool is_too_strong = !choice->is_within_limit;
      if (!best || choice->is_better_than(*best)) best = std::move(*choice);
      return is_too_strong;
    }));
    if (!best) return std::move(*unsupported);
    return std::move(*best);
  }

  // `model`: the result so far.
  Status apply(const Stage& stage, const onnx::ModelProto& model, std::optional<double> limit) {
    if (stage.needs_training() && trainer_ == nullptr) return Error{ErrorCode::kUnsupported, "it needs tideline-train"};
    TIDELINE_TRY(const LoadedModel loaded, load(compressed_.empty() ? teacher_ : compressed_));
    const Task task{model,          loaded,
                    teacher_,       samples_.training,
                    stage.settings, stage.needs_training() || stage.method->prefers_training ? trainer_ : nullptr,
                    request_.seed,  control_};
    TIDELINE_TRY(const std::unique_ptr<Compressor> compressor, stage.method->prepare(task));
    if (!limit && stage.method->usual_loss) limit = std::max(loss_so_far(), 0.0) + *stage.method->usual_loss;
    TIDELINE_TRY(Choice choice, choose(*stage.method, *compressor, limit));
    const bool is_last_chance = outcome_.applied.empty() && &stage == &request_.recipe.back();
    if (request_.max_loss && !choice.is_within_limit && !is_last_chance) {
      outcome_.notes.push_back(
          fmt::format("{} is left out: its best setting may lose {:.2f} points, and its share of --max-loss is {:.2f}",
                      stage.method->name, 100 * outcome_.trials[choice.trial].verdict.confirmed_loss, 100 * *limit));
      return {};
    }
    Trial& trial = outcome_.trials[choice.trial];
    trial.is_chosen = true;
    Candidate& chosen = choice.candidate;
    outcome_.applied.push_back({trial.method, trial.setting, chosen.changed_layers, std::move(chosen.kept)});
    for (const std::string& note : chosen.notes) outcome_.notes.push_back(fmt::format("{}: {}", trial.method, note));
    if (!request_.max_loss && choice.level != compressor->default_level())
      outcome_.notes.push_back(
          fmt::format("{}: its strongest setting loses too much; --max-loss sets how much may be lost", trial.method));
    compressed_ = std::move(chosen.onnx);
    outcome_.onnx = std::move(choice.file);
    outcome_.parts = trial.verdict.parts;
    outcome_.after.accuracy = trial.verdict.accuracy;
    outcome_.confirmed_loss = trial.verdict.confirmed_loss;
    outcome_.is_within_limit = choice.is_within_limit || !request_.max_loss;
    outcome_.cut = std::move(chosen.cut);
    outcome_.cut_bytes = trial.verdict.cut_bytes.value_or(0);
    return {};
  }

  const Request& request_;
  ModelArguments arguments_;
  Trainer* trainer_;
  const Control& control_;
  const std::function<void(const Trial&)>& on_trial_;
  Configured configured_;
  bool has_own_label_ = false;
  std::string teacher_;
  std::string compressed_;  // the result so far, in which each layer has its own weights
  SampleSet samples_;
  std::optional<Judge> judge_;
  Outcome outcome_;
};

}  // namespace

Result<Outcome> compress(const Request& request, Trainer* trainer, const Control& control,
                         const std::function<void(const Trial&)>& on_trial) {
  TIDELINE_CHECK_OK(check_sources(request.sources));
  return Compression(request, trainer, control, on_trial).run();
}

}  // namespace tideline::compression
