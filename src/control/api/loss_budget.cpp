#include "control/api/loss_budget.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "control/api/lossy_store.h"
#include "control/api/lossy_trials.h"
#include "core/base/text.h"
#include "core/platform/environment.h"
#include "core/platform/source.h"
#include "models/hub/client.h"
#include "planning/plan/image_cuts.h"

namespace tideline {

namespace {

// Changes with the source's files, or with what the environment puts into its address.
std::string source_identity(const std::string& source) {
  std::error_code ignored;
  const auto expanded = with_environment(source);
  std::vector<std::filesystem::path> paths{expanded ? *expanded : source};
  for (const auto& entry : std::filesystem::directory_iterator(source, ignored)) paths.push_back(entry.path());
  std::ranges::sort(paths);
  std::string identity;
  for (const auto& path : paths)
    identity += fmt::format("{} {} {}\n", path.string(), std::filesystem::file_size(path, ignored),
                            std::filesystem::last_write_time(path, ignored).time_since_epoch().count());
  return identity;
}

Result<LossyOptions> prepared_options(const std::string& source, const ModelArguments& arguments, const LoadedModel& loaded,
                                      const PlanChoice& choice, const TaskCaller& caller) {
  TIDELINE_CHECK_OK(check_budget_applies(arguments, loaded));
  if (hub::user_cache_folder().empty())
    return Error{ErrorCode::kInvalidArgument, "there is no folder for the cache: set XDG_CACHE_HOME or HOME to an absolute path"};
  const double max_loss = choice.max_loss.value_or(0);
  const double rate_hz = choice.rate_per_s > 0 ? std::min(choice.rate_per_s, SceneFrames::kRateMax) : SceneFrames::kRateMax;
  const std::string key = fmt::format("{} {} {} {} {}", loaded.chain.model_sha256.hex(), loaded.chain.sha256.hex(), max_loss,
                                      rate_hz, source_identity(source));
  const std::string folder = lossy_folder(hub::user_cache_folder() + "/tideline/max-loss", key, kFitLife);
  LossyOptions lossy = read_lossy_options(folder);
  if (!needs_fit(lossy)) return lossy;
  TIDELINE_TRY(SceneFrames frames, read_scene(source, rate_hz, loaded, caller.control));
  const LossBudget budget{arguments, {std::shared_ptr<void>(), &loaded}, max_loss, folder};
  TIDELINE_TRY(lossy, try_lossy_options(budget, std::move(frames), caller.control));
  TIDELINE_CHECK_OK(write_lossy_options(lossy));
  caller.note(fmt::format("measured {} lossy options; kept for a day in {}", lossy.options.size(), printable(folder, 400)));
  return lossy;
}

}  // namespace

Status check_budget_applies(const ModelArguments& arguments, const LoadedModel& loaded) {
  const auto unsupported = [](std::string why) { return Error{ErrorCode::kUnsupported, std::move(why)}; };
  if (!picture_tensor(loaded.chain) || !is_image_cut(loaded.chain, kResizedCut))
    return unsupported("the model must take images; for others, see `tideline compress`");
  if (!loaded.exits.empty() || !loaded.gates.empty() || !loaded.chain.state.empty() || loaded.chain.noise)
    return unsupported("it cannot judge a model with exits, gates, state or noise");
  if (loaded.chain.input->batch > 1) return unsupported("it judges single frames: set `batch: 1`");
  if (arguments.model == kStandardInput || arguments.config == kStandardInput)
    return unsupported("the model and its config must be files");
  return {};
}

Status use_loss_budget(LossyOptions lossy, ModelArguments arguments, LoadedModel& loaded, PlanChoice& choice,
                       const Control& control) {
  loaded.variants.clear();
  // A result that disagrees is taken to be wrong, so an explicit limit on accuracy holds too.
  loaded.accuracy = loaded.accuracy.value_or(1);
  for (const LossyOption& option : lossy.options) {
    if (!option.is_within_budget || is_image_codec(option.codec)) continue;
    arguments.model = variant_file(lossy.folder, option);
    TIDELINE_TRY(LoadedModel variant, load_model(arguments, control));
    variant.variant = option.variant;
    variant.variants.clear();
    loaded.variants.push_back({option.variant, arguments.model, *loaded.accuracy - (1 - option.agreement),
                               std::make_shared<const LoadedModel>(std::move(variant))});
  }
  std::ranges::stable_sort(loaded.variants, std::greater<>(), &LoadedVariant::accuracy);
  std::optional<double>& limit = choice.question.limits.by[static_cast<std::size_t>(Objective::kAccuracy)];
  limit = std::max(limit.value_or(0), *loaded.accuracy - choice.max_loss.value_or(0));
  choice.lossy = std::make_shared<const LossyOptions>(std::move(lossy));
  return {};
}

Status apply_loss_budget(const std::string& source, ModelArguments arguments, LoadedModel& loaded, PlanChoice& choice,
                         const TaskCaller& caller) {
  // Variants are cut like the model.
  arguments.cut_width = loaded.cut_width;
  auto lossy = prepared_options(source, arguments, loaded, choice, caller);
  if (!lossy) return with_context(lossy.error(), "--max-loss");
  for (const std::string& note : lossy->notes) caller.note(printable(note, 400));
  if (!loaded.variants.empty()) caller.note("--max-loss builds its own variants, and does not use those of model.yaml");
  return use_loss_budget(std::move(*lossy), std::move(arguments), loaded, choice, caller.control);
}

}  // namespace tideline
