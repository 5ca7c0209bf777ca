// GroupAnswers: what a group says, as answers of any other model are told: classes with their names, by the output section of
// model.yaml. Not thread-safe.
//
//   TIDELINE_TRY(GroupAnswers answers, GroupAnswers::load(model, "ddnn.yaml", control));
//   TIDELINE_TRY(const RunAnswer told, answers.told(answer, control.cancel));
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "models/load/load.h"
#include "models/load/unsplit.h"
#include "net/client/report.h"
#include "runtime/multiview/device_group.h"

namespace tideline {

class GroupAnswers {
 public:
  // Without an output section the best class is told. `config`: as GroupArguments has it.
  static Result<GroupAnswers> load(const GroupModel& model, const std::string& config, const Control& control);

  // The model that the answers are of: it reads probabilities.
  const LoadedModel& loaded() const { return *loaded_; }
  Result<RunAnswer> told(const DeviceGroup::Answer& answer, const CancelToken& cancel);

 private:
  GroupAnswers(std::unique_ptr<LoadedModel> loaded, Unsplit steps) : loaded_(std::move(loaded)), steps_(std::move(steps)) {}
  std::unique_ptr<LoadedModel> loaded_;
  Unsplit steps_;
  std::vector<std::string> early_exits_;  // the outputs of GroupModel::exits but the last
};

}  // namespace tideline
