// Translates DeploymentOptions into a TaskSpec.
#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/open_deployment.h"
#include "core/base/limits.h"
#include "core/platform/host.h"
#include "net/authority/renewer.h"
#include "planning/task/options.h"

namespace tideline {
namespace {

TaskSpec spec_of(const DeploymentOptions& options) {
  TaskSpec spec{.entry = kAtLibrary,
                .cluster = options.cluster,
                .profile_source = options.profiles_on_nodes ? ProfileSource::kNode : ProfileSource::kThisHost,
                .engine = local_engine(options.threads, options.concurrent_runs),
                .timeout = options.timeout,
                .dynamic_shapes = options.dynamic_shapes,
                .is_shared = options.is_shared};
  spec.inputs.model = {.model = options.model, .config = options.config, .shapes = options.shapes, .input = options.sample};
  spec.inputs.profile_seconds = options.profile_seconds;
  const auto set = [&](bool is_given, std::string_view name, const auto& value, std::string_view unit = "") {
    if (is_given) set_option(spec, name, fmt::format("{}{}", value, unit));
  };
  // The library allows both, and the cuts win.
  const bool has_cuts =
      !options.cuts.empty() || std::ranges::any_of(options.settings, [](const auto& entry) { return entry.first == "cuts"; });
  set(!has_cuts, "plan", options.plan);
  for (const std::uint32_t cut : options.cuts) set(true, "cuts", cut);
  for (const std::string& codec : options.codecs) set(true, "codecs", codec);
  for (const std::string& profile : options.profiles) set(true, "profiles", profile);
  set(options.tiles != "auto", "tiles", options.tiles);
  set(true, "keep_on_source", options.keep_on_source);
  set(true, "adapt", options.adapt);
  set(options.adapt, "switch_interval", options.switch_interval.count(), "ms");
  set(options.min_accuracy.has_value(), "min_accuracy", options.min_accuracy.value_or(0));
  set(options.deadline.has_value(), "deadline", std::min(options.deadline.value_or(Millis()), Millis::max()).count(), "ms");
  set(options.rate_per_s != 0, "rate", options.rate_per_s);
  for (const auto& [name, value] : options.settings) set(name != "plan" || !has_cuts, name, value);

  const auto refuse = [&](bool is_wrong, const char* why) {
    if (is_wrong) spec.bad_values.add(Error{ErrorCode::kInvalidArgument, why});
  };
  const bool is_local = options.cluster.empty();
  refuse(!(options.timeout.count() > 0), "a timeout must be above 0");
  refuse(is_local && options.profiles_on_nodes, "`profiles_on_nodes` needs `cluster`");
  refuse(is_local && !options.trust.empty(), "`trust` needs `cluster`");
  refuse(!options.open_to.empty() && (is_local || !options.trust.empty()), "`open_to` needs `cluster`, and no `trust`");
  refuse(!is_local && (options.threads != 0 || options.concurrent_runs != 1),
         "`threads` and `concurrent_runs` are for a model in this process: with a cluster, set them on its nodes");
  return spec;
}

}  // namespace

EngineOptions local_engine(int threads, int concurrent_runs) {
  return {.threads = threads == 0 ? std::min(allowed_cores(), limits::kEngineThreadsMax) : threads,
          .concurrent_runs = concurrent_runs,
          .is_elastic = threads == 0};
}

Result<Deployment> Deployment::open(const DeploymentOptions& options, const Control& control) {
  TaskCaller caller{.control = control};
  auto networks = parse_networks(options.open_to);
  if (!networks) return with_context(networks.error(), "`open_to`");
  caller.access.open_to = std::move(*networks);
  if (!options.trust.empty() && !options.cluster.empty()) {
    TIDELINE_TRY(caller.access.credentials, authority::open_renewing(options.trust));
  }
  Result<Deployment> opened = open_deployment(spec_of(options), caller);
  return opened ? std::move(opened) : respelled(opened.error(), kAtLibrary);
}

}  // namespace tideline
