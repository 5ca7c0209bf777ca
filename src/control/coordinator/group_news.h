// GroupNews: makes counts and events of the answers of a task's group, which come from the node at its source or from this
// program. Thread-safe.
#pragma once

#include <memory>
#include <mutex>
#include <string>

#include "control/coordinator/result_format.h"
#include "control/coordinator/site_streams.h"
#include "control/tasks/task_source.h"
#include "planning/fleet/fleet.h"
#include "runtime/gating/gate_counts.h"
#include "runtime/multiview/group_answers.h"
#include "runtime/pipeline/frame_feed.h"

namespace tideline::fleet {

class GroupNews final : public SiteStreams::Listener {
 public:
  struct Setup {
    FleetTask task;
    const GroupModel& model;
    const LoadedModel& behind;  // as it was planned
    const ModelInputs& inputs;  // its publisher
    const Cluster& cluster;
    RequestSink sink;
  };
  // What `setup` refers to must outlive it. `output`: of load_group_output().
  GroupNews(Setup setup, const LoadedModel& output);

  // `response`: a group_response(). `id`: of the event, when it has one already.
  Status answered(const FrameInfo& frame, InferResponse& response, Millis latency, const std::string& id = "");
  // Nobody answers.
  void is_away(const Error& why);

  // Of the results that a node stores for this group.
  const ResultFormat& format() const { return format_; }
  void set_kept_by_node(bool is_kept);
  Status take(std::uint64_t run, const wire::StreamAnswer& answer, std::span<const std::byte> payload) override;
  void hear(const Result<wire::StreamNews::Stream>& news) override;
  // The task is to be installed again.
  void has_lost();
  // Whether it is; once for each time.
  bool take_lost();

  FrameCounts counts() const;
  // Of each exit that has a threshold, in the order in which a request meets them.
  std::vector<GateCount> gates() const;

 private:
  // Why there is no answer; or which devices it lacks, and why.
  void note(bool is_away, std::string why);

  const Setup setup_;
  const std::vector<std::string> devices_;
  const ResultFormat format_;
  const EventSource events_;
  std::mutex publishing_;  // a source has one event at a time
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  FrameCounts counts_;
  std::vector<std::uint64_t> left_by_;  // requests, by GroupModel::exits
  bool is_kept_ = false;                // by a node
  bool is_lost_ = false;
};

}  // namespace tideline::fleet
