#include "control/coordinator/task_runner.h"

#include "planning/fleet/site_schedule.h"

namespace tideline::fleet {

TaskRunner::TaskRunner(Setup setup) : setup_(std::move(setup)) {
  for (std::size_t i = 0; i < setup_.task.sources.size() && !setup_.cameras; ++i)
    sources_.push_back(
        std::make_shared<TaskSource>(setup_.task, i, setup_.inputs, setup_.feed, setup_.transport, *setup_.cluster));
}

Result<std::shared_ptr<TaskRunner>> TaskRunner::start(Setup asked, std::vector<SourcePlan> ways, const CancelToken& cancel) {
  std::shared_ptr<TaskRunner> runner(new TaskRunner(std::move(asked)));
  const Setup& setup = runner->setup_;
  for (std::size_t i = 0; i < ways.size(); ++i) TIDELINE_CHECK_OK(runner->deploy(i, ways[i], cancel));
  runner->ways_ = std::move(ways);
  // What failed elsewhere says nothing of how it is here.
  setup.tally->begins();
  const SteadyTime start = std::chrono::steady_clock::now();
  for (std::size_t i = 0; i < runner->sources_.size(); ++i) {
    TIDELINE_TRY(auto stream,
                 runner->sources_[i]->stream(setup.pool, start, {.number = setup.number + i, .periodic = setup.periodic},
                                             runner->sink(), runner->stop_));
    runner->streams_.push_back(std::move(stream));
  }
  return runner;
}

Status TaskRunner::deploy(std::size_t source, const SourcePlan& way, const CancelToken& cancel) {
  if (setup_.cameras) return setup_.cameras->deploy(source, way.plan, way.shares, *setup_.cluster, cancel);
  return sources_[source]->deploy(setup_.loaded, way.plan, way.shares, cancel);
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
    TIDELINE_CHECK_OK(deploy(i, ways[i], cancel));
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

// What is under way may end after the runner.
RequestSink TaskRunner::sink() const {
  RequestSink sink = sink_of(setup_.task, setup_.tally, setup_.use, setup_.cluster);
  sink.failed = [failed = std::move(sink.failed), lost = lost_](const Error& error) {
    failed(error);
    if (error.code == ErrorCode::kNotFound) *lost = true;
  };
  return sink;
}

RequestSink sink_of(const FleetTask& task, std::shared_ptr<TaskTally> tally, std::shared_ptr<UseTally> use,
                    std::shared_ptr<const Cluster> cluster) {
  return {.answered =
              [tally, use = std::move(use), cluster = std::move(cluster), deadline = task.deadline](
                  Millis latency, const RunAnswer& answer, bool) {
                tally->answered(latency, deadline);
                add_use(*cluster, answer, [&](bool is_link, std::size_t index, double amount) {
                  use->add(is_link ? link_name(*cluster, index) : cluster->nodes[index].name, amount);
                });
              },
          .failed = [tally](const Error& error) { tally->failed(error); },
          .dropped = [tally](std::uint64_t count) { tally->dropped(count); }};
}

}  // namespace tideline::fleet
