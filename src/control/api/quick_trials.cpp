#include "control/api/quick_trials.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "core/base/frozen_costs.h"
#include "core/platform/files.h"
#include "core/platform/heap.h"
#include "core/platform/host.h"
#include "core/tensor/lists.h"
#include "models/compress/run/int8_levels.h"
#include "models/compress/run/sample_set.h"
#include "models/load/class_scores.h"
#include "runtime/budget/doubt_threshold.h"
#include "runtime/executors/local_executor.h"

namespace tideline {
namespace {

// An option must leave at most this part of the original's time. Its checks and the error of the timing take the rest.
constexpr double kQuickTimeMax = 0.85;
// More layers stay in float only while that could save this part of the original's time.
constexpr double kCascadeGainMin = 0.03;
constexpr std::size_t kTimedInputs = 7;
constexpr std::chrono::minutes kTrialTimeout{10};

struct TrialRun {
  FrameResults results;
  std::vector<ClassLogits> logits;  // of a classifier
};

struct QuickForm {
  FirstStageOption option;
  std::string onnx = {};
  double cost = 1;  // its time with what it is expected to pass on
};

class QuickTrials {
 public:
  QuickTrials(const LossBudget& budget, ModelArguments arguments, const RequestSample& sample, LossyOptions& found,
              const Control& control)
      : budget_(budget), arguments_(std::move(arguments)), sample_(sample), found_(found), control_(control) {
    arguments_.needs_sample = !arguments_.input.empty() || !picture_tensor(loaded_.chain);
    arguments_.cut_width = 1;
    arguments_.threads = 1;
  }

  Result<std::optional<Int8Variant>> run() && {
    TIDELINE_TRY(const budget::Settings settings, budget::settings_of_environment());
    frozen_time_ = settings.frozen_quick_time;
    TIDELINE_TRY(original_, open_local_for_budget(loaded_, engine_, control_.cancel));
    if (wants_first_stage_ && engine_.has_bfloat16()) TIDELINE_CHECK_OK(try_bfloat16());
    if (const Status tried = try_int8(); !tried) {
      if (tried.error().code != ErrorCode::kUnsupported) return tried.error();
      found_.notes.push_back("no int8: " + cause_of(tried.error()));
    }
    if (best_) {
      if (!best_->onnx.empty()) TIDELINE_CHECK_OK(write_file_atomic(variant_file(budget_.folder, best_->option), best_->onnx));
      found_.first_stage = best_->option;
    } else if (budget_.tries_first_stage && !wants_cascade_ && picks_best_class(loaded_)) {
      found_.notes.emplace_back("no cascade: on a cluster the results must have two scores, as `topk` with `k: 2` gives them");
    } else if (least_cascade_time_) {
      found_.notes.push_back(
          fmt::format("no cascade: on these inputs it takes {:.0f} % of the time", 100 * *least_cascade_time_));
    }
    if (variant_) TIDELINE_CHECK_OK(write_file_atomic(variant_file(budget_.folder, variant_->option), variant_->onnx));
    return std::move(variant_);
  }

 private:
  SceneAgreement no_evidence() const { return {loaded_.result_parts, budget_.threshold(), sample_.held_out.size()}; }

  Result<InferResponse> infer(Executor& model, std::size_t input) const {
    TIDELINE_CHECK_OK(control_.check());
    return model.run({.inputs = sample_.held_out[input], .timeout = kTrialTimeout, .cancel = control_.cancel});
  }

  // Over the original's. They take turns, because a machine's speed drifts.
  Result<double> relative_time(Executor& model) const {
    const auto time_of = [&](Executor& one, std::size_t input) -> Result<Millis> {
      const auto now = [&] { return engine_.is_cpu() ? thread_cpu_time() : std::chrono::steady_clock::now().time_since_epoch(); };
      // An engine may compile for each new shape.
      if (!engine_.is_cpu()) TIDELINE_CHECK_OK(infer(one, input));
      const Nanos before = now();
      TIDELINE_CHECK_OK(infer(one, input));
      return Millis(std::max(now() - before, Nanos(1)));
    };
    std::vector<double> ratios;
    for (std::size_t i = 0; i < kTimedInputs; ++i) {
      const std::size_t input = i * sample_.held_out.size() / kTimedInputs;
      TIDELINE_TRY(const Millis own, time_of(model, input));
      TIDELINE_TRY(const Millis whole, time_of(*original_, input));
      ratios.push_back(own / whole);
    }
    std::ranges::sort(ratios);
    return measured_or_frozen(ratios[ratios.size() / 2], frozen_time_);
  }

