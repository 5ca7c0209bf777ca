#include "control/frigate/offload.h"

#include <utility>

#include <fmt/format.h>

#include "control/lifecycle/reach_nodes.h"
#include "core/base/log.h"

namespace tideline::frigate {

Offload::Offload(TaskSpec task, NodeAccess access, Millis timeout, std::string name, std::function<bool()> is_unchanged)
    : task_(std::move(task)),
      access_(std::move(access)),
      timeout_(timeout),
      name_(std::move(name)),
      is_unchanged_(std::move(is_unchanged)) {
  health_.report_failure({ErrorCode::kDisconnected, "not deployed yet"});
  if (!health_.check_now())
    log(LogLevel::kError, fmt::format("{}: cannot start a thread, so the cluster will not be used", name_));
}

std::optional<Deployment::Answer> Offload::run(const std::vector<Tensor>& inputs) {
  if (!is_up()) return std::nullopt;
  auto answer = deployment_->run(inputs, timeout_, CancelToken::none());
  if (answer) {
    health_.report_success();
    return std::move(*answer);
  }
  // A bad input says nothing about the cluster.
  if (answer.error().code != ErrorCode::kInvalidArgument && health_.report_failure(answer.error())) {
    has_warned_ = true;
    log(LogLevel::kWarning, fmt::format("{}: falling back to this host: {}", name_, answer.error().message));
  }
  return std::nullopt;
}

Status Offload::try_cluster(const CancelToken& stop) {
  if (!deployment_) {
    const TaskCaller caller{.control = {.cancel = stop}, .access = access_};
    const Error changed{ErrorCode::kNotFound, "the model's files have changed since it was loaded"};
    if (!is_unchanged_()) return changed;
    // Profiling this host in their place would take the processor from the local runs at every attempt.
    TIDELINE_CHECK_OK(reach_all_nodes(task_, access_, stop));
    TIDELINE_TRY(Deployment opened, open_deployment(task_, caller));
    if (!is_unchanged_()) return changed;
    for (const std::string& note : opened.notes()) log(LogLevel::kInfo, fmt::format("{}: {}", name_, note));
    deployment_.emplace(std::move(opened));
  }
  const auto answer = deployment_->run(deployment_->sample(), timeout_, stop);
  return answer ? Status() : with_context(answer.error(), fmt::format("no result within {}", format_millis(timeout_)));
}

Status Offload::probe(const CancelToken& stop) {
  Status status = try_cluster(stop);
  if (status)
    log(LogLevel::kInfo, fmt::format("{}: running on the cluster", name_));
  else if (!stop.cancelled())
    log(has_warned_.exchange(true) ? LogLevel::kDebug : LogLevel::kWarning,
        fmt::format("{}: running on this host until the cluster responds: {}", name_, status.error().message));
  return status;
}

}  // namespace tideline::frigate
