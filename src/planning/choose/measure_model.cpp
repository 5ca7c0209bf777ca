#include "planning/choose/measure_model.h"

#include <algorithm>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "core/codec/codec.h"
#include "core/codec/entropy_coded.h"
#include "core/platform/host.h"
#include "models/engine/devices.h"
#include "models/load/inputs.h"
#include "planning/choose/tile_offer.h"
#include "planning/cost/node_speeds.h"
#include "planning/measure/measure_exit.h"
#include "planning/measure/speeds_bench.h"

namespace tideline {
namespace {

// Of the time and the progress, what all exits together get.
constexpr double kExitsShare = 0.25;

// Those of gates that have no accuracy have 1.
std::vector<std::pair<const Chain*, double>> exits_of(const LoadedModel& loaded) {
  std::vector<std::pair<const Chain*, double>> exits;
  for (const LoadedExit& exit : loaded.exits) exits.emplace_back(&exit.chain, exit.accuracy);
  for (const LoadedGate& gate : loaded.exit_gates)
    if (std::none_of(exits.begin(), exits.end(), [&](const auto& one) { return one.first->exit == gate.chain.exit; }))
      exits.emplace_back(&gate.chain, 1);
  return exits;
}

// With the codecs that apply only to such a model, if the caller has asked for all the usual ones.
MeasureOptions with_model_codecs(MeasureOptions options, const Chain& chain) {
  const auto has = [&](std::string_view name) {
    return std::find(options.codecs.begin(), options.codecs.end(), name) != options.codecs.end();
  };
  if (!std::all_of(measured_codecs().begin(), measured_codecs().end(), has)) return options;
  if (chain.input && !has(kDefaultJpegCodec)) options.codecs.emplace_back(kDefaultJpegCodec);
  if (has_entropy_coded_cut(chain) && !has(kRangeCodec)) options.codecs.emplace_back(kRangeCodec);
  return options;
}

}  // namespace

Result<Profile> measure_model(Engine& engine, const LoadedModel& loaded, const MeasureOptions& options) {
  const std::vector<std::pair<const Chain*, double>> exits = exits_of(loaded);
  const double share = exits.empty() ? 0 : kExitsShare;
  const auto report = [&](double done, std::string_view what) {
    if (options.progress) options.progress(done, what);
  };
  MeasureOptions part = with_model_codecs(options, loaded.chain);
  part.time = options.time * (1 - share);
  part.progress = [&](double done, std::string_view what) { report(done * (1 - share), what); };
  TIDELINE_TRY(Profile profile, measure_profile(engine, loaded.model, loaded.chain, loaded.sample, part));
  if (profile.codecs.empty()) part.codecs.clear();
  profile.made_up_inputs = loaded.made_up_inputs;
  profile.accuracy = loaded.accuracy.value_or(1);
  const auto count = static_cast<double>(exits.size());
  part.time = options.time * share / std::max(count, 1.0);
  for (std::size_t i = 0; i < exits.size(); ++i) {
    report(1 - share + share * static_cast<double>(i) / count, "exits");
    const auto& [chain, accuracy] = exits[i];
    TIDELINE_TRY(ExitProfile measured, measure_exit(engine, loaded.model, *chain, loaded.sample, profile, part));
    measured.accuracy = accuracy;
    profile.exits.push_back(std::move(measured));
  }
  if (engine.threads() == 1 && engine.device() == "cpu")
    TIDELINE_CHECK_OK(add_speeds(engine, loaded.model, loaded.chain, loaded.sample, options, profile));
  report(1, "");
  return profile;
}

Status add_input_sizes(Engine& engine, const LoadedModel& loaded, const std::string& folder, MeasureOptions options,
                       Profile& profile) {
  if (!takes_any_size(loaded.model.graph(), loaded.chain) || !is_folder(folder)) return {};
  TIDELINE_TRY(const std::vector<std::string> files, input_files(loaded, folder));
  std::map<Bytes, std::string> by_size;
  for (const std::string& file : files) {
    const auto input = read_input(loaded, file);
    if (!input) continue;
    Bytes bytes = 0;
    for (const Tensor& tensor : *input) bytes += tensor.data.size();
    if (bytes > 0) by_size.emplace(bytes, file);
  }
  constexpr double kShareOfEach = 0.05;
  options.time *= kShareOfEach;
  Bytes last = 0;
  for (const auto& [bytes, file] : by_size) {
    if (bytes < 2 * last && bytes != by_size.rbegin()->first) continue;
    last = bytes;
    if (bytes == profile.cuts.front().bytes) continue;
    TIDELINE_TRY(const std::vector<Tensor> input, read_input(loaded, file));
    TIDELINE_TRY(SizeProfile size, measure_size(engine, loaded.model, loaded.chain, input, options));
    profile.sizes.push_back(std::move(size));
  }
  return {};
}

bool has_entropy_coded_cut(const Chain& chain) {
  const auto is_marked = [](const TensorSpec& tensor) { return tensor.name.starts_with(kEntropyCodedTensor); };
  return std::ranges::any_of(chain.cuts, [&](const Cut& cut) { return std::ranges::any_of(cut.tensors, is_marked); });
}

const std::vector<std::string>& measured_codecs() {
  static const std::vector<std::string> codecs{"fp16", "int8c", "int8c+zstd"};
  return codecs;
}

Result<Profile> measure_here(const LoadedModel& loaded, const Node& node, Millis time, const std::vector<std::string>& codecs,
                             const Control& control) {
  const int threads = node.threads;
  TIDELINE_TRY(const auto engine, make_engine({.threads = threads}, node.device));
  constexpr std::size_t kSteps = 100;
  const std::string step = engine->device() != "cpu" ? fmt::format("Measuring ({})", engine->device())
                                                     : fmt::format("Measuring ({} thread{})", threads, threads == 1 ? "" : "s");
  MeasureOptions options{.time = time, .codecs = codecs, .cancel = &control.cancel};
  if (uses_idle_cores(node) && node.workers > 1) options.workers = std::min(allowed_cores(), limits::kEngineThreadsMax);
  options.progress = [&](double done, std::string_view what) {
    control.report({step, static_cast<std::size_t>(std::clamp(done, 0.0, 1.0) * kSteps), kSteps, what});
  };
  TIDELINE_TRY(Profile profile, measure_model(*engine, loaded, options));
  add_reach(loaded, profile);
  return profile;
}

}  // namespace tideline
