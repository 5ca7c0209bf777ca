#include "control/api/loss_budget.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "control/api/lossy_store.h"
#include "control/api/lossy_trials.h"
#include "control/api/unfitted_options.h"
#include "core/base/text.h"
#include "core/platform/environment.h"
#include "core/platform/files.h"
#include "core/platform/memory_ceiling.h"
#include "core/platform/own_address.h"
#include "core/platform/source.h"
#include "models/engine/devices.h"
#include "models/hub/client.h"
#include "models/load/config_lookup.h"
#include "models/load/inputs.h"
#include "models/load/raw_inputs.h"
#include "planning/plan/image_cuts.h"
#include "runtime/gating/following.h"
#include "runtime/pipeline/live_input.h"
#include "runtime/pipeline/scaled_input.h"

namespace tideline {

namespace {

// About what JPEG makes of a detailed frame at the quality of an exact route.
constexpr Bytes kExactFrameRatio = 8;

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

// Without its folder.
Result<LossBudget> make_budget(ModelArguments arguments, const Cluster& cluster, const LoadedModel& loaded,
                               const PlanChoice& choice, const std::string& device) {
  TIDELINE_CHECK_OK(check_budget_applies(arguments, loaded));
  // Variants are cut like the model.
  arguments.cut_width = loaded.cut_width;
  std::vector<std::string> blocks;
  blocks.reserve(loaded.chain.blocks.size());
  for (const auto& block : loaded.chain.blocks) blocks.push_back(block.name);
  Question question = choice.question;
  TIDELINE_CHECK_OK(keep_blocks(choice.keep_on_source, blocks, question));
  std::uint32_t kept = question.keep_on_source.value_or(0);
  if (kept > 0) {
    TIDELINE_TRY(const std::uint32_t least, first_feature_cut(loaded.model, loaded.chain, arguments));
    kept = std::max(kept, least);
  }
  const std::string& destination = choice.result_to.empty() ? cluster.result_to : choice.result_to;
  return LossBudget{.arguments = std::move(arguments),
                    .loaded = {std::shared_ptr<void>(), &loaded},
                    .max_loss = choice.max_loss.value_or(0),
                    .tries_video = picture_tensor(loaded.chain).has_value(),
                    .tries_following = choice.may_follow,
                    .kept_blocks = kept,
                    .returns_results = destination == ResultTo::kSource.place,
                    .link_bytes = link_bytes_for(cluster, choice.rate_per_s),
                    .has_links = !cluster.links.empty(),
                    .is_steerable = can_follow(loaded.chain),
                    .lacks_memory = !cluster.nodes.empty() &&
                                    lacks_memory_here(cluster.nodes[static_cast<std::size_t>(cluster.source)], loaded),
                    .has_nodes = !cluster.nodes.empty(),
                    .tries_first_stage = cluster.nodes.empty() ||
                                         can_run_first_stage(cluster.nodes[static_cast<std::size_t>(cluster.source)], loaded),
                    .device = device};
}

Result<std::string> cache_folder_of(const LossBudget& budget, const std::string& scene) {
  if (hub::user_cache_folder().empty())
    return Error{ErrorCode::kInvalidArgument, "there is no folder for the cache: set XDG_CACHE_HOME or HOME to an absolute path"};
  const Chain& chain = budget.loaded->chain;
  std::string key = fmt::format("{} {} {} {} {} {} {} {} {} {} {}", chain.model_sha256.hex(), chain.sha256.hex(), budget.max_loss,
                                budget.threshold().value_or(BoxThreshold()).margin, budget.kept_blocks, budget.tries_video,
                                budget.builds_variants, budget.has_links, budget.returns_results, budget.tries_following, scene);
  if (!budget.has_nodes) key += " in this process " + budget.device;
  return lossy_folder(hub::user_cache_folder() + "/tideline/max-loss", key, kFitLife);
}

// Whether the plan is asked for something that int8, a bottleneck or measured video might be needed for.
bool limits_need_fit(const LossBudget& budget, Limits limits) {
  if (budget.checks_on_server()) return false;
  const auto take = [&](Objective limit) { return std::exchange(limits.by[static_cast<std::size_t>(limit)], std::nullopt); };
  take(Objective::kAccuracy);
  // The estimate lacks the headers.
  if (const auto upload = take(Objective::kUpload); upload && *upload < 2 * estimated_video_bytes(budget.image_bytes()))
    return true;
  return budget.has_nodes && std::ranges::any_of(limits.by, [](const auto& limit) { return limit.has_value(); });
}

Result<LossyOptions> prepared_options(const std::string& source, LossBudget budget, double rate_per_s, const TaskCaller& caller,
                                      FirstFit first_fit = FirstFit::kBeforeStart) {
  const double rate_hz = rate_per_s > 0 ? std::min(rate_per_s, SceneFrames::kRateMax) : SceneFrames::kRateMax;
  TIDELINE_TRY(budget.folder,
               cache_folder_of(budget, fmt::format("{} {} {}", rate_hz, budget.link_bytes, source_identity(source))));
  LossyOptions lossy = read_lossy_options(budget.folder);
  if (!needs_fit(lossy) || first_fit == FirstFit::kWhileRunning) return lossy;
  TIDELINE_TRY(SceneFrames frames, read_scene(source, rate_hz, *budget.loaded, caller.control));
  // `plan` shares the cache, and shows every option.
  const bool may_start_without = std::exchange(budget.is_steerable, false) || !budget.has_nodes;
  Result<LossyOptions> fitted = try_lossy_options(budget, std::move(frames), caller.control);
  if (!fitted && may_start_without && fitted.error().code == ErrorCode::kInvalidArgument) {
    caller.note("--max-loss starts without a fit: " + fitted.error().message);
    return lossy;
  }
  TIDELINE_TRY(lossy, std::move(fitted));
  TIDELINE_CHECK_OK(write_lossy_options(lossy));
  caller.note(fmt::format("measured {} lossy options; kept for a day in {}",
                          lossy.options.size() + lossy.following.size() + (lossy.first_stage ? 1 : 0),
                          printable(budget.folder, 400)));
  return lossy;
}

Result<LossyOptions> options_for_requests(Task& task, const LossBudget& budget, const TaskCaller& caller) {
  const TaskSpec& spec = task.spec;
  if (const std::string folder = sample_folder(task); !folder.empty())
    return prepared_options(folder, budget, spec.choice.rate_per_s, caller,
                            budget.has_nodes ? FirstFit::kBeforeStart : FirstFit::kWhileRunning);
  // A program may open one model for several cameras, and nothing tells them apart. A classifier's first stage follows its
  // inputs.
  if (spec.entry == kAtLibrary && budget.tries_video && (budget.has_links || budget.threshold())) {
    TIDELINE_TRY(task.lossy_files, TempFolder::make("tideline-lossy"));
    return read_lossy_options(task.lossy_files->path());
  }
  TIDELINE_TRY(const std::string folder, cache_folder_of(budget, source_identity(budget.arguments.model) + spec.cluster));
  return read_lossy_options(folder);
}

Status note_and_use(Result<LossyOptions> fit, const LossBudget& budget, LoadedModel& loaded, PlanChoice& choice,
                    const TaskCaller& caller) {
  if (!fit) return with_context(fit.error(), "--max-loss");
  if (!budget.starts_unfitted() && fit->options.empty() && !fit->first_stage && needs_fit(*fit))
    caller.note(fmt::format("results are exact until --max-loss has been measured on up to {} inputs", SceneFrames::kCountMax));
  BudgetOffer offer{with_unfitted_options(budget, std::move(*fit))};
  for (const std::string& note : offer.lossy.notes) caller.note(printable(note, 400));
  note_unused_margin(budget, caller);
  if (!loaded.variants.empty()) caller.note("--max-loss builds its own variants, and does not use those of model.yaml");
  TIDELINE_TRY(offer.variants, load_fitted_variants(budget, offer.lossy, {}, caller.control));
  use_loss_budget(offer, loaded, choice);
  return {};
}

}  // namespace

bool can_run_first_stage(const Node& source, const LoadedModel& loaded) {
  return is_own_host(source.host) && EngineChoice{.device = source.device}.is_cpu() && !lacks_memory_here(source, loaded);
}

bool lacks_memory_here(const Node& source, const LoadedModel& loaded) {
  // As the planner counts it.
  Bytes parameters = 0, activations = 0;
  for (const Block& block : loaded.chain.blocks) {
    parameters += block.parameter_bytes;
    activations = std::max(activations, block.activation_bytes);
  }
  return source.memory_bytes && memory_for(parameters + activations) > *source.memory_bytes && is_own_host(source.host);
}

double link_bytes_for(const Cluster& cluster, double rate_hz) {
  if (cluster.links.empty() || rate_hz <= 0) return 0;
  return std::ranges::min(cluster.links, {}, &Link::bytes_per_s).bytes_per_s / rate_hz;
}

Status check_budget_applies(const ModelArguments& arguments, const LoadedModel& loaded) {
  const auto unsupported = [](std::string why) { return Error{ErrorCode::kUnsupported, std::move(why)}; };
  const bool takes_images = picture_tensor(loaded.chain).has_value();
  if (loaded.chain.signal || (takes_images && !is_image_cut(loaded.chain, kResizedCut)))
    return unsupported("the model must take images or tensors; for others, see `tideline compress`");
  if (loaded.result_parts.empty() || (!takes_images && std::ranges::any_of(loaded.result_parts, &ResultPart::is_assumed)))
    return unsupported("nothing tells what its results are: say so in model.yaml, as in `results: [{type: embeddings}]`");
  if (!loaded.exits.empty() || features_of(loaded).has(Feature::kNodeGates) || !loaded.chain.state.empty() || loaded.chain.noise)
    return unsupported("it cannot judge a model with exits, feature caches, state or noise");
  if (takes_images && loaded.chain.input->batch > 1) return unsupported("it judges single frames: set `batch: 1`");
  if (arguments.model == kStandardInput || arguments.config == kStandardInput)
    return unsupported("the model and its config must be files");
  return {};
}

void note_unused_margin(const LossBudget& budget, const TaskCaller& caller) {
  if (budget.threshold() != threshold_of(budget.loaded->chain.output_steps))
    caller.note("`score_margin` is not used, because the results go to another node (`result_to`)");
}

Result<std::shared_ptr<LossCheck>> make_loss_check(const LossBudget& budget, std::shared_ptr<Executor> exact) {
  TIDELINE_TRY(const auto settings, budget::settings_of_environment());
  CheckRules rules{.max_loss = budget.max_loss,
                   .signature = signature_of(*budget.loaded),
                   .parts = budget.loaded->result_parts,
                   .threshold = budget.threshold(),
                   .can_follow = budget.threshold() && can_follow(budget.loaded->chain),
                   .steers_video = budget.threshold() && budget.steers_video()};
  return std::make_shared<LossCheck>(std::move(rules), std::move(exact), settings,
                                     budget.checks_on_server() ? budget.image_bytes() / kExactFrameRatio : 0);
}

void use_loss_budget(const BudgetOffer& offer, LoadedModel& loaded, PlanChoice& choice) {
  const LossyOptions& lossy = offer.lossy;
  loaded.variants.clear();
  // A result that disagrees is taken to be wrong, so an explicit limit on accuracy holds too.
  loaded.accuracy = loaded.accuracy.value_or(1);
  for (const LossyOption& option : lossy.options) {
    if (!option.is_within_budget || is_image_codec(option.codec)) continue;
    const std::string file = variant_file(lossy.folder, option);
    loaded.variants.push_back({option.variant, file, *loaded.accuracy - planned_loss(option.agreement), offer.variants.at(file)});
  }
  std::ranges::stable_sort(loaded.variants, std::greater<>(), &LoadedVariant::accuracy);
  std::optional<double>& limit = choice.question.limits.by[static_cast<std::size_t>(Objective::kAccuracy)];
  limit = std::max(limit.value_or(0), *loaded.accuracy - choice.max_loss.value_or(0));
  const auto usable = std::make_shared<LossyOptions>(lossy);
  if (lossy.first_stage && *loaded.accuracy - (1 - lossy.first_stage->agreement) < *limit - 1e-9) usable->first_stage.reset();
  const bool has_file = usable->first_stage && !usable->first_stage->sha256.empty();
  choice.first_stage_model = has_file ? offer.variants.at(variant_file(lossy.folder, *lossy.first_stage)) : nullptr;
  choice.lossy = usable;
}

Status apply_loss_budget(const std::string& source, const ModelArguments& arguments, const Cluster& cluster, LoadedModel& loaded,
                         PlanChoice& choice, const TaskCaller& caller, FirstFit first_fit, const std::string& device) {
  auto budget = make_budget(arguments, cluster, loaded, choice, device);
  if (!budget) return with_context(budget.error(), "--max-loss");
  choice.sends_pixels = is_live_input(source) && !frame_scale(loaded).empty();
  if (first_fit == FirstFit::kAlways) budget->is_steerable = false;
  if (budget->starts_unfitted() && !limits_need_fit(*budget, choice.question.limits)) first_fit = FirstFit::kWhileRunning;
  return note_and_use(prepared_options(source, *budget, choice.rate_per_s, caller, first_fit), *budget, loaded, choice, caller);
}

Status apply_loss_budget(Task& task, const TaskCaller& caller) {
  const auto budget = budget_of(task);
  if (!budget) return with_context(budget.error(), "--max-loss");
  return note_and_use(options_for_requests(task, *budget, caller), *budget, task.loaded, task.spec.choice, caller);
}

std::string sample_folder(const Task& task) {
  const std::string& input = task.spec.inputs.model.input;
  if (!task.spec.takes_requests() || !is_folder(input)) return "";
  const auto files = input_files(task.loaded, input);
  return files && files->size() >= SceneFrames::kCountMin ? input : "";
}

Result<LossBudget> budget_of(const Task& task) {
  const TaskSpec& spec = task.spec;
  TIDELINE_TRY(LossBudget budget, make_budget(spec.inputs.model, task.cluster, task.loaded, spec.choice, spec.device));
  // Both would carry traces of one client's image into the result of another.
  if (spec.is_shared) budget.is_steerable = budget.tries_video = budget.tries_following = false;
  if (spec.choice.lossy) budget.folder = spec.choice.lossy->folder;
  return budget;
}

}  // namespace tideline
