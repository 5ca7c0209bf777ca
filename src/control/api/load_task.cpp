#include <utility>

#include "control/api/load_for_cuts.h"
#include "control/api/loss_budget.h"
#include "control/api/missing_profiles.h"
#include "control/api/private_task.h"
#include "control/api/request_model.h"
#include "control/api/task.h"
#include "core/base/frozen_costs.h"
#include "core/platform/byte_source.h"
#include "models/engine/engine_rules.h"
#include "models/hub/resolve.h"
#include "models/load/config_lookup.h"
#include "models/load/multi_view.h"
#include "models/load/real_inputs.h"
#include "models/model/subnormal_weights.h"
#include "models/model/weight_file.h"
#include "planning/cluster/monthly_budget.h"
#include "planning/task/options.h"
#include "runtime/adapt/controller.h"
#include "runtime/readings/reading_feeds.h"
#include "runtime/sound/sound_input.h"

namespace tideline {
namespace {

// No config is found beside a model that is missing or a folder, so that is the cause to report.
Error missing_config(const std::string& model, std::string advice) {
  const Result<ByteSource> file = ByteSource::open(model, limits::kModelFileBytesMax);
  return file || model == "-" ? Error{ErrorCode::kInvalidArgument, std::move(advice)} : file.error();
}

// Puts the file of the first frame in the place of the source's name. Null: the input is files.
Result<std::unique_ptr<LiveInput>> open_live_input(TaskSpec& spec, const Control& control) {
  std::string& input = spec.inputs.model.input;
  const std::string& config = spec.inputs.model.config;
  const bool has_readings = series::names_readings(input);
  if (has_readings || !(is_live_input(input) || is_folder_of_recordings(input, config))) {
    if (!spec.hwaccel.empty()) return Error{ErrorCode::kInvalidArgument, "--hwaccel needs a camera or a video as --input"};
    if (spec.camera_timeout) return Error{ErrorCode::kInvalidArgument, "--camera-timeout needs a camera or a video as --input"};
    if (!has_readings) return std::unique_ptr<LiveInput>();
    if (config.empty())
      return missing_config(
          spec.inputs.model.model,
          "--input has readings: give --config a model.yaml with `input: {window: ...}` (docs/guides/sensors.md)");
    return open_reading_input(std::exchange(input, {}));
  }
  const camera::CameraSettings camera{.address = input,
                                      .rate_hz = spec.choice.rate_per_s,
                                      .timeout = spec.camera_timeout.value_or(camera::kDefaultTimeout),
                                      .hwaccel = spec.hwaccel};
  const bool is_sound = reads_sound(input, config);
  if (is_sound && config.empty())
    return missing_config(spec.inputs.model.model,
                          "--input is sound: give --config a model.yaml with `input: {type: sound, ...}` (docs/guides/sound.md)");
  const camera::CameraSettings video = spec.drop == "none" ? camera::with_every_frame(camera) : camera;
  TIDELINE_TRY(auto live, is_sound ? open_sound_input(camera, control) : LiveInput::open(video, control));
  input = live->first();
  return live;
}

// Submitted tensors go to the ONNX file as it is, unless the caller names a config.
Status settle_config(TaskSpec& spec, const TaskCaller& caller) {
  ModelArguments& model = spec.inputs.model;
  Status has_noise = spec.takes_requests() ? check_noise_is_used(model.model, model.config) : use_config_beside(caller, model);
  const bool sends_inputs = !spec.cluster.empty() && spec.profile_source != ProfileSource::kEmulation && !spec.is_private;
  if (has_noise || sends_inputs) return has_noise;
  caller.note(has_noise.error().message);
  return {};
}

Result<Cluster> cluster_with_source(ClusterFile file, const TaskSpec& spec, const TaskCaller& caller) {
  if (spec.cluster.empty()) return Cluster();
  // Emulated nodes are all on this host, whatever their addresses.
  if (spec.profile_source == ProfileSource::kEmulation) file.sets_source = true;
  TIDELINE_TRY(SourcedCluster sourced, choose_source(std::move(file), source_query_of(spec)));
  // A library's notes are warnings. Its route shows the source.
  if (spec.entry == kAtLibrary ? sourced.is_doubtful : !spec.has_own_sources) caller.note(sourced.note);
  return std::move(sourced.cluster);
}

// Has the model cut as the given profiles or plan have it, or else as commands cut it.
void keep_known_cuts(const Cluster& cluster, TaskSpec& spec) {
  ModelArguments& model = spec.inputs.model;
  model.known_chains = known_chains(cluster, spec.inputs.profiles, spec.choice.plan);
  if (!spec.takes_requests() || spec.entry == kAtServe || spec.cluster.empty()) return;
  // A library that measures for itself has cuts of one tensor, and so have the blocks that its caller counts.
  const std::string& kept = spec.choice.keep_on_source;
  const bool shares_profiles =
      spec.profile_source != ProfileSource::kThisHost || (has_kept_profiles(spec.cluster) && !block_number(kept));
  const bool names_layer = !kept.empty() && kept != "input" && !block_number(kept);
  if (!model.known_chains.empty() || shares_profiles || names_layer || !spec.choice.cuts.empty()) model.cut_width.reset();
}

Result<RequestModel> load_for_requests(const TaskSpec& spec, const TaskCaller& caller) {
  const ModelArguments& named = spec.inputs.model;
  if (spec.engine) TIDELINE_CHECK_OK(check_engine_options(*spec.engine));
  const bool is_bare = spec.cluster.empty() && named.config.empty() && named.input.empty();
  if (is_bare && !spec.choice.max_loss && !has_limits_to_plan(spec)) return load_uncut_model(named);
  auto model = load_request_model(named, spec.dynamic_shapes, caller.control, spec.choice.cuts, spec.choice.split);
  // drop_unusable_budget() then serves it exactly.
  if (!model && is_bare && spec.entry == kAtServe && !has_limits_to_plan(spec)) return load_uncut_model(named);
  if (model && !spec.cluster.empty() && !model->note.empty()) caller.note(model->note);
  return model;
}

Result<Task> load_plain(TaskSpec spec, bool is_live, const TaskCaller& caller) {
  ModelArguments& named = spec.inputs.model;
  if (spec.takes_requests()) {
    TIDELINE_TRY(RequestModel model, load_for_requests(spec, caller));
    named = std::move(model.arguments);
    return Task{.spec = std::move(spec), .loaded = std::move(model.loaded), .samples = std::move(model.folder)};
  }
  FoundConfig config;
  if (const std::string photo = named.config.empty() ? first_image(named.input) : ""; !photo.empty()) {
    TIDELINE_TRY(config, FoundConfig::for_pictures(caller, named, photo, is_live));
  }
  TIDELINE_TRY(LoadedModel loaded, load_model(named, caller.control));
  return Task{.spec = std::move(spec), .loaded = std::move(loaded), .config = std::move(config)};
}

Result<Task> load_with_cuts(TaskSpec spec, bool is_live, const TaskCaller& caller) {
  const auto load = [&] { return load_plain(spec, is_live, caller); };
  // With `profiles_on_nodes`, the library's numbers are those of `plan`.
  if (spec.entry == kAtLibrary && spec.profile_source == ProfileSource::kNode && has_block_number(spec.choice.cuts))
    return load();
  return load_for_cuts(spec.inputs.model, spec.choice.cuts, caller, load);
}

// A repository has one budget for all its models, and exact results are within it.
void drop_unusable_budget(Task& task, const TaskCaller& caller) {
  const Status applies = check_budget_applies(task.spec.inputs.model, task.loaded);
  if (applies) return;
  caller.note("these results stay exact despite --max-loss: " + applies.error().message);
  task.spec.choice.max_loss.reset();
  std::erase_if(task.spec.given, [](const TaskOption* option) { return option->feature == Feature::kMaxLoss; });
}

}  // namespace

Result<std::unique_ptr<Task>> load_task(TaskSpec spec, const TaskCaller& caller, Features known) {
  TIDELINE_CHECK_OK(check_frozen_costs());
  TIDELINE_CHECK_OK(check_task(spec, known));
  if (spec.switch_interval) TIDELINE_CHECK_OK(adapt::check_switch_interval(*spec.switch_interval));
  TIDELINE_TRY(ClusterFile file, spec.cluster.empty() ? Result<ClusterFile>(ClusterFile()) : read_cluster_file(spec.cluster));
  TIDELINE_CHECK_OK(check_no_monthly_budget(file.cluster));
  for (std::string* name : {&spec.inputs.model.model, &spec.then.model})
    TIDELINE_CHECK_OK(hub::resolve_in_place(*name, caller.control));
  TIDELINE_TRY(Cluster cluster, cluster_with_source(std::move(file), spec, caller));
  TIDELINE_CHECK_OK(spec.is_private ? check_private_task(spec, cluster, known, caller)
                                    : check_single_view(spec.inputs.model.model));
  TIDELINE_CHECK_OK(settle_config(spec, caller));
  const std::string source = spec.inputs.model.input;
  std::unique_ptr<LiveInput> live;
  if (!spec.takes_requests()) {
    TIDELINE_TRY(live, open_live_input(spec, caller.control));
  }
  if (!spec.is_private && spec.entry != kAtTiles) keep_known_cuts(cluster, spec);
  TIDELINE_TRY(Task task,
               spec.is_private ? load_private_task(spec, cluster, known, caller) : load_with_cuts(spec, live != nullptr, caller));
  if (const auto warning = subnormal_warning(task.loaded.model)) caller.note(*warning);
  if (spec.choice.max_loss && spec.entry == kAtServe) drop_unusable_budget(task, caller);
  TIDELINE_CHECK_OK(check_task(spec.choice.max_loss ? task.spec : spec, known | features_of(task.loaded)));
  if (!spec.takes_requests())
    TIDELINE_CHECK_OK(live ? check_real_inputs(task.loaded) : check_real_inputs(task.loaded, spec.inputs.model));
  // Only the warm-up has a synthetic window.
  if (live && task.loaded.chain.signal) std::erase(task.loaded.made_up_inputs, task.loaded.chain.signal->tensor);
  // These extract segments again later, when the user may have overwritten the files. A local session has its own copy.
  const bool needs_weights_later =
      spec.entry == kAtLibrary || task.spec.choice.max_loss || (!spec.cluster.empty() && (spec.adapts || spec.takes_requests()));
  if (needs_weights_later && depends_on_its_files(task.loaded.model))
    if (const Status moved = move_weights_to_file(task.loaded.model, large_files_folder()); !moved)
      caller.note(moved.error().message + "; do not overwrite the model's files while it runs, or set TMPDIR to a larger disk");
  task.cluster = std::move(cluster);
  if (task.spec.choice.max_loss && spec.takes_requests()) {
    TIDELINE_CHECK_OK(apply_loss_budget(task, caller));
  } else if (task.spec.choice.max_loss) {
    const std::string& place = spec.choice.result_to.empty() ? task.cluster.result_to : spec.choice.result_to;
    TIDELINE_CHECK_OK(check_task(spec, known.set(Feature::kResultNowhere, place == ResultTo::kNowhere.place)));
    // An exact plan might not keep a limit, and --verify keeps its first plan.
    const bool starts_exact = live && !camera::is_video_file(source) && !features_of(spec).has(Feature::kLimit);
    const FirstFit checked = starts_exact ? FirstFit::kWhileRunning : FirstFit::kBeforeStart;
    // Without nodes it then runs the original model.
    const FirstFit verified = spec.cluster.empty() ? FirstFit::kWhileRunning : FirstFit::kAlways;
    TIDELINE_CHECK_OK(apply_loss_budget(source, task.spec.inputs.model, task.cluster, task.loaded, task.spec.choice, caller,
                                        known.has(Feature::kVerify) ? verified : checked, spec.device));
  }
  task.access = caller.access;
  task.live = std::move(live);
  return std::make_unique<Task>(std::move(task));
}

}  // namespace tideline
