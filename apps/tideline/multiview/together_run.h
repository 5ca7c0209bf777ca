// What `tideline together` has asked a group, and how that is printed.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "command.h"
#include "runtime/multiview/group_reference.h"
#include "runtime/multiview/group_result.h"

namespace tideline::app {

class GroupRun {
 public:
  GroupRun(const GroupModel& model, std::vector<std::string> devices, bool is_verified);

  // `response`: a group_response(). `latency`: from the arrival of the frame set.
  void add(const std::string& moment, const InferResponse& response, Millis latency);
  void add(const GroupReference::Verdict& verdict);
  // A result whose images could not be fetched for --verify.
  void add_unverified() { ++unverified_; }
  // A frame set of files that has no result.
  void add_failure(const std::string& moment, const Error& error);
  std::size_t count() const { return count_; }
  const std::optional<Error>& first_failure() const { return first_failure_; }
  // Sets the exit code of a run that was wrong or incomplete.
  void print(Context& context, const std::vector<UnreadFile>& unread) const;

 private:
  struct One {
    std::string moment;
    std::size_t exit = 0;
    std::size_t best = 0;
    double probability = 0;
    std::vector<MissingNode> missing;
    std::string behind_failure;
    Millis latency{0};
  };
  bool is_right() const { return wrong_ == 0 && (count_ == 0 || unverified_ < count_); }
  void print_json(double latency_ms, const std::vector<UnreadFile>& unread) const;

  const GroupModel& model_;
  const std::vector<std::string> devices_;
  const bool is_verified_;
  std::size_t count_ = 0;
  std::deque<One> last_;              // of a run without end the last ones
  std::vector<std::size_t> left_;     // by exit
  std::vector<std::size_t> missing_;  // by device
  std::vector<std::string> why_;      // the last reason
  std::string behind_failure_;        // the same
  std::size_t fallback_exit_ = 0;     // that gave the result then
  Bytes score_bytes_ = 0;
  Bytes feature_bytes_ = 0;
  std::vector<std::pair<std::string, std::string>> failed_;  // frame set and error; the first ones
  std::optional<Error> first_failure_;
  std::size_t unverified_ = 0;
  std::size_t wrong_ = 0;
  double difference_ = 0;
};

}  // namespace tideline::app