  // Adds the next held-out input's result.
  Status extend(TrialRun& run, Executor& model, std::string_view title) const {
    control_.report({"Measuring agreement", run.results.size(), sample_.held_out.size(), title});
    TIDELINE_TRY(InferResponse response, infer(model, run.results.size()));
    run.results.push_back(std::move(response.outputs));
    if (auto* const logits = std::any_cast<ClassLogits>(&response.details)) run.logits.push_back(std::move(*logits));
    return {};
  }

  Status run_original() {
    if (!reference_.results.empty()) return {};
    SceneAgreement own = no_evidence();
    const Nanos before = thread_cpu_time();
    while (reference_.results.size() < sample_.held_out.size()) {
      TIDELINE_CHECK_OK(extend(reference_, *original_, ""));
      own.add(reference_.results.back(), reference_.results.back());
    }
    if (found_.host.empty()) note_whole_time(loaded_, (thread_cpu_time() - before) / sample_.held_out.size(), found_);
    return check_evidence(own, sample_.held_out.size());
  }

  // Unless a cascade can use it, the run ends early once it is clearly outside the budget.
  Result<SceneAgreement> measure(Executor& model, std::string_view title, TrialRun& run) {
    TIDELINE_CHECK_OK(run_original());
    SceneAgreement agreement = no_evidence();
    while (run.results.size() < sample_.held_out.size()) {
      TIDELINE_CHECK_OK(extend(run, model, title));
      agreement.add(reference_.results[run.results.size() - 1], run.results.back());
      if (!wants_cascade_ && run.results.size() >= kTrialFramesMin && agreement.is_outside(budget_.max_loss)) break;
    }
    return agreement;
  }

  // Starts where the steering would rest, and passes on more until the evidence confirms the budget. False if it never does.
  bool fit_threshold(const TrialRun& run, QuickForm& form) const {
    std::vector<budget::MarginPair> pairs;
    for (std::size_t i = 0; i < run.logits.size(); ++i)
      pairs.push_back(budget::margin_pair(run.logits[i].values, reference_.logits[i].values, run.logits[i].classes));
    const budget::Doubt resting = budget::resting_doubt(pairs, budget_.max_loss);
    FirstStageOption& option = form.option;
    option.noise = resting.noise;
    form.cost = option.time + resting.passed;
    std::vector<double> thresholds{resting.threshold};
    for (const budget::MarginPair& pair : pairs)
      if (pair.quick >= resting.threshold && std::isfinite(pair.quick))
        thresholds.push_back(std::nextafter(pair.quick, HUGE_VAL));
    std::ranges::sort(thresholds);
    for (const double threshold : thresholds) {
      SceneAgreement agreement = no_evidence();
      double passed = 0;
      for (std::size_t i = 0; i < pairs.size(); ++i) {
        const bool is_confident = pairs[i].quick >= threshold;
        agreement.add(reference_.results[i], (is_confident ? run : reference_).results[i]);
        passed += is_confident ? 0 : 1;
      }
      option.threshold = threshold;
      option.passed = passed / static_cast<double>(pairs.size());
      option.agreement = agreement.overall();
      if (agreement.is_within(budget_.max_loss)) return true;
    }
    return false;
  }

  // Takes it as the first stage if it is the best so far. Returns its cost.
  double consider(QuickForm form, const TrialRun& run, const SceneAgreement& alone) {
    form.option.agreement = alone.overall();
    form.cost = form.option.time;
    const bool holds = wants_cascade_ ? fit_threshold(run, form) : alone.is_within(budget_.max_loss);
    const double cost = form.cost, at_first = form.option.time + form.option.passed;
    if (wants_cascade_) least_cascade_time_ = std::min(least_cascade_time_.value_or(at_first), at_first);
    if (holds && at_first <= kQuickTimeMax && (!best_ || cost < best_->cost)) best_ = std::move(form);
    return cost;
  }

  Status try_bfloat16() {
    EngineChoice engine = engine_;
    engine.uses_bfloat16 = true;
    TIDELINE_TRY(const std::shared_ptr<Executor> model, open_local_for_budget(loaded_, engine, control_.cancel));
    TIDELINE_TRY(const double time, relative_time(*model));
    if (time > kQuickTimeMax) {
      found_.notes.push_back(fmt::format("no bfloat16: it takes {:.0f} % of the time", 100 * time));
      return {};
    }
    TrialRun run;
    TIDELINE_TRY(const SceneAgreement agreement, measure(*model, kBfloat16Option, run));
    consider({.option = {.variant = kBfloat16Option, .time = time}}, run, agreement);
    return {};
  }

