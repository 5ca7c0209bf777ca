#include "control/coordinator/task_runner.h"

#include <algorithm>

namespace tideline::fleet {

TaskRunner::TaskRunner(Setup setup, const std::vector<SourcePlan>& ways) : setup_(std::move(setup)) {
  for (std::size_t i = 0; i < setup_.task.sources.size() && !setup_.cameras; ++i) {
    const auto replicas = static_cast<std::size_t>(std::ranges::count(ways, i, &SourcePlan::source));
    sources_.push_back(
        std::make_shared<TaskSource>(setup_.task, i, replicas, setup_.inputs, setup_.feed, setup_.transport, *setup_.cluster));
  }
}

Result<std::shared_ptr<TaskRunner>> TaskRunner::deploy(Setup setup, std::vector<SourcePlan> ways, const CancelToken& cancel) {
  std::shared_ptr<TaskRunner> runner(new TaskRunner(std::move(setup), ways));
  for (const SourcePlan& way : ways) TIDELINE_CHECK_OK(runner->deploy_source(way, cancel));
  runner->ways_ = std::move(ways);
  return runner;
}

Status TaskRunner::deploy_source(const SourcePlan& way, const CancelToken& cancel) {
  const NodeShares shares = setup_.with_shares ? way.shares : NodeShares{};
  if (setup_.cameras) return setup_.cameras->deploy(way.source, way.plan, shares, *setup_.cluster, cancel);
  return sources_[way.source]->deploy(way.replica, setup_.loaded, way.plan, shares, cancel);
}

Status TaskRunner::start(SteadyTime at, const SourceTiming& timing) {
  is_started_ = true;
  SourceTiming own = timing;
  for (const auto& source : sources_) {
    TIDELINE_TRY(auto stream, source->stream(setup_.pool, at, own, sink(), stop_));
    streams_.push_back(std::move(stream));
    ++own.number;
  }
  return {};
}

bool TaskRunner::is_sending() const {
  return std::any_of(streams_.begin(), streams_.end(), [](const auto& stream) { return !stream->wait_for(Nanos(0)); });
}

TaskRunner::~TaskRunner() {
  stop();
  stop_.cancel();
}

void TaskRunner::stop() {
  for (const auto& stream : streams_) stream->stop();
}

Status TaskRunner::change(std::vector<SourcePlan> ways, bool anew, const CancelToken& cancel) {
  if (anew) *lost_ = false;
  for (std::size_t i = 0; i < ways.size(); ++i) {
    if (ways_[i] == ways[i] && !anew) continue;
    TIDELINE_CHECK_OK(deploy_source(ways[i], cancel));
    ways_[i] = std::move(ways[i]);
  }
  return {};
}

std::vector<GateCount> TaskRunner::gates() const {
  if (setup_.cameras) return setup_.cameras->gates();
  std::vector<GateCount> sum;
  for (const auto& source : sources_) add_counts(sum, source->gates());
  return sum;
}

std::vector<std::string> TaskRunner::notes() const {
  if (setup_.cameras) return setup_.cameras->notes();
  std::vector<std::string> all;
  for (const auto& source : sources_)
    for (std::string& note : source->notes())
      if (std::find(all.begin(), all.end(), note) == all.end()) all.push_back(std::move(note));
  return all;
}

// What is under way may end after the runner.
RequestSink TaskRunner::sink() const {
  RequestSink sink = setup_.sink;
  sink.failed = [failed = std::move(sink.failed), lost = lost_](const Error& error) {
    failed(error);
    if (error.code == ErrorCode::kNotFound) *lost = true;
  };
  return sink;
}

}  // namespace tideline::fleet
