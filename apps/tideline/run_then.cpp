#include "run_then.h"

#include <algorithm>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/image/stored_png.h"
#include "core/platform/files.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "models/load/sample_picture.h"

namespace tideline::app {
namespace {

// About a car in a frame of 1080 lines.
constexpr std::uint32_t kSampleCropWidth = 320, kSampleCropHeight = 160;

// The pool is last, so that the crops in flight end before their executor.
struct DeployedSecond {
  std::shared_ptr<ModelExecutor> executor;
  AdaptiveDeployment adaptive;
  ThreadPool pool;
};

// For a model that takes no JPEG.
Status convert_sample_to_png(std::string& path) {
  TIDELINE_TRY(const std::string jpeg, read_file(path, limits::kImageFileBytesMax));
  TIDELINE_TRY(const Image image, decode_image(std::as_bytes(std::span(jpeg)), PixelOrder::kRgb));
  TIDELINE_TRY(const std::string png, encode_stored_png(image.view()));
  path += ".png";
  return write_file_atomic(path, png);
}

std::string nodes_of_second(const Plan& plan) {
  std::vector<std::string> nodes;
  for (const PlanSegment& segment : plan.segments)
    if (std::ranges::find(nodes, segment.node) == nodes.end()) nodes.push_back(segment.node);
  return fmt::format("{}", fmt::join(nodes, ", "));
}

}  // namespace

void add_then_options(CLI::App& command, ThenArguments& arguments) {
  command
      .add_option("--then", arguments.model,
                  "Run this second model on the crop of each box; it is planned on the same cluster, and each box of the events "
                  "and of --save-output carries its result")
      ->type_name("MODEL");
  command
      .add_option("--then-config", arguments.config,
                  "model.yaml of --then (default: NAME.yaml beside NAME.onnx, or else inferred)")
      ->type_name("FILE");
  command.add_option("--then-classes", arguments.crops.classes, "Only boxes with these labels or class numbers (default: all)")
      ->delimiter(',')
      ->type_name("NAME,...");
  command.add_option("--then-score", arguments.crops.score, "Only boxes with at least this score")
      ->check(CLI::Range(0.0, 1.0))
      ->type_name("SCORE");
  command.add_option("--then-pad", arguments.crops.pad, "Enlarge each crop on each side by this fraction of the box's size")
      ->check(CLI::Range(0.0, kCropPadMax))
      ->type_name("SHARE");
  command.add_option("--then-max-boxes", arguments.crops.max_boxes, "At most so many crops per frame, the highest scores first")
      ->check(CLI::Range(1U, static_cast<unsigned>(limits::kBoxesMax)))
      ->type_name("N");
  command.add_option("--then-cuts", arguments.cuts, "Manual placement of the second model, as --cuts")
      ->delimiter(',')
      ->type_name("K,K,...");
}

Result<std::string> write_sample_crop(const TempFolder& folder) {
  TIDELINE_TRY(const std::vector<std::byte> jpeg, synthetic_jpeg(kSampleCropWidth, kSampleCropHeight));
  std::string path = folder.path() + "/crop.jpg";
  TIDELINE_CHECK_OK(write_file_atomic(path, {reinterpret_cast<const char*>(jpeg.data()), jpeg.size()}));
  return path;
}

Result<std::unique_ptr<SecondRun>> SecondRun::plan(const Context& context, const RunArguments& arguments,
                                                   const LoadedModel& first, const PlanAnswer& first_plan, Cluster cluster,
                                                   FindProfiles find_profiles) {
  const ThenArguments& then = arguments.then;
  if (then.model.empty()) return std::unique_ptr<SecondRun>();
  const auto failure = [](const Error& error) { return with_context(error, "--then"); };
  if (const Status fits = cascade::check_first_model(first, then.crops); !fits) return failure(fits.error());
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-then"));
  PlanInputArguments inputs;
  const ConfigLookup config = find_config(then.model, then.config);
  if (!config.noise) return failure(config.noise.error());
  inputs.model = {.model = then.model, .config = config.file, .threads = arguments.inputs.model.threads};
  inputs.profile_seconds = arguments.inputs.profile_seconds;
  inputs.find_profiles = std::move(find_profiles);
  TIDELINE_TRY(inputs.model.input, write_sample_crop(folder));
  const auto found = FoundConfig::for_pictures(context, inputs.model, "");
  if (!found) return failure(found.error());
  if (const auto configured = configure(inputs.model);
      configured && configured->section && configured->section->encoding == ImageEncoding::kPng)
    TIDELINE_CHECK_OK(convert_sample_to_png(inputs.model.input));
  auto loaded = load_model(inputs.model, StepBar(context).control());
  if (!loaded) return failure(loaded.error());
  if (const Status fits = cascade::check_second_model(*loaded); !fits) return failure(fits.error());
  std::unique_ptr<SecondRun> second(new SecondRun(then, std::move(*loaded)));
  // Profiles that the cluster file names are those of the first model.
  for (Node& node : cluster.nodes) node.profile.clear();
  PlanChoice choice;
  choice.cuts = then.cuts;
  choice.result_to = "source";
  choice.tiles = "off";
  // Crops are raw pixels too.
  const bool limits_leakage = arguments.choice.question.limits.leakage.value_or(1) < 1;
  if (limits_leakage && !then.cuts.empty())
    return failure({ErrorCode::kInvalidArgument, "--limit leakage keeps the second model on the source: leave out --then-cuts"});
  const bool keeps_blocks = arguments.choice.keep_on_source.find_first_not_of('0') != std::string::npos;
  if (limits_leakage || (then.cuts.empty() && keeps_blocks))
    choice.keep_on_source = std::to_string(second->loaded_.chain.block_count());
  const bool lacks_noise = first.chain.noise && !second->loaded_.chain.noise;
  if ((limits_leakage || lacks_noise) && std::ranges::any_of(second->loaded_.gates, is_shared_cache))
    return failure({ErrorCode::kUnsupported,
                    fmt::format("{} keeps the crops private, but other callers could probe the second model's shared cache: "
                                "remove `shared`",
                                limits_leakage ? "--limit leakage" : "the first model's `noise`")});
  if (lacks_noise) {
    if (!then.cuts.empty())
      return failure(
          {ErrorCode::kUnsupported,
           "the first model has `noise`, and crops are raw pixels: give the second model `noise` too, or leave out its "
           "cuts, which keeps it on the source"});
    choice.keep_on_source = std::to_string(second->loaded_.chain.block_count());
  }
  auto chosen = choose_plan(choice, inputs, &second->loaded_, cluster, StepBar(context).control());
  if (!chosen) return failure(chosen.error());
  if (!chosen->why_not.empty()) return failure({ErrorCode::kInfeasible, describe(chosen->why_not)});
  // Cuts of the user's own may send the crops' features, and their pixels only if those of the frame may leave too.
  if (const std::uint32_t kept = first_plan.question.keep_on_source.value_or(0); keeps_blocks && !then.cuts.empty()) {
    const std::uint32_t steps = second->loaded_.chain.input_cut();
    TIDELINE_TRY(const KeptInputs inputs_kept, keep_inputs(second->loaded_.chain, inputs.model.config,
                                                           kept > first.chain.input_cut() ? steps + 1 : std::min(kept, steps)));
    chosen->question.keep_on_source = inputs_kept.blocks;
    const SourcePolicy policy{.kept_blocks = inputs_kept.blocks};
    if (const Status stays = policy.check_plan(chosen->plan, cluster, second->loaded_.chain); !stays)
      return with_context(stays.error(), "--then-cuts would send the crops despite --keep-on-source");
  }
  second->chosen_ = std::move(*chosen);
  print_note(context, fmt::format("the second model runs on {}{}", nodes_of_second(second->chosen_.plan),
                                  arguments.settings.verify ? "; --verify checks only the first" : ""));
  return second;
}

Result<std::shared_ptr<void>> SecondRun::deploy(const Context& context, const Cluster& cluster, Transport& transport,
                                                RunSettings& settings) {
  const auto deployed = std::make_shared<DeployedSecond>();
  const auto timeout = std::chrono::duration_cast<Nanos>(std::min<Millis>(settings.timeout, limits::kRequestDeadlineMax));
  TIDELINE_TRY(deployed->executor, ModelExecutor::make(loaded_, cluster, transport,
                                                       {.connect_timeout = timeout,
                                                        .fetches = true,
                                                        .has_one_camera = false,
                                                        .policy = {.kept_blocks = chosen_.question.keep_on_source.value_or(0)}}));
  if (settings.adapts) {
    DeployReport report;
    TIDELINE_TRY(deployed->adaptive,
                 deployed->executor->deploy_adaptive(chosen_, {settings.switch_interval}, StepBar(context).control(), report));
  } else if (const auto report = deployed->executor->deploy(chosen_.plan, {}, StepBar(context).control()); !report) {
    return with_context(report.error(), "--then");
  }
  const auto current = [this, &executor = *deployed->executor,
                        signature = std::make_shared<const ModelSignature>(signature_of(loaded_))] {
    return Result<cascade::SecondModel>(
        cascade::SecondModel{.loaded = &loaded_,
                             .signature = signature,
                             .takes_pixels = executor.takes_pixels(),
                             .run = [&executor](const InferRequest& request) { return executor.run(request); }});
  };
  settings.then = std::make_shared<const cascade::Cascade>(
      deployed->pool, cascade::CascadeOptions{.crops = arguments_.crops, .deadline = timeout, .second = current});
  settings.observe = [this](const InferResponse& response) { count(response); };
  return std::shared_ptr<void>(deployed);
}

void SecondRun::count(const InferResponse& response) {
  if (!response.second) return;
  for (const auto& second : response.second->by_box) {
    if (!second) continue;
    ++(second->result ? results_ : skipped_[second->skipped]);
    if (second->skipped == cascade::kSkippedFailed || second->skipped == cascade::kSkippedLate) last_failure_ = second->why;
  }
}

void SecondRun::finish(Context& context) const {
  std::string skipped;
  for (const auto& [reason, number] : skipped_) skipped += fmt::format(", {} skipped ({})", number, reason);
  if (!context.quiet) fmt::print(stderr, "second model: {} crops with a result{}\n", results_, skipped);
  if (last_failure_.empty()) return;
  fmt::print(stderr, "tideline: crops failed, the last one with: {}\n", printable(last_failure_, kMessageBytesMax));
  if (context.exit_code == kExitOk) context.exit_code = kExitFailure;
}

}  // namespace tideline::app
