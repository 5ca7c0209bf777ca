// StreamPlan: one plan of a stream, and the session in which this node installs it as its own caller. Installing another plan
// over the same nodes keeps the session, so that the new shares replace the old ones. Thread-safe.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "net/client/client.h"
#include "net/wire/stream_messages.h"
#include "runtime/executors/executor.h"

namespace tideline::streams {

// The nodes of a plan as the node of that name and address reaches them.
Result<Cluster> cluster_of(const std::string& node, const Address& address, const std::vector<wire::StartStream::Part>& parts);

std::vector<wire::StartStream::Part> without_shares(std::vector<wire::StartStream::Part> parts);

class StreamPlan {
 public:
  // Installs nothing. `transport` must outlive it. The session is opened on behalf of `owner`, as ClusterClient takes it.
  StreamPlan(Transport& transport, Cluster cluster, PlanParts parts, const std::string& owner, std::uint64_t account);

  const Cluster& cluster() const { return cluster_; }
  // Whether a plan over those nodes for that owner can replace this one within its session.
  bool has_session_for(const Cluster& cluster, const std::string& owner) const { return cluster == cluster_ && owner == owner_; }
  // Installs the present plan, also a second time.
  Status install(const CancelToken& cancel);
  // Installs `next` in its place; requests in flight end under the present one, which stays after an error.
  Status replace(PlanParts next, const CancelToken& cancel);
  // Whether that is the present plan, whatever its shares.
  bool runs(const PlanParts& plan) const;
  // Changes when replace() changes more than the shares.
  std::uint64_t revision() const;
  // Keeps the session, as its pending requests do.
  std::shared_ptr<Executor> executor() const;
  // For a plan that has been replaced by one in another session.
  void release_shares(bool may_get_requests) { client_->release_shares(may_get_requests); }
  // Why install() failed, if it did the last time.
  std::optional<Error> error() const;

 private:
  const Cluster cluster_;
  const std::string owner_;
  const std::shared_ptr<ClusterClient> client_;
  std::mutex installing_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  PlanParts parts_;  // written with installing_ too
  std::uint64_t revision_ = 0;
  std::optional<Error> error_;
};

}  // namespace tideline::streams
