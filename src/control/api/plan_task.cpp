#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/api/load_for_cuts.h"
#include "control/api/missing_profiles.h"
#include "control/api/plan_again.h"
#include "control/api/request_model.h"
#include "control/api/task.h"
#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/codec/video.h"
#include "core/platform/byte_source.h"
#include "core/platform/files.h"
#include "core/platform/source.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "models/load/raw_inputs.h"
#include "models/load/real_inputs.h"
#include "models/load/sample_picture.h"
#include "models/model/weight_file.h"
#include "planning/choose/cascade_choice.h"
#include "planning/choose/choose_again.h"
#include "planning/choose/lossy_options.h"
#include "planning/choose/saved_plan.h"
#include "planning/choose/source_policy.h"
#include "planning/choose/standby_plan.h"
#include "planning/cluster/this_machine.h"
#include "planning/plan/program.h"
#include "planning/task/rules.h"
#include "runtime/cascade/cascade.h"

namespace tideline {
namespace {

// About a car in a frame of 1080 lines.
constexpr std::uint32_t kSampleCropWidth = 320, kSampleCropHeight = 160;

PlanChoice choice_of(const Task& task) {
  const TaskSpec& spec = task.spec;
  PlanChoice choice = spec.choice;
  if (choice.lossy) {
    const auto usable = std::make_shared<LossyOptions>(*choice.lossy);
    task.refused_video.remove_from(*usable);
    // This process is not slowed down with the source that it would stand for.
    const Node& source = task.cluster.nodes[static_cast<std::size_t>(task.cluster.source)];
    if (spec.profile_source == ProfileSource::kEmulation && source.slowdown > 1) usable->first_stage.reset();
    choice.lossy = usable;
  }
  choice.overlaps_runs = spec.in_flight > 1 && !spec.takes_requests();
  choice.is_pipelined = spec.in_flight > 1 || spec.takes_requests();
  choice.question.prefers_full_model = spec.replans() && !choice.max_loss;
  // `run` also takes a tolerance for --verify alone.
  if (choice.is_given() || !choice.codecs.empty() || choice.max_loss) choice.question.tolerance.reset();
  if ((spec.replans() || choice.max_loss || (spec.takes_requests() && has_open_inputs(task.loaded))) && choice.tiles == "auto")
    choice.tiles = "off";
  if (!spec.exit_deadline) return choice;
  const Limits& given = spec.choice.question.limits;
  choice.question = {.objective = Objective::kAccuracy, .tolerance = 0};
  choice.question.limits = {.by = {}, .leakage = given.leakage, .leakage_file = given.leakage_file};
  choice.question.limits.by[static_cast<std::size_t>(Objective::kLatency)] = spec.exit_deadline->count();
  return choice;
}

// A caller waits for the outputs. A node that keeps them is asked for them; `nowhere`, and gates, leave nothing to fetch.
bool overrides_result_to(const Task& task, const std::string& place, PlanChoice& choice, const TaskCaller& caller) {
  if (!task.spec.takes_requests() || place == ResultTo::kSource.place) return false;
  if (place != ResultTo::kNowhere.place && task.loaded.gates.empty() && task.loaded.chain.state.empty()) return false;
  caller.note("`result_to: " + place + "` is not used: run() returns the results, at the source");
  choice.result_to = "source";
  return true;
}

// A plan that was made without a cluster file runs in this process. All that it can choose is an exit.
Result<std::string> exit_of_local_plan(const std::string& file, const LoadedModel& loaded) {
  TIDELINE_TRY(const PlanFile saved, read_saved_plan(file));
  const Plan& plan = saved.plan;
  if (plan.route != std::vector{this_machine().nodes.front().name} || plan.tiling)
    return Error{ErrorCode::kInvalidArgument, "--plan needs --cluster, because it was made for one"};
  if (!plan.variant.empty() || plan.result_to != ResultTo::kSource)
    return Error{ErrorCode::kInvalidArgument, "--plan needs --cluster for a variant, or for a result that does not return"};
  TIDELINE_CHECK_OK(check_plan_weights(saved, loaded.model, loaded.chain));
  return plan.exit.value_or("");
}

// Re-planning compares predictions. A service that has none for its codec keeps its first plan.
Status check_codec_is_measured(Task& task, const TaskCaller& caller) {
  TaskSpec& spec = task.spec;
  if (!(spec.replans() || spec.exit_deadline) || spec.choice.codecs.empty()) return {};
  const std::string& codec = spec.choice.codecs.front();
  const auto has_codec = [&](const Profile* profile) { return codec_profile(*profile, codec) != nullptr; };
  if (codec == "raw" || names_scaled_video(codec) || std::ranges::all_of(task.chosen.inputs.by_node, has_codec)) return {};
  const std::string why = "re-planning needs profiles with the codec: run `tideline profile --codecs " + codec + "`";
  if (!spec.adapts || (spec.entry & (kAtServe | kAtDetector)) == 0) return Error{ErrorCode::kInvalidArgument, why};
  caller.note(why);
  spec.adapts = false;
  return {};
}

// A service without a standby is ready only while all its nodes are. Tiles fail over by themselves.
void settle_standby(Task& task, const TaskCaller& caller) {
  TaskSpec& spec = task.spec;
  const Plan& plan = task.chosen.plan;
  if (!spec.adapts || spec.replans() || source_standby(task.chosen, task.loaded, task.cluster)) return;
  if (!plan.tiling && plan.segments.back().at > 0)
    caller.note("this plan cannot fail over: the whole model does not fit the source's memory");
  if ((spec.entry & (kAtServe | kAtDetector)) != 0) spec.adapts = false;
}

// A given plan, and a library that asks no node, use the profiles that commands have kept. Those of variants are kept apart.
bool takes_kept_profiles(const Task& task) {
  const TaskSpec& spec = task.spec;
  if (!spec.inputs.profiles.empty() || spec.inputs.measures_here || !spec.inputs.profile_out.empty()) return false;
  if (spec.choice.is_given()) return spec.choice.plan != kStandardInput;
  return spec.profile_source == ProfileSource::kThisHost && task.loaded.variants.empty() && !spec.choice.max_loss;
}

// Whether only a profile can show that the source may run the whole model.
bool needs_source_profile(const Task& task) {
  using enum Feature;
  const Features features = features_of(task.spec) | features_of(task.loaded);
  return has_limits_to_plan(task.spec) || features.has(kLeakageLimit) || features.has(kKeepOnSource) || features.has(kNoise) ||
         task.cluster.nodes[static_cast<std::size_t>(task.cluster.source)].memory_bytes.has_value();
}

// For TaskCaller::starts_on_source. Returns whether the task has its plan; otherwise the planner finds only the source.
Result<bool> keep_on_source_node(Task& task) {
  const std::string& place = task.spec.choice.result_to.empty() ? task.cluster.result_to : task.spec.choice.result_to;
  if (task.cluster.links.empty() || place != ResultTo::kSource.place)
    return Error{ErrorCode::kInfeasible, "the source cannot start without the other nodes"};
  task.cluster.links.clear();
  task.spec.adapts = false;
  task.spec.profile_source = ProfileSource::kNodeQuickly;
  if (needs_source_profile(task)) return false;
  const Chain& chain = task.loaded.chain;
  const Plan plan{.planner = "source",
                  .model_sha256 = task.loaded.model.sha256(),
                  .chain_sha256 = chain.sha256,
                  .route = {},
                  .codecs = {},
                  .segments = {{.node = task.cluster.nodes[static_cast<std::size_t>(task.cluster.source)].name,
                                .last_block = chain.block_count() - 1}}};
  TIDELINE_TRY(task.chosen.plan, complete_plan(plan, task.cluster));
  return true;
}

// Under limits, the planner chooses among the variants and exits of model.yaml, by this machine's times.
Status choose_within_limits(Task& task, const TaskCaller& caller) {
  Cluster here = this_machine();
  here.nodes.front().device = task.spec.device;
  PlanChoice choice = task.spec.choice;
  choice.tiles = "off";
  PlanInputArguments inputs = task.spec.inputs;
  inputs.measures_here = true;
  TIDELINE_TRY(const PlanAnswer best, choose_plan(choice, inputs, &task.loaded, here, caller.control));
  if (!best.why_not.empty()) return Error{ErrorCode::kInfeasible, describe(best.why_not)};
  task.chosen.plan.variant = best.plan.variant;
  task.chosen.plan.exit = best.plan.exit;
  return {};
}

// In this process, or by two parties.
Status plan_without_nodes(Task& task, const TaskCaller& caller) {
  const TaskSpec& spec = task.spec;
  task.chosen.plan.planner = spec.is_private ? "private" : "local";
  if (const auto& lossy = spec.choice.lossy; lossy && lossy->first_stage)
    task.chosen.cascade = CascadePlan{.passed_max = passed_max_alone(lossy->first_stage->time), .is_chosen = true};
  if (!spec.is_private && !spec.choice.max_loss && has_limits_to_plan(spec)) return choose_within_limits(task, caller);
  std::string exit = spec.choice.exit;
  if (!spec.choice.plan.empty()) {
    TIDELINE_TRY(exit, exit_of_local_plan(spec.choice.plan, task.loaded));
  }
  if (!exit.empty()) task.chosen.plan.exit = exit;
  return leave_by(task.loaded, exit);
}

// `profiled`: an earlier plan whose profiles are used.
Status plan_model(Task& task, const TaskCaller& caller, const PlanAnswer* profiled = nullptr) {
  const TaskSpec& spec = task.spec;
  if (spec.is_private || spec.cluster.empty()) return plan_without_nodes(task, caller);
  if (caller.starts_on_source) {
    TIDELINE_TRY(const bool has_plan, keep_on_source_node(task));
    if (has_plan) return {};
  }
  PlanChoice choice = choice_of(task);
  Cluster planned;
  const auto choose = [&](std::function<void()>* refine) -> Status {
    PlanInputArguments inputs = spec.inputs;
    inputs.find_profiles = profile_finder(caller, spec, refine, &task.lacks_node_profile);
    planned = task.cluster;
    // The planner asks whether the caller is on the source, and here it is, whatever the file's address.
    if (spec.profile_source == ProfileSource::kEmulation)
      planned.nodes[static_cast<std::size_t>(planned.source)].host = "127.0.0.1";
    if (takes_kept_profiles(task)) inputs.profiles = kept_profiles(spec, planned, task.loaded);
    Result<PlanAnswer> chosen = profiled != nullptr ? choose_again(choice, *profiled, task.loaded, planned, caller.control.cancel)
                                                    : choose_plan(choice, inputs, &task.loaded, planned, caller.control);
    // A given plan also runs where those profiles cannot predict it.
    if (!chosen && choice.is_given() && inputs.profiles != spec.inputs.profiles)
      chosen = choose_plan(choice, spec.inputs, &task.loaded, planned, caller.control);
    TIDELINE_TRY(task.chosen, std::move(chosen));
    return {};
  };
  overrides_result_to(task, task.cluster.result_to, choice, caller);
  TIDELINE_CHECK_OK(choose(spec.profile_source == ProfileSource::kNodeQuickly ? &task.refine : nullptr));
  // A short profile is no ground for a refusal.
  const bool needs_full_profiles =
      !caller.starts_on_source && !task.chosen.why_not.empty() && std::exchange(task.refine, nullptr);
  if (needs_full_profiles || overrides_result_to(task, task.chosen.plan.result_to.place, choice, caller))
    TIDELINE_CHECK_OK(choose(nullptr));
  // Only requests bring the frames for a fit, so a service must run meanwhile.
  if (!task.chosen.why_not.empty() && spec.takes_requests() && choice.lossy) {
    caller.note("no plan within --max-loss is fast enough yet, so the fastest runs: " + describe(task.chosen.why_not));
    for (const Objective time : {Objective::kLatency, Objective::kPeriod})
      choice.question.limits.by[static_cast<std::size_t>(time)].reset();
    TIDELINE_CHECK_OK(choose(nullptr));
  }
  if (!task.chosen.why_not.empty()) return Error{ErrorCode::kInfeasible, describe(task.chosen.why_not)};
  if (task.chosen.plan.tiling && spec.takes_requests() && has_open_inputs(task.loaded))
    return Error{ErrorCode::kUnsupported, "tiles and strips need inputs of one size: set `shapes`, or use a plan with cuts"};
  if (const auto& cascade = task.chosen.cascade; cascade && cascade->is_chosen) task.chosen.question = cascade->question;
  // It has the power that was measured with the profiles.
  if (spec.profile_source != ProfileSource::kEmulation) task.cluster = std::move(planned);
  settle_standby(task, caller);
  return check_codec_is_measured(task, caller);
}

Result<Task> load_second(const Task& first, const TaskCaller& caller) {
  const TaskSpec& given = first.spec;
  TIDELINE_CHECK_OK(cascade::check_first_model(first.loaded, given.then.crops));
  TaskSpec spec{
      .entry = given.entry,
      // Crops are raw pixels, and the device of private inference is this process.
      .cluster = given.is_private ? "" : given.cluster,
      .profile_source = given.profile_source == ProfileSource::kNodeQuickly ? ProfileSource::kNode : given.profile_source,
      .engine = given.engine,
      .device = given.device,
      .timeout = given.timeout,
      .adapts = given.adapts,
      .switch_interval = given.switch_interval};
  spec.choice = {.cuts = given.then.cuts, .result_to = "source", .tiles = "off"};
  spec.inputs.profile_seconds = given.inputs.profile_seconds;
  spec.inputs.measures_here = given.inputs.measures_here;
  const ConfigLookup lookup = find_config(given.then.model, given.then.config);
  TIDELINE_CHECK_OK(lookup.noise);
  ModelArguments& model = spec.inputs.model;
  model = {.model = given.then.model,
           .config = lookup.file,
           .threads = given.inputs.model.threads,
           .has_threads = given.inputs.model.has_threads};
  TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-then"));
  TIDELINE_TRY(model.input, write_sample_crop(folder));
  TIDELINE_TRY(FoundConfig config, FoundConfig::for_pictures(caller, model, ""));
  if (const auto configured = configure(model);
      configured && configured->section && configured->section->encoding == ImageEncoding::kPng) {
    model.input += ".png";
    TIDELINE_CHECK_OK(write_synthetic_image(model.input, kSampleCropWidth, kSampleCropHeight));
  }
  if (!given.then.cuts.empty()) model.cut_width.reset();
  TIDELINE_TRY(LoadedModel loaded, load_for_cuts(model, given.then.cuts, caller));
  TIDELINE_CHECK_OK(cascade::check_second_model(loaded));
  TIDELINE_CHECK_OK(check_real_inputs(loaded));
  // It is deployed again with each new plan.
  if (given.choice.max_loss && !given.cluster.empty() && depends_on_its_files(loaded.model))
    (void)move_weights_to_file(loaded.model, large_files_folder());
  Task second{.spec = std::move(spec),
              .loaded = std::move(loaded),
              .cluster = first.cluster,
              .config = std::move(config),
              .samples = std::move(folder)};
  // Profiles that the cluster file names are those of the first model.
  for (Node& node : second.cluster.nodes) node.profile.clear();
  return second;
}

// Crops are raw pixels, so they stay on the source wherever the frame must.
Status plan_second(Task& first, const TaskCaller& caller) {
  using enum Feature;
  const bool has_cuts = !first.spec.then.cuts.empty();
  if (has_cuts && first.spec.cluster.empty()) return Error{ErrorCode::kInvalidArgument, "--then-cuts needs --cluster"};
  TIDELINE_TRY(Task loaded, load_second(first, caller));
  Task& second = *(first.second = std::make_unique<Task>(std::move(loaded)));
  const Chain& chain = second.loaded.chain;
  const Features features =
      features_of(first.spec) | features_of(first.loaded) | second_features(features_of(second.loaded), has_cuts);
  TIDELINE_CHECK_OK(check_features(features));
  const bool lacks_noise = features.has(kNoise) && !features.has(kSecondNoise);
  if (!has_cuts && (lacks_noise || features.has(kLeakageLimit) || features.has(kKeepOnSource)))
    second.spec.choice.keep_on_source = std::to_string(chain.block_count());
  TIDELINE_CHECK_OK(plan_model(second, caller));
  if (!has_cuts || !features.has(kKeepOnSource)) return {};
  // Cuts of the user's own may send the crops' features.
  TIDELINE_TRY(const std::uint32_t kept, first_feature_cut(second.loaded.model, chain, second.spec.inputs.model));
  second.chosen.question.keep_on_source = kept;
  const Status stays = SourcePolicy{.kept_blocks = kept}.check_plan(second.chosen.plan, second.cluster, chain);
  return stays ? stays : with_context(stays.error(), "--then-cuts would send the crops despite --keep-on-source");
}

}  // namespace

Result<std::string> write_sample_crop(const TempFolder& folder) {
  std::string path = folder.path() + "/crop.jpg";
  TIDELINE_CHECK_OK(write_synthetic_image(path, kSampleCropWidth, kSampleCropHeight));
  return path;
}

bool avoid_missing_feature(Task& task, const Error& refusal, const TaskCaller& caller) {
  const Features given = features_of(task.spec);
  using enum Feature;
  for (const Feature manual : {kPlan, kCuts, kCodec, kSplit, kTiles, kPrivate, kExit})
    if (given.has(manual)) return false;
  const auto is_refused = [&](const std::string& codec) { return task.refused_video.learn(refusal, codec); };
  if (task.spec.choice.lossy && std::ranges::any_of(task.chosen.plan.codecs, is_refused)) {
    caller.note("planning again without H.264: " + refusal.message);
    return true;
  }
  const std::size_t index = node_index(task.cluster, refusal.node);
  if (refusal.reason != ErrorReason::kMissingFeature || index == task.cluster.nodes.size()) return false;
  const auto node = static_cast<NodeId>(index);
  if (node == task.cluster.source || !task.spec.then.cuts.empty()) return false;
  if (std::erase_if(task.cluster.links, [&](const Link& link) { return link.to == node; }) == 0) return false;
  caller.note("planning again without a node: " + refusal.message);
  return true;
}

Status plan_again(Task& task, const Task& previous, const TaskCaller& caller) {
  const bool is_profiled = std::ranges::all_of(task.loaded.variants, [&](const LoadedVariant& variant) {
    return std::ranges::count(previous.loaded.variants, variant.file, &LoadedVariant::file) > 0;
  });
  return plan_model(task, caller, is_profiled ? &previous.chosen : nullptr);
}

Status plan_task(Task& task, const TaskCaller& caller) {
  TIDELINE_CHECK_OK(plan_model(task, caller));
  if (task.spec.then.model.empty()) return {};
  const Status planned = plan_second(task, caller);
  return planned ? planned : with_context(planned.error(), "--then");
}

}  // namespace tideline
