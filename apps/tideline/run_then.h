// `--then` of `run` and `local run`: a second model on the crops of the first one's boxes, planned on the same cluster
// (docs/guides/second-model.md).
//
//   TIDELINE_TRY(const auto second, SecondRun::plan(context, arguments, loaded, chosen, cluster, find_profiles));
//   TIDELINE_TRY(const auto deployed, second->deploy(context, cluster, transport, settings));
//   ...   // run_requests()
//   second->finish(context);
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "command.h"
#include "control/api/run.h"
#include "core/platform/temp_folder.h"
#include "found_config.h"
#include "model_options.h"
#include "runtime/cascade/cascade.h"
#include "runtime/deploy/model_executor.h"

namespace tideline::app {

void add_then_options(CLI::App& command, ThenArguments& arguments);

// Writes a synthetic crop to the folder, to load and profile a model with, and returns its path.
Result<std::string> write_sample_crop(const TempFolder& folder);

class SecondRun {
 public:
  // Loads and plans the model. Null without --then. `cluster`: as it was read.
  static Result<std::unique_ptr<SecondRun>> plan(const Context& context, const RunArguments& arguments, const LoadedModel& first,
                                                 const PlanAnswer& first_plan, Cluster cluster, FindProfiles find_profiles);
  // Sets settings.then, for as long as the result is kept. That must not outlive this, `transport` or the nodes.
  Result<std::shared_ptr<void>> deploy(const Context& context, const Cluster& cluster, Transport& transport,
                                       RunSettings& settings);
  // Prints the counts on standard error. A crop that has failed sets the exit code, as a failed request does.
  void finish(Context& context) const;

 private:
  SecondRun(ThenArguments arguments, LoadedModel loaded) : arguments_(std::move(arguments)), loaded_(std::move(loaded)) {}
  void count(const InferResponse& response);

  const ThenArguments arguments_;
  LoadedModel loaded_;
  PlanAnswer chosen_;
  std::uint64_t results_ = 0;
  std::map<std::string, std::uint64_t> skipped_;  // by reason
  std::string last_failure_;
};

}  // namespace tideline::app
