#include "runtime/executors/tiling_node.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "runtime/executors/cut_executor.h"

namespace tideline {
namespace {

constexpr std::chrono::milliseconds kFirstRedeploy{200};
constexpr std::chrono::milliseconds kLongestRedeploy{10'000};

}  // namespace

TilingNode::TilingNode(Transport& transport, const Cluster& cluster, Setup setup)
    : transport_(transport), cluster_(cluster), setup_(std::move(setup)), backoff_(kFirstRedeploy, kLongestRedeploy) {}

Result<std::shared_ptr<ClusterClient>> TilingNode::connect(const Control& control, DeployReport& report) const {
  auto client = std::make_shared<ClusterClient>(transport_, cluster_, setup_.connect_timeout);
  const ClusterClient::Progress progress = push_progress(control);
  for (const NodePart& part : setup_.parts) {
    const Chain& chain = *part.chain;
    const Plan plan{.planner = "tiles",
                    .model_sha256 = chain.model_sha256,
                    .chain_sha256 = chain.sha256,
                    .route = setup_.route,
                    .segments = {{.at = static_cast<std::uint32_t>(setup_.route.size() / 2),
                                  .node = setup_.name,
                                  .first_block = 0,
                                  .last_block = chain.block_count() - 1}}};
    TIDELINE_TRY([[maybe_unused]] const std::uint32_t number,
                 client->deploy_beside(*part.model, chain, plan, control.cancel, progress, report, part.staying, setup_.shares));
  }
  return client;
}

Status TilingNode::deploy(const Control& control, DeployReport& report) {
  Result<std::shared_ptr<ClusterClient>> client = Error{ErrorCode::kOverloaded, "[tiles] out of memory or threads"};
  try {
    client = connect(control, report);
  } catch (const std::exception&) {
    report_exception("deploying tiles");
  }
  const MutexLock lock(mutex_);
  is_recovering_ = false;
  changed_.notify_all();
  if (!client) {
    fail(client.error());
    return client.error();
  }
  client_ = std::move(*client);
  return {};
}

void TilingNode::fail(const Error& error) {
  failure_ = error;
  retry_at_ = deadline_in(backoff_.next());
}

std::optional<Error> TilingNode::failure() const {
  const MutexLock lock(mutex_);
  return client_ ? std::nullopt : std::optional(failure_);
}

Result<RunAnswer> TilingNode::run(std::size_t part, const std::vector<TensorView>& inputs, RunRequest request, Drop drop) {
  // The last owner closes the connections, after the locks.
  std::shared_ptr<ClusterClient> client;
  {
    const MutexLock lock(mutex_);
    if (!client_) return failure_;
    client = client_;
  }
  request.plan = static_cast<std::uint32_t>(part + 1);
  Result<RunAnswer> answer = client->run(inputs, request);
  const MutexLock lock(mutex_);
  if (answer) {
    backoff_.reset();
    return answer;
  }
  const ErrorCode code = answer.error().code;
  const bool has_lost_plan = code == ErrorCode::kDisconnected || code == ErrorCode::kNotFound || is_denial(code);
  if (client == client_ && !request.cancel.cancelled() && (has_lost_plan || drop == Drop::kOnAnyError)) {
    client_ = nullptr;
    fail(answer.error());
    log(LogLevel::kWarning, fmt::format("[tiles] node '{}' failed: {}", setup_.name, failure_.message));
  }
  return answer;
}

void TilingNode::recover(ThreadPool& pool, const CancelToken& stop, bool is_urgent) {
  const MutexLock lock(mutex_);
  if (client_ || is_recovering_ || (!is_urgent && std::chrono::steady_clock::now() < retry_at_)) return;
  is_recovering_ = pool.post([this, stop] {
    DeployReport report;
    if (deploy({.cancel = stop}, report)) log(LogLevel::kInfo, fmt::format("[tiles] node '{}' is back", setup_.name));
  });
}

Status TilingNode::await(SteadyTime deadline, const CancelToken& cancel) {
  const auto woken = cancel.watch([this] {
    const MutexLock lock(mutex_);
    changed_.notify_all();
  });
  MutexLock lock(mutex_);
  bool is_in_time = true;
  while (is_in_time && is_recovering_ && !cancel.cancelled()) is_in_time = changed_.wait_until(lock, deadline);
  if (client_) return {};
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "[tiles] interrupted"};
  if (!is_recovering_) return failure_;
  return Error{ErrorCode::kDeadlineExceeded,
               fmt::format("[tiles] node '{}' did not recover before the deadline: {}", setup_.name, failure_.message)};
}

}  // namespace tideline
