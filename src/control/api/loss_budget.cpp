#include "control/api/loss_budget.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/api/lossy_trials.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/environment.h"
#include "core/platform/files.h"
#include "core/platform/source.h"
#include "models/hub/client.h"
#include "planning/plan/image_cuts.h"

namespace tideline {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(LossyOption, variant, codec, cut, bytes, encode_ms, decode_ms, agreement, is_within_budget)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(LossyOptions, options, host, whole_ms, notes)

namespace {

// Part of the key, so that another version's entries are never read.
constexpr int kLossCacheVersion = 1;
// Scenes change, and a bottleneck holds the mean of its frames.
constexpr std::chrono::hours kLossCacheLife{24};
// Frames that are closer together add little evidence.
constexpr double kSampledRateMax = 5;

Status check_budget_applies(const ModelArguments& arguments, const LoadedModel& loaded) {
  const auto unsupported = [](std::string why) { return Error{ErrorCode::kUnsupported, std::move(why)}; };
  if (!picture_tensor(loaded.chain) || !is_image_cut(loaded.chain, kResizedCut))
    return unsupported("the model must take images; for others, see `tideline compress`");
  if (!loaded.exits.empty() || !loaded.gates.empty() || !loaded.chain.state.empty() || loaded.chain.noise)
    return unsupported("it cannot judge a model with exits, gates, state or noise");
  if (arguments.model == kStandardInput || arguments.config == kStandardInput)
    return unsupported("the model and its config must be files");
  return {};
}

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

// Also removes the entries that have expired.
Result<std::string> loss_cache_folder(const std::string& key) {
  if (hub::user_cache_folder().empty())
    return Error{ErrorCode::kInvalidArgument, "there is no folder for the cache: set XDG_CACHE_HOME or HOME to an absolute path"};
  const std::string root = hub::user_cache_folder() + "/tideline/max-loss";
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(root, ignored))
    if (entry.last_write_time(ignored) < std::filesystem::file_time_type::clock::now() - kLossCacheLife)
      std::filesystem::remove_all(entry.path(), ignored);
  std::string folder = root + "/" + sha256(key).hex();
  TIDELINE_CHECK_OK(make_folders(folder));
  std::filesystem::permissions(root, std::filesystem::perms::owner_all, ignored);
  return folder;
}

std::optional<LossyOptions> cached_options(const std::string& file) {
  const auto text = read_file(file, limits::kConfigFileBytesMax);
  if (!text) return std::nullopt;
  try {
    return nlohmann::json::parse(*text).get<LossyOptions>();
  } catch (const nlohmann::json::exception&) {
    return std::nullopt;
  }
}

Status prepare_budget(const std::string& source, const ModelArguments& arguments, LoadedModel& loaded, PlanChoice& choice,
                      const TaskCaller& caller) {
  TIDELINE_CHECK_OK(check_budget_applies(arguments, loaded));
  const double max_loss = choice.max_loss.value_or(0);
  const double rate_hz = choice.rate_per_s > 0 ? std::min(choice.rate_per_s, kSampledRateMax) : kSampledRateMax;
  TIDELINE_TRY(const std::string folder,
               loss_cache_folder(fmt::format("{} {} {} {} {} {}", kLossCacheVersion, loaded.chain.model_sha256.hex(),
                                             loaded.chain.sha256.hex(), max_loss, rate_hz, source_identity(source))));
  const std::string file = folder + "/options.json";
  std::optional<LossyOptions> lossy = cached_options(file);
  if (!lossy) {
    TIDELINE_TRY(const SceneSample scene, sample_scene(source, rate_hz, loaded, caller.control));
    TIDELINE_TRY(lossy, try_lossy_options(arguments, loaded, scene, max_loss, folder, caller.control));
    TIDELINE_CHECK_OK(
        write_file_atomic(file, nlohmann::json(*lossy).dump(1, ' ', false, nlohmann::json::error_handler_t::replace)));
    caller.note(fmt::format("measured {} lossy options; kept for a day in {}", lossy->options.size(), printable(folder, 400)));
  }
  for (const std::string& note : lossy->notes) caller.note(printable(note, 400));
  if (!loaded.variants.empty()) caller.note("--max-loss builds its own variants, and does not use those of model.yaml");
  loaded.variants.clear();
  // A result that disagrees is taken to be wrong, so an explicit limit on accuracy holds too.
  loaded.accuracy = loaded.accuracy.value_or(1);
  for (const LossyOption& option : lossy->options) {
    if (!option.is_within_budget || is_image_codec(option.codec)) continue;
    TIDELINE_TRY(LoadedVariant variant, load_built_variant(arguments, folder, option.variant, caller.control));
    variant.accuracy = *loaded.accuracy - (1 - option.agreement);
    loaded.variants.push_back(std::move(variant));
  }
  std::ranges::stable_sort(loaded.variants, std::greater<>(), &LoadedVariant::accuracy);
  std::optional<double>& limit = choice.question.limits.by[static_cast<std::size_t>(Objective::kAccuracy)];
  limit = std::max(limit.value_or(0), *loaded.accuracy - max_loss);
  choice.lossy = std::make_shared<const LossyOptions>(std::move(*lossy));
  return {};
}

}  // namespace

Status apply_loss_budget(const std::string& source, ModelArguments arguments, LoadedModel& loaded, PlanChoice& choice,
                         const TaskCaller& caller) {
  // Variants are cut like the model.
  arguments.cut_width = loaded.cut_width;
  const Status prepared = prepare_budget(source, arguments, loaded, choice, caller);
  return prepared ? prepared : with_context(prepared.error(), "--max-loss");
}

}  // namespace tideline
