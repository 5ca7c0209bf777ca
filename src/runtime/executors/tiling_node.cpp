#include "runtime/executors/tiling_node.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/log.h"
#include "runtime/executors/cut_executor.h"

namespace tideline {

Plan NodePart::plan_along(const std::vector<std::string>& route) const {
  const auto top = static_cast<std::uint32_t>(route.size() / 2);
  std::vector<std::string> codecs(top, codec);
  codecs.resize(route.size() - 1, encodes_outputs ? codec : "raw");
  return {.planner = "tiles",
          .model_sha256 = chain->model_sha256,
          .chain_sha256 = chain->sha256,
          .route = route,
          .codecs = std::move(codecs),
          .segments = {{.at = top, .node = route[top], .first_block = 0, .last_block = chain->block_count() - 1}}};
}

TilingNode::TilingNode(Transport& transport, const Cluster& cluster, Setup setup)
    : transport_(transport), cluster_(cluster), setup_(std::move(setup)) {}

Status TilingNode::connect(const Control& control, DeployReport& report) {
  auto client = std::make_shared<ClusterClient>(transport_, cluster_, setup_.connect_timeout, setup_.owner);
  for (const PlanParts& part : setup_.pushed) TIDELINE_CHECK_OK(client->deploy_beside(part, control.cancel));
  const ClusterClient::Progress progress = push_progress(control);
  for (const NodePart& part : setup_.parts) {
    TIDELINE_TRY([[maybe_unused]] const std::uint32_t number,
                 client->deploy_beside(*part.model, *part.chain, part.plan_along(setup_.route), control.cancel, progress, report,
                                       part.staying, setup_.shares));
  }
  const MutexLock lock(mutex_);
  client_.swap(client);
  return {};
}

Status TilingNode::deploy(const Control& control, DeployReport& report) {
  Status connected = connect(control, report);
  if (!connected) health_.report_failure(connected.error());
  return connected;
}

Status TilingNode::reconnect(const CancelToken& stop) {
  DeployReport report;
  TIDELINE_CHECK_OK(connect({.cancel = stop}, report));
  log(LogLevel::kInfo, fmt::format("node '{}' is back", setup_.name));
  return {};
}

std::optional<Error> TilingNode::failure() const {
  const MutexLock lock(mutex_);
  return client_ ? std::nullopt : health_.failure();
}

Result<RunAnswer> TilingNode::run(std::size_t part, const std::vector<TensorView>& inputs, RunRequest request, Drop drop) {
  // The last owner closes the connections, after the locks.
  std::shared_ptr<ClusterClient> client;
  {
    const MutexLock lock(mutex_);
    if (!client_) return health_.failure().value_or(Error{});
    client = client_;
  }
  request.plan = static_cast<std::uint32_t>(part + 1);
  Result<RunAnswer> answer = client->run(inputs, request);
  const MutexLock lock(mutex_);
  if (answer) {
    health_.report_success();
    return answer;
  }
  if (client == client_ && !request.cancel.cancelled() && (may_have_lost_plan(answer.error()) || drop == Drop::kOnAnyError)) {
    client_ = nullptr;
    health_.report_failure(answer.error());
    log(LogLevel::kWarning, fmt::format("node '{}' failed: {}", setup_.name, answer.error().message));
  }
  return answer;
}

void TilingNode::recover_now() {
  const MutexLock lock(mutex_);
  if (!client_) health_.check_now();
}

Status TilingNode::await(SteadyTime deadline, const CancelToken& cancel) {
  const bool has_ended = health_.await(deadline, cancel);
  const std::optional<Error> error = failure();
  if (!error) return {};
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  if (has_ended) return *error;
  return Error{ErrorCode::kDeadlineExceeded,
               fmt::format("node '{}' did not recover before the deadline: {}", setup_.name, error->message)};
}

}  // namespace tideline
