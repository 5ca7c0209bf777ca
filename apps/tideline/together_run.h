// What `tideline together` has asked a group, and how that is printed.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "command.h"
#include "runtime/multiview/device_group.h"
#include "runtime/multiview/group_reference.h"

namespace tideline::app {

class GroupRun {
 public:
  GroupRun(const GroupModel& model, std::vector<std::string> devices, bool is_verified);

  void add(const std::string& moment, DeviceGroup::Answer answer);
  void add(const GroupReference::Verdict& verdict);
  std::size_t count() const { return count_; }
  // Sets the exit code of a run that was wrong.
  void print(Context& context) const;

 private:
  struct One {
    std::string moment;
    DeviceGroup::Answer answer;
  };
  void print_json(double latency_ms) const;

  const GroupModel& model_;
  const std::vector<std::string> devices_;
  const bool is_verified_;
  std::size_t count_ = 0;
  std::deque<One> last_;              // of a run without end the last ones
  std::vector<std::size_t> left_;     // by exit
  std::vector<std::size_t> missing_;  // by device
  std::vector<std::string> why_;      // the last reason
  std::string behind_failure_;        // the same
  Bytes score_bytes_ = 0;
  Bytes feature_bytes_ = 0;
  std::size_t wrong_ = 0;
  double difference_ = 0;
};

}  // namespace tideline::app