  Result<std::unique_ptr<compression::Int8Levels>> calibrate() const {
    std::vector<compression::Sample> samples;
    for (const SharedInputs& inputs : sample_.fitted)
      if (auto sample = compression::sample_of(loaded_, copies_of(*inputs))) samples.push_back(std::move(*sample));
    return compression::Int8Levels::open(loaded_, arguments_, std::move(samples), control_);
  }

  // Each step is slower and more exact than the last, so the search ends once a step is too slow to be of use.
  Status try_int8() {
    TIDELINE_TRY(const auto levels, calibrate());
    bool seeks_variant = budget_.has_nodes, seeks_stage = wants_first_stage_;
    std::optional<LossyOption> rejected;
    double least_cost = HUGE_VAL;
    // The layers in float are 0, 1, 2, 4, 9, 19 and so on.
    for (std::size_t step = 0; step < levels->steps() && (seeks_variant || seeks_stage); step += step < 2 ? 1 : 2) {
      TIDELINE_TRY(compression::Candidate level, levels->make(step));
      TIDELINE_TRY(const LoadedModel loaded, load_model_bytes(level.onnx, "int8.onnx", arguments_, control_));
      TIDELINE_TRY(const std::shared_ptr<Executor> model, open_local_for_budget(loaded, engine_, control_.cancel));
      TIDELINE_TRY(const double time, relative_time(*model));
      const bool is_quicker = time <= kQuickTimeMax;
      // On a node, a slow int8 still has smaller weights and cuts.
      if (!is_quicker && (step > 0 || !seeks_variant)) {
        if (step == 0) return Error{ErrorCode::kUnsupported, fmt::format("it takes {:.0f} % of the time", 100 * time)};
        break;
      }
      TrialRun run;
      TIDELINE_TRY(const SceneAgreement agreement, measure(*model, kInt8Option, run));
      const LossyOption option = judged({.variant = kInt8Option, .sha256 = sha256(level.onnx).hex()}, agreement, budget_);
      if (!is_quicker && !option.is_within_budget)
        return Error{ErrorCode::kUnsupported,
                     fmt::format("on all layers it is outside the budget, and still takes {:.0f} % of the time", 100 * time)};
      if (seeks_stage && is_quicker)
        least_cost = std::min(least_cost, consider({{kInt8Option, option.sha256, time}, level.onnx}, run, agreement));
      seeks_stage =
          seeks_stage && is_quicker && (wants_cascade_ ? time + kCascadeGainMin < least_cost : !option.is_within_budget);
      if (!option.is_within_budget) rejected = option;
      if (!option.is_within_budget || !std::exchange(seeks_variant, false)) continue;
      variant_ = {option, std::move(level.onnx), std::move(run.results), is_quicker};
    }
    if (budget_.has_nodes && (variant_ || rejected)) found_.options.push_back(variant_ ? variant_->option : *rejected);
    if (!budget_.has_nodes && !wants_cascade_ && !best_ && rejected)
      found_.notes.push_back(fmt::format("no int8: its agreement of {:.1f} %{} does not confirm the budget",
                                         100 * rejected->agreement,
                                         rejected->failed_class.empty() ? "" : " (" + rejected->failed_class + ")"));
    return {};
  }

  const LossBudget& budget_;
  ModelArguments arguments_;
  const RequestSample& sample_;
  LossyOptions& found_;
  const Control& control_;
  const LoadedModel& loaded_ = *budget_.loaded;
  // On the CPU, times are the calling thread's.
  const EngineChoice engine_{.options = {.threads = usual_threads(budget_.device)}, .device = budget_.device};
  // A cascade learns from the original's margins, and nodes return only results.
  const bool wants_cascade_ =
      budget_.tries_first_stage && (budget_.has_nodes ? LogitReader::of_results : LogitReader::of_scores)(loaded_).has_value();
  // Nodes run a form that passes nothing on as a variant.
  const bool wants_first_stage_ = wants_cascade_ || (budget_.tries_first_stage && !budget_.has_nodes);
  double frozen_time_ = 1;
  std::shared_ptr<Executor> original_;
  TrialRun reference_;
  std::optional<QuickForm> best_;
  std::optional<double> least_cascade_time_;
  std::optional<Int8Variant> variant_;
};

}  // namespace

Result<std::optional<Int8Variant>> try_quick_models(const LossBudget& budget, const ModelArguments& arguments,
                                                    const RequestSample& sample, LossyOptions& found, const Control& control) {
  auto variant = QuickTrials(budget, arguments, sample, found, control).run();
  trim_heap();
  return variant;
}

}  // namespace tideline
