// GroupAnswers: applies the output section of model.yaml to a group's probabilities, so that its events are those of any other
// classifier. Not thread-safe.
//
//   TIDELINE_TRY(GroupAnswers answers, GroupAnswers::load(model, "ddnn.yaml", control));
//   TIDELINE_CHECK_OK(answers.apply(response, control.cancel));
#pragma once

#include <memory>
#include <string>

#include "models/load/load.h"
#include "models/load/unsplit.h"
#include "runtime/multiview/group_result.h"

namespace tideline {

class GroupAnswers {
 public:
  // Without an output section the best class is told. `config`: as GroupArguments has it.
  static Result<GroupAnswers> load(const GroupModel& model, const std::string& config, const Control& control);

  // The model that the answers are of: it reads probabilities.
  const LoadedModel& loaded() const { return *loaded_; }
  // Replaces the outputs of a group_response() by those of loaded().
  Status apply(InferResponse& response, const CancelToken& cancel);

 private:
  GroupAnswers(std::unique_ptr<LoadedModel> loaded, Unsplit steps) : loaded_(std::move(loaded)), steps_(std::move(steps)) {}
  std::unique_ptr<LoadedModel> loaded_;
  Unsplit steps_;
};

}  // namespace tideline
