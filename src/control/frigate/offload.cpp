#include "control/frigate/offload.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "net/client/client.h"
#include "net/transport/tls.h"
#include "planning/choose/read_inputs.h"

namespace tideline::frigate {
namespace {

constexpr std::chrono::seconds kNodeTimeout{3};

// A deployment profiles this host in place of an unreachable node. That would take the processor from the local runs at every
// attempt, and the plan would treat a server as no faster than this host.
Status reach_all_nodes(const TaskSpec& task, const TaskCaller& caller) {
  const CancelToken& cancel = caller.control.cancel;
  TIDELINE_TRY(const Cluster cluster, read_cluster(task.cluster));
  const auto transport = make_node_transport(caller.credentials);
  ClusterClient client(*transport, cluster, kNodeTimeout);
  for (std::size_t node = 0; node < cluster.nodes.size() && !cancel.cancelled(); ++node) {
    if (client.peer(node, {deadline_in(kNodeTimeout), cancel})) continue;
    // It may be reachable through other nodes only.
    if (const auto status = client.status(node, deadline_in(kNodeTimeout)); !status) return status.error();
  }
  return {};
}

}  // namespace

Offload::Offload(TaskSpec task, std::shared_ptr<trust::Credentials> credentials, Millis timeout, std::string name)
    : task_(std::move(task)), credentials_(std::move(credentials)), timeout_(timeout), name_(std::move(name)) {
  schedule_probe({});
}

Offload::~Offload() {
  stop_.cancel();
  pool_.finish();
}

std::optional<Deployment::Answer> Offload::run(const std::vector<Tensor>& inputs) {
  if (!is_up_) return std::nullopt;
  auto answer = deployment_->run(inputs, timeout_, stop_);
  if (answer) return std::move(*answer);
  // A bad input says nothing about the cluster.
  if (answer.error().code != ErrorCode::kInvalidArgument && is_up_.exchange(false)) {
    log(LogLevel::kWarning, fmt::format("{}: falling back to this host: {}", name_, answer.error().message));
    has_warned_ = true;
    schedule_probe(std::chrono::steady_clock::now() + backoff_.next());
  }
  return std::nullopt;
}

void Offload::schedule_probe(SteadyTime at) {
  if (!pool_.post([this] { probe(); }, at) && !stop_.cancelled())
    log(LogLevel::kError, fmt::format("{}: cannot start a thread, so the cluster will not be used", name_));
}

Status Offload::try_cluster() {
  if (!deployment_) {
    const TaskCaller caller{.control = {.cancel = stop_}, .credentials = credentials_};
    TIDELINE_CHECK_OK(reach_all_nodes(task_, caller));
    TIDELINE_TRY(Deployment opened, open_deployment(task_, caller));
    for (const std::string& note : opened.notes()) log(LogLevel::kInfo, fmt::format("{}: {}", name_, note));
    deployment_.emplace(std::move(opened));
  }
  const auto answer = deployment_->run(deployment_->sample(), timeout_, stop_);
  return answer ? Status() : with_context(answer.error(), fmt::format("no result within {}", format_millis(timeout_)));
}

void Offload::probe() {
  Status status = Error{ErrorCode::kOverloaded, "out of memory or threads"};
  guarded("probing the cluster", [&] { status = try_cluster(); });
  if (stop_.cancelled()) return;
  if (status) {
    log(LogLevel::kInfo, fmt::format("{}: running on the cluster", name_));
    backoff_.reset();
    is_up_ = true;
    return;
  }
  log(std::exchange(has_warned_, true) ? LogLevel::kDebug : LogLevel::kWarning,
      fmt::format("{}: running on this host until the cluster responds: {}", name_, status.error().message));
  schedule_probe(std::chrono::steady_clock::now() + backoff_.next());
}

}  // namespace tideline::frigate
