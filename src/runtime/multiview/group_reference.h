// GroupReference: what a group must answer, by the unsplit model in this process with the same devices left out.
#pragma once

#include <memory>
#include <vector>

#include "runtime/multiview/group_executor.h"

namespace tideline {

class GroupReference {
 public:
  // `model` must outlive this.
  static Result<GroupReference> load(const GroupModel& model);

  struct Verdict {
    bool is_right = false;
    double difference = 0;  // the largest between two probabilities
  };
  // Whether the answer has that exit's numbers, and left where the rules say.
  Result<Verdict> judge(const Moment& pictures, const GroupResult& answer, const CancelToken& cancel);

 private:
  explicit GroupReference(const GroupModel& model) : model_(&model) {}
  // What each exit says with these devices.
  Result<std::vector<std::vector<double>>> run(const Moment& pictures, const std::vector<float>& present,
                                               const CancelToken& cancel);

  const GroupModel* model_;
  std::vector<std::unique_ptr<Session>> prepare_;  // of each device its input steps; null: none
  std::unique_ptr<Session> whole_;
};

}  // namespace tideline
