// tideline profile: measures a model on this host and writes its profile; with --check also how well the profile predicts.
#include <algorithm>
#include <cmath>
#include <cstdio>
#include <functional>
#include <memory>
#include <optional>
#include <thread>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "control/api/found_config.h"
#include "core/base/device.h"
#include "core/base/limits.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/codec/codec.h"
#include "core/platform/background.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "core/platform/memory_ceiling.h"
#include "core/platform/power.h"
#include "core/platform/source.h"
#include "core/report/table.h"
#include "models/engine/devices.h"
#include "models/load/unsplit.h"
#include "models/load/variants.h"
#include "options/device_option.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "options/trust_option.h"
#include "planning/choose/measure_model.h"
#include "planning/choose/tile_offer.h"
#include "planning/measure/measure.h"
#include "planning/measure/power_bench.h"
#include "planning/profile/core_speeds.h"
#include "planning/profile/host_load.h"
#include "planning/profile/short_profile.h"
#include "planning/profile/variant_profiles.h"
#include "profile_nodes.h"

namespace tideline::app {
namespace {

constexpr std::uint32_t kCheckSegments = 30;
// Above this median error a plan made from the profile may be the wrong one.
constexpr double kErrorMax = 0.05;
// The same of a predicted one.
constexpr double kPredictedErrorMax = 0.1;
// More of the time than this in kernels that the calibration does not know, and people are told.
constexpr double kUnknownShare = 0.02;
// A clock this far ahead of the processor says that others want it too.
constexpr double kBusy = 1.1;

struct ProfileArguments {
  ModelArguments model;
  std::string out;
  std::string time = "20s";
  std::uint64_t seed = 1;
  bool check = false;
  std::vector<std::string> codecs;  // of --codecs; empty: measured_codecs(), as far as the time goes
  std::string predict;              // the calibration; empty: measure
  std::string predictor;            // empty: kernels
  std::string device;
  bool background = false;
  std::optional<int> workers;
  std::string memory;
  Bytes memory_bytes = 0;          // parsed
  std::string cluster;             // its nodes measure; empty: this host does
  std::vector<std::string> nodes;  // of the cluster; empty: all
};

// The codecs to measure.
Result<std::vector<std::string>> codecs_of(const ProfileArguments& arguments) {
  if (arguments.codecs.empty()) return measured_codecs();
  const auto has = [&](const char* word) {
    return std::find(arguments.codecs.begin(), arguments.codecs.end(), word) != arguments.codecs.end();
  };
  if ((has("none") || has("all")) && arguments.codecs.size() > 1)
    return Error{ErrorCode::kInvalidArgument, "--codecs: none and all cannot be combined with other names"};
  if (has("none")) return std::vector<std::string>();
  return has("all") ? codec_names({}) : arguments.codecs;
}

report::Table block_table(const Profile& profile) {
  report::Table table({{"block", "block"},
                       {"time", "time_ms"},
                       {"+-", "spread_ms"},
                       {"share", "share"},
                       {"weights", "parameter_bytes"},
                       {"cut size", "cut_after_bytes"},
                       {"name", "name", report::Table::kLeft}});
  const auto time = [](Millis ms) { return report::Table::Cell(format_millis(ms), ms.count()); };
  const auto bytes = [](Bytes count) { return report::Table::Cell(format_bytes(count), std::to_string(count)); };
  Millis sum(0);
  for (const BlockProfile& block : profile.blocks) sum += block.time;
  for (std::size_t k = 0; k < profile.blocks.size(); ++k) {
    const BlockProfile& block = profile.blocks[k];
    const double share = block.time / std::max(sum, Millis(1e-9));
    table.add({k,
               time(block.time),
               time(block.spread),
               {fmt::format("{:.1f}%", 100 * share), share},
               bytes(block.parameter_bytes),
               bytes(profile.cuts[k + 1].bytes),
               {printable(block.name, 48), block.name}});
  }
  return table;
}

// A row for each cut: what each codec makes of it, both ends' time, and what it does to the answer.
report::Table codec_table(const Profile& profile) {
  std::vector<report::Table::Column> columns{{"cut", "cut"}, {"raw", "bytes"}};
  for (const CodecProfile& codec : profile.codecs) {
    columns.push_back({codec.name, codec.name + "_bytes"});
    columns.push_back({"time", codec.name + "_ms"});
    columns.push_back({"error", codec.name + "_max_rel_error"});
  }
  report::Table table(std::move(columns));
  for (std::size_t cut = 0; cut < profile.cuts.size(); ++cut) {
    const auto bytes = [](Bytes count) { return report::Table::Cell(format_bytes(count), std::to_string(count)); };
    std::vector<report::Table::Cell> row{cut, bytes(profile.cuts[cut].bytes)};
    for (const CodecProfile& codec : profile.codecs) {
      const Millis time = codec.encode[cut] + codec.decode[cut];
      const double error = codec.max_rel_error[cut];
      row.push_back(bytes(codec.bytes[cut]));
      row.push_back({format_millis(time), time.count()});
      row.push_back({std::isfinite(error) ? fmt::format("{:.1g}", error) : "?", error});
    }
    table.add(std::move(row));
  }
  return table;
}

// Cuts at which a codec is unusable or was not measured.
std::size_t unknown_answers(const Profile& profile) {
  std::size_t most = 0;
  for (const CodecProfile& codec : profile.codecs)
    most =
        std::max<std::size_t>(most, static_cast<std::size_t>(std::count_if(codec.max_rel_error.begin(), codec.max_rel_error.end(),
                                                                           [](double error) { return !std::isfinite(error); })));
  return most;
}

void print_codecs(const Context& context, const Profile& profile, bool chosen) {
  if (profile.codecs.empty()) return;
  fmt::print("\ncodecs at each cut (time: encode and decode; error: relative to the largest output value)\n");
  print_table(context, codec_table(profile));
  const std::size_t unknown = unknown_answers(profile);
  if (unknown == 0) return;
  fmt::print("?: no plan uses the codec at that cut ({} of {} cuts), because it does not apply or its error is too large there",
             unknown, profile.cuts.size());
  if (!chosen) fmt::print(" or time ran out before it was measured; --codecs {} measures all", fmt::join(measured_codecs(), ","));
  fmt::print("\n");
}

// What each early output takes beyond the trunk, and with it.
report::Table exit_table(const Profile& profile) {
  report::Table table({{"exit", "exit", report::Table::kLeft},
                       {"accuracy", "accuracy"},
                       {"after block", "after"},
                       {"head and steps", "tail_ms"},
                       {"all", "whole_ms"},
                       {"result", "result_bytes"}});
  for (const ExitProfile& exit : profile.exits) {
    Millis tail(0);
    for (const BlockProfile& block : exit.blocks) tail += block.time;
    table.add({{printable(exit.output, 48), exit.output},
               {fmt::format("{:.3g}", exit.accuracy), exit.accuracy},
               std::size_t{exit.after},
               {format_millis(tail), tail.count()},
               {format_millis(exit.whole), exit.whole.count()},
               {format_bytes(exit.cuts.back().bytes), std::to_string(exit.cuts.back().bytes)}});
  }
  return table;
}

void print_exits(const Context& context, const Profile& profile) {
  if (profile.exits.empty()) return;
  fmt::print("\nearly exits\n");
  print_table(context, exit_table(profile));
}

// What a predicted profile stands on.
void print_prediction(const Profile& profile) {
  const Prediction& prediction = *profile.prediction;
  fmt::print("\n{} on {} ({} {}, {}): {} for the whole model, {} in memory, {} blocks\n", printable(profile.model_name),
             printable(profile.host), profile.threads, profile.threads == 1 ? "thread" : "threads", printable(profile.engine),
             format_millis(profile.whole), format_bytes(profile.whole_memory_bytes), profile.blocks.size());
  fmt::print(
      "predicted, not measured: by {} from the calibration of {}; error on unseen networks: median {:.1f} %, p90 {:.1f} %\n",
      prediction.by, printable(prediction.calibrated), 100 * prediction.expected_error, 100 * prediction.expected_error_p90);
  if (prediction.unknown_share > kUnknownShare)
    fmt::print("{:.0f} % of the time is in kernel types that the calibration lacks; they are treated as elementwise\n",
               100 * prediction.unknown_share);
  fmt::print(
      "codecs are not predicted, because calibrations do not measure them: plans with this profile send uncompressed tensors\n");
}

void print_summary(const Profile& profile) {
  if (profile.prediction) return print_prediction(profile);
  fmt::print("\n{} on {} ({} {}, {}): {} +- {} for the whole model, {} in memory, {} blocks\n", printable(profile.model_name),
             printable(profile.host), profile.threads, profile.threads == 1 ? "thread" : "threads", profile.engine,
             format_millis(profile.whole), format_millis(profile.whole_spread), format_bytes(profile.whole_memory_bytes),
             profile.blocks.size());
  if (const auto& speeds = profile.speeds) {
    const Millis lone = segment_time(for_lone_request(profile), 0, static_cast<std::uint32_t>(profile.blocks.size()) - 1);
    fmt::print("with {} {}: {} for a lone request, {:.1f} requests per second under full load{}\n", speeds->cores,
               speeds->cores == 1 ? "worker" : "workers", format_millis(lone),
               1e3 * speeds->cores / (speeds->busy * profile.whole.count()),
               speeds->is_provisional ? " (other work held cores)" : "");
  }
  // Times are of the processor: the clock says what else was going on.
  if (profile.whole_wall > profile.whole * kBusy)
    fmt::print(
        "wall-clock time {}: other load makes this host {:.1f} times slower, which also affects other measurements on it\n",
        format_millis(profile.whole_wall), profile.whole_wall / profile.whole);
  if (is_from_busy_host(profile))
    fmt::print("the host was busy, so the times of single layers may be wrong: profile again when it is idle\n");
}

nlohmann::json check_json(const ProfileCheck& check) {
  nlohmann::json segments = nlohmann::json::array();
  for (const SegmentCheck& segment : check.segments) {
    segments.push_back({{"first_block", segment.range.first},
                        {"last_block", segment.range.last},
                        {"predicted_ms", segment.predicted.count()},
                        {"measured_ms", segment.measured.count()},
                        {"error", segment.error}});
  }
  return {{"median_error", check.median_error},
          {"median_error_without_drift", check.median_error_without_drift},
          {"drift", check.drift},
          {"whole_measured_ms", check.whole.count()},
          {"segments", std::move(segments)}};
}

void print_check(const ProfileCheck& check) {
  fmt::print("\n{:>9}  {:>11} {:>11} {:>7}\n", "segment", "predicted", "measured", "error");
  for (const SegmentCheck& segment : check.segments) {
    fmt::print("{:>9}  {:>11} {:>11} {:>6.1f}%\n", fmt::format("{}:{}", segment.range.first, segment.range.last),
               format_millis(segment.predicted), format_millis(segment.measured), 100 * segment.error);
  }
  fmt::print(
      "\n"
      "median error of {} random segments: {:.1f} % (the host now takes {:.2f} times as long as during profiling; uncorrected "
      "error {:.1f} %)\n",
      check.segments.size(), 100 * check.median_error, check.drift, 100 * check.median_error_without_drift);
}

// Of one exit's chain.
struct ExitCheck {
  std::string output;
  ProfileCheck check;
};

// As many segments of all exits together as of the model.
Result<std::vector<ExitCheck>> check_exits(Engine& engine, const LoadedModel& loaded, const Profile& profile,
                                           const MeasureOptions& options) {
  std::vector<ExitCheck> checks;
  for (const LoadedExit& exit : loaded.exits) {
    const std::string& output = exit.chain.exit->output;
    TIDELINE_TRY(const Profile there, at_exit(profile, output));
    const auto count = static_cast<std::uint32_t>((kCheckSegments + loaded.exits.size() - 1) / loaded.exits.size());
    TIDELINE_TRY(ProfileCheck check, check_profile(engine, loaded.model, exit.chain, loaded.sample, there, count, options));
    checks.push_back({output, std::move(check)});
  }
  return checks;
}

// For a program that reads along: "42 % blocks", a line for each whole percent.
std::function<void(double, std::string_view)> told_in_lines() {
  return [last = -1](double done, std::string_view what) mutable {
    const int percent = static_cast<int>(100 * std::clamp(done, 0.0, 1.0));
    if (percent <= last) return;
    last = percent;
    fmt::print("{} % {}\n", percent, what);
    std::fflush(stdout);
  };
}

MeasureOptions measure_options(Context& context, const ProfileArguments& arguments, Millis time, Progress& progress,
                               std::vector<std::string> codecs = {}) {
  return {.time = time,
          .seed = arguments.seed,
          .codecs = std::move(codecs),
          .all_answers = !arguments.codecs.empty(),
          .cancel = &context.interrupted,
          .progress =
              [&progress](double done, std::string_view what) {
                progress.advance_to(static_cast<std::size_t>(100 * std::clamp(done, 0.0, 1.0)), what);
              },
          .memory_bytes = arguments.memory_bytes,
          .workers =
              arguments.model.has_threads ? 0 : arguments.workers.value_or(std::min(allowed_cores(), limits::kEngineThreadsMax))};
}

// Of the time, what idling and computing take while power is measured, and their bounds.
constexpr double kPowerShare = 0.1;
constexpr Millis kPowerTimeMin{200};
constexpr Millis kPowerTimeMax{5000};

// Power at idle and under load, where the host measures it; where not, one line says so.
Status add_power(Context& context, const LoadedModel& loaded, Millis time, Bytes memory, Profile& profile) {
  // The meter does not see an accelerator, and the load below runs on the CPU.
  if (device_of_engine(profile.engine) != "cpu") return {};
  if (needs_pieces(loaded.model.graph(), loaded.chain, memory > 0 ? memory : memory_share_bytes())) return {};
  const auto meter = PowerMeter::find("/sys");
  if (!meter) {
    if (!context.quiet) fmt::print(stderr, "note: no power in the profile: {}\n", meter.error().message);
    return {};
  }
  TIDELINE_TRY(Unsplit whole, Unsplit::load(loaded));
  const auto load = [&]() -> Status {
    TIDELINE_TRY([[maybe_unused]] const std::vector<Tensor> answer, whole.run(loaded.sample, context.interrupted));
    return {};
  };
  TIDELINE_TRY(profile.power, measure_power(*meter, load,
                                            {.time = std::clamp(time * kPowerShare, kPowerTimeMin, kPowerTimeMax),
                                             .cancel = &context.interrupted}));
  return {};
}

void print_power(const Profile& profile) {
  if (!profile.power) return;
  fmt::print("power by {}: {:.2f} W idle, {:.2f} W under load\n", printable(profile.power->method), profile.power->idle_w,
             profile.power->compute_w);
}

Result<Profile> predicted_profile(Context& context, const ProfileArguments& arguments, const LoadedModel& loaded, Millis time,
                                  const Calibration& calibration) {
  Progress progress(context, "Predicting", 100);
  progress.advance_to(0, "regressions");
  TIDELINE_TRY(const std::unique_ptr<Predictor> predictor,
               make_predictor(calibration, arguments.predictor.empty() ? predictor_names().front() : arguments.predictor));
  return predict_profile(*loaded.engine, loaded.model, loaded.chain, loaded.sample, calibration, *predictor,
                         predictor_error(*predictor, calibration), measure_options(context, arguments, time, progress));
}

Result<Calibration> read_calibration(const ProfileArguments& arguments) {
  TIDELINE_TRY(const std::string text, read_source(arguments.predict, limits::kConfigFileBytesMax));
  TIDELINE_TRY(Calibration calibration, parse_calibration(text, source_name(arguments.predict)));
  if (arguments.model.threads != 1 && arguments.model.threads != calibration.threads)
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("--threads {}: {} was calibrated with {} threads; calibrate that host with --threads {}",
                    arguments.model.threads, printable(arguments.predict, 400), calibration.threads, arguments.model.threads)};
  return calibration;
}

Status profile_in_background(Context& context, ProfileArguments arguments, Millis time, const std::vector<std::string>& codecs) {
  if (arguments.out.empty()) CLI::refuse("--background", "does not print the profile: add --out FILE");
  if (arguments.check || !arguments.predict.empty()) CLI::refuse("--background", "cannot be combined with --check or --predict");
  // A short profile that is timed by wall clock keeps the node's priority, because the full one is checked against it. Priorities
  // are per thread, so only the process's out-of-memory score changes.
  if (time <= kShortProfileTime && (arguments.model.threads > 1 || (!arguments.device.empty() && arguments.device != "cpu")))
    std::thread(give_way).join();
  else
    give_way();
  // With a ceiling of its own, the engine frees spare memory before the node has to end this process.
  constexpr Bytes kIdleNodeHeapBytes = 16'000'000;
  if (arguments.memory_bytes >= kMemoryCeilingMin && arguments.device == "cpu")
    set_memory_ceiling(arguments.memory_bytes - kIdleNodeHeapBytes);
  arguments.model.needs_labels = false;
  TIDELINE_TRY(const LoadedModel loaded, load_model(arguments.model, {.cancel = context.interrupted}));
  TIDELINE_TRY(const auto engine, make_engine({.threads = loaded.engine->threads()}, arguments.device));
  Progress unseen(context, "", 100);
  MeasureOptions options = measure_options(context, arguments, time, unseen, codecs);
  options.progress = told_in_lines();
  TIDELINE_TRY(Profile result, measure_model(*engine, loaded, options));
  TIDELINE_CHECK_OK(add_power(context, loaded, time, arguments.memory_bytes, result));
  return write_file_atomic(arguments.out, write_profile(result));
}

Status profile_on_nodes(Context& context, const ProfileArguments& arguments, Millis time) {
  if (!arguments.out.empty() || arguments.check || arguments.background || !arguments.predict.empty())
    CLI::refuse("--cluster",
                "profiles on the nodes and stores the profiles next to the cluster file: remove --out, --check, --predict and "
                "--background");
  TIDELINE_TRY(std::vector<std::string> codecs, codecs_of(arguments));
  if (codecs.empty()) CLI::refuse("--codecs", "nodes always measure the default codecs: `none` cannot be used with --cluster");
  return profile_nodes(context, {.model = arguments.model,
                                 .cluster = arguments.cluster,
                                 .nodes = arguments.nodes,
                                 .codecs = arguments.codecs.empty() ? std::vector<std::string>() : std::move(codecs),
                                 .time = time});
}

Status profile(Context& context, ProfileArguments arguments) {
  TIDELINE_TRY(const Millis time, parse_seconds(arguments.time));
  if (arguments.workers && (arguments.model.has_threads || !arguments.cluster.empty() || !arguments.predict.empty() ||
                            (!arguments.device.empty() && arguments.device != "cpu")))
    CLI::refuse("--workers", "cannot be combined with --threads, --cluster, --predict or an accelerator");
  // As the node that the profile is for.
  if (!arguments.model.has_threads && !arguments.background) arguments.model.threads = usual_threads(arguments.device);
  if (!arguments.memory.empty()) {
    if (!arguments.cluster.empty() || arguments.check || !arguments.predict.empty())
      CLI::refuse("--memory", "cannot be combined with --cluster, --check or --predict");
    TIDELINE_TRY(arguments.memory_bytes, parse_memory(arguments.memory));
  }
  if (!arguments.cluster.empty()) TIDELINE_CHECK_OK(use_config_beside(caller_of(context), arguments.model));
  TIDELINE_TRY(const FoundConfig found, FoundConfig::find(without_results(caller_of(context)), arguments.model));
  if (!arguments.cluster.empty()) return profile_on_nodes(context, arguments, time);
  if (context.credentials) CLI::refuse("--trust", "needs --cluster FILE");
  if (!arguments.nodes.empty()) CLI::refuse("--node", "needs --cluster FILE");
  TIDELINE_TRY(const std::vector<std::string> codecs, codecs_of(arguments));
  if (arguments.background) return profile_in_background(context, arguments, time, codecs);
  if (arguments.predict.empty() && !arguments.predictor.empty())
    return Error{ErrorCode::kInvalidArgument, "--predictor needs the host's calibration: add --predict FILE"};
  std::optional<Calibration> calibration;
  if (!arguments.predict.empty()) {
    TIDELINE_TRY(calibration, read_calibration(arguments));
  }
  TIDELINE_TRY(LoadedModel loaded, load_model(arguments.model, StepBar(context).control()));
  TIDELINE_CHECK_OK(load_variants(loaded, arguments.model, 0, StepBar(context).control()));
  TIDELINE_TRY(const auto engine, make_engine({.threads = loaded.engine->threads()}, arguments.device));
  const auto profile_of = [&](const LoadedModel& model) -> Result<Profile> {
    Profile own;
    if (calibration) {
      TIDELINE_TRY(own, predicted_profile(context, arguments, model, time, *calibration));
      own.made_up_inputs = model.made_up_inputs;
    } else {
      Progress progress(context, model.variant.empty() ? "Measuring" : "Measuring " + model.variant, 100);
      TIDELINE_TRY(own, measure_model(*engine, model, measure_options(context, arguments, time, progress, codecs)));
      TIDELINE_CHECK_OK(
          add_input_sizes(*engine, model, arguments.model.input, measure_options(context, arguments, time, progress), own));
      if (model.variant.empty()) TIDELINE_CHECK_OK(add_power(context, model, time, arguments.memory_bytes, own));
    }
    add_reach(model, own);
    return own;
  };
  TIDELINE_TRY(Profile result, profile_of(loaded));
  if (calibration && calibration->engine != loaded.engine->version() && !context.quiet)
    fmt::print(stderr, "note: calibrated with {}, but the operator fusion is that of {}: versions may fuse differently\n",
               printable(calibration->engine), loaded.engine->version());
  for (const LoadedVariant& variant : loaded.variants) {
    TIDELINE_TRY(Profile own, profile_of(*variant.loaded));
    set_variant_profile(result, variant.name, variant.accuracy, std::move(own));
  }
  note_made_up(context, loaded.made_up_inputs);
  print_note(context, loaded.width_note);
  if (!arguments.out.empty()) TIDELINE_CHECK_OK(write_file_atomic(arguments.out, write_profile(result)));
  const bool json = context.output == Output::kJson;
  if (!json) {
    print_table(context, block_table(result));
    if (is_prose(context)) {
      print_exits(context, result);
      print_codecs(context, result, !arguments.codecs.empty());
      print_summary(result);
      for (const Profile& variant : result.variants)
        fmt::print("variant {}: {}, accuracy {}\n", variant.variant, format_millis(variant.whole), variant.accuracy);
      print_power(result);
    }
    if (!arguments.out.empty() && !context.quiet) fmt::print(stderr, "wrote {}\n", printable(arguments.out, 400));
  }
  nlohmann::json document;
  if (json) document = nlohmann::json::parse(write_profile(result));
  if (arguments.check) {
    std::optional<Progress> progress(std::in_place, context, "Checking", 100);
    const auto check = check_profile(*engine, loaded.model, loaded.chain, loaded.sample, result, kCheckSegments,
                                     measure_options(context, arguments, time, *progress));
    if (!check) return check.error();
    const auto exits = check_exits(*engine, loaded, result,
                                   {.time = time, .seed = arguments.seed, .cancel = &context.interrupted, .progress = {}});
    progress.reset();
    if (!exits) return exits.error();
    if (json) {
      document = {{"profile", std::move(document)}, {"check", check_json(*check)}};
      for (const ExitCheck& exit : *exits) {
        nlohmann::json entry = check_json(exit.check);
        entry["output"] = exit.output;
        document["check"]["exits"].push_back(std::move(entry));
      }
    } else {
      print_check(*check);
      for (const ExitCheck& exit : *exits)
        fmt::print("median error of {} random segments up to the exit {}: {:.1f} %\n", exit.check.segments.size(),
                   printable(exit.output, 48), 100 * exit.check.median_error);
    }
    double worst = check->median_error;
    for (const ExitCheck& exit : *exits) worst = std::max(worst, exit.check.median_error);
    // Of a prediction, how slow the host is as a whole is part of what was predicted.
    if (result.prediction && check->median_error_without_drift > kPredictedErrorMax) {
      context.exit_code = kExitThresholdMissed;
      fmt::print(stderr, "tideline: the median error is over {:.0f} %: calibrate for longer (--time), or measure the model\n",
                 100 * kPredictedErrorMax);
    } else if (!result.prediction && worst > kErrorMax) {
      context.exit_code = kExitThresholdMissed;
      fmt::print(stderr, "tideline: the median error is over {:.0f} %: increase --time, or use a less busy machine\n",
                 100 * kErrorMax);
    }
  }
  if (json) fmt::print("{}\n", document.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  return {};
}

}  // namespace

void add_profile_command(CLI::App& app, Context& context) {
  CLI::App* command = app.add_subcommand("profile", "Profile a model on this host: time per block and segment, and memory");
  const auto arguments = std::make_shared<ProfileArguments>();
  add_model_options(*command, arguments->model);
  command->add_option("--out", arguments->out, "Where to write the profile (docs/internals/formats/profile.md)")
      ->type_name("FILE");
  command->add_option("--time", arguments->time, "Approximate profiling time")->capture_default_str()->type_name("DURATION");
  command->add_option("--seed", arguments->seed, "Random seed for the segments to measure")
      ->capture_default_str()
      ->type_name("N");
  command
      ->add_option(
          "--codecs", arguments->codecs,
          fmt::format("Codecs to measure at every cut, including their effect on the result: none, all, or names "
                      "(docs/internals/codecs.md); not limited by --time. Default: {} within --time, smallest cuts first. "
                      "With these, a model that takes images is also measured in {}",
                      fmt::join(measured_codecs(), ","), kDefaultJpegCodec))
      ->delimiter(',')
      ->check(is_codec({"none", "all"}))
      ->type_name("NAME,...");
  command->add_flag(
      "--check", arguments->check,
      fmt::format("Measure {} random segments afterwards and compare; exit code {} when the median error is over {:.0f} %",
                  kCheckSegments, kExitThresholdMissed, 100 * kErrorMax));
  command
      ->add_option("--predict", arguments->predict,
                   "Predict the times from this host calibration (tideline calibrate) instead of measuring them; the host need "
                   "not have run the model. Omits codecs and power; --check then compares with this host")
      ->type_name("FILE")
      ->excludes("--codecs");
  command
      ->add_option("--cluster", arguments->cluster,
                   "Profile on the nodes of this cluster, alongside their other work, and store the profiles in FILE.profiles, "
                   "where run, plan and fleet find them")
      ->type_name("FILE");
  command->add_option("--node", arguments->nodes, "With --cluster: only this node (repeatable)")->type_name("NAME")->take_all();
  add_device_option(*command, arguments->device)->excludes("--cluster")->excludes("--predict");
  command
      ->add_option("--memory", arguments->memory,
                   "Measure the model in pieces if it needs more than this (default: three quarters of the host's memory)")
      ->type_name("SIZE");
  command
      ->add_option("--workers", arguments->workers, "Measure the speeds of a node with so many workers (default: one per core)")
      ->check(CLI::Range(1, limits::kEngineThreadsMax))
      ->type_name("N");
  command->add_flag("--background", arguments->background,
                    "Run at the lowest CPU priority; print progress lines instead of tables");
  std::vector<std::string> predictors;
  for (const std::string_view name : predictor_names()) predictors.emplace_back(name);
  command
      ->add_option("--predictor", arguments->predictor,
                   "Prediction method: kernels (the default), or the regressions of the Neurosurgeon paper for comparison")
      ->check(CLI::IsMember(predictors));
  add_output_option(*command, context, true);
  command->footer(
      "Examples:\n"
      "  tideline profile resnet50.onnx --out pi.profile.json\n"
      "  tideline profile resnet50.onnx --cluster cluster.yaml --node gw1\n"
      "  tideline profile resnet50.onnx --predict pi.calibration.json --out pi.profile.json\n"
      "  tideline profile det.onnx --shape x=1,3,640,640 --threads 2 --check\n"
      "  tideline profile det.onnx --shape x=1,3,640,640 --codecs fp16,int8,int8c --out pi.profile.json\n"
      "  tideline profile cls.onnx --config model.yaml --input photo.jpg -o json");
  add_trust_option(*command, context);
  on_run(*command, context, [&context, arguments]() -> Status {
    TIDELINE_CHECK_OK(fetch_model(context, arguments->model.model));
    return profile(context, *arguments);
  });
}

}  // namespace tideline::app
