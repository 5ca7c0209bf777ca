#include "runtime/deploy/stream_plan.h"

#include <algorithm>
#include <utility>

#include "core/base/limits.h"
#include "runtime/executors/cut_executor.h"

namespace tideline::streams {

Result<Cluster> cluster_of(const std::string& node, const Address& address, const std::vector<wire::StartStream::Part>& parts) {
  Cluster cluster;
  cluster.nodes.push_back({.name = node, .host = address.host, .port = address.port});
  for (const wire::StartStream::Part& part : parts) {
    std::size_t from = 0;
    for (const wire::Forward::Hop& hop : part.way) {
      TIDELINE_TRY(const Address next, parse_address(hop.address));
      const std::size_t to = node_index(cluster, hop.node);
      if (to == cluster.nodes.size()) cluster.nodes.push_back({.name = hop.node, .host = next.host, .port = next.port});
      const Link link{.from = static_cast<NodeId>(from),
                      .to = static_cast<NodeId>(to),
                      .bytes_per_s = 1,
                      .host = next.host,
                      .port = next.port};
      const auto is_there = [&](const Link& other) { return other.from == link.from && other.to == link.to; };
      if (from == to) return Error{ErrorCode::kInvalidArgument, "[streams] the plan has a route that leads nowhere"};
      if (std::none_of(cluster.links.begin(), cluster.links.end(), is_there)) cluster.links.push_back(link);
      from = to;
    }
  }
  std::sort(cluster.links.begin(), cluster.links.end(),
            [](const Link& a, const Link& b) { return std::pair(a.from, a.to) < std::pair(b.from, b.to); });
  return cluster;
}

std::vector<wire::StartStream::Part> without_shares(std::vector<wire::StartStream::Part> parts) {
  for (wire::StartStream::Part& part : parts)
    for (wire::ProgramStage& stage : part.program.stages) stage.share = {};
  return parts;
}

StreamPlan::StreamPlan(Transport& transport, Cluster cluster, PlanParts parts, const std::string& owner, std::uint64_t account)
    : cluster_(std::move(cluster)),
      owner_(owner),
      client_(std::make_shared<ClusterClient>(transport, cluster_, limits::kRequestDeadlineDefault, owner, TaskAccount{account})),
      parts_(std::move(parts)) {}

Status StreamPlan::install(const CancelToken& cancel) {
  const std::lock_guard installing(installing_);
  Status installed = client_->deploy(parts_, cancel);
  const std::lock_guard lock(mutex_);
  error_ = installed ? std::nullopt : std::optional(installed.error());
  return installed;
}

Status StreamPlan::replace(PlanParts next, const CancelToken& cancel) {
  const std::lock_guard installing(installing_);
  TIDELINE_CHECK_OK(client_->deploy(next, cancel));
  const bool is_same = runs(next);
  const std::lock_guard lock(mutex_);
  parts_ = std::move(next);
  if (!is_same) ++revision_;
  error_.reset();
  return {};
}

bool StreamPlan::runs(const PlanParts& plan) const {
  const std::lock_guard lock(mutex_);
  return without_shares(plan.parts) == without_shares(parts_.parts) && plan.roots == parts_.roots &&
         plan.outputs == parts_.outputs && plan.endings == parts_.endings && plan.variant == parts_.variant;
}

std::uint64_t StreamPlan::revision() const {
  const std::lock_guard lock(mutex_);
  return revision_;
}

std::shared_ptr<Executor> StreamPlan::executor() const { return std::make_shared<CutExecutor>(client_); }

std::optional<Error> StreamPlan::error() const {
  const std::lock_guard lock(mutex_);
  return error_;
}

}  // namespace tideline::streams
