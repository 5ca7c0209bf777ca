// Hired: the workers of a job on the nodes of a cluster, started by the daemons there (`tideline node --train DIR`).
//
// A resource that holds a connection to each of those daemons: the workers end with it, and with their daemon. Not thread-safe.
// `transport` outlives it.
//
//   TIDELINE_TRY(const auto hired, hire_workers(*tcp, cluster, job, cancel));
//   run_training(job, {.transport = *tcp, .workers = hired->addresses(), ...});
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "net/transport/channel.h"
#include "planning/cluster/cluster.h"
#include "train/job/job.h"

namespace tideline::train {

// Which workers are where: numbers `first` to `first + count - 1` on one node.
struct NodeShare {
  std::size_t node = 0;  // of the cluster
  std::uint32_t first = 0;
  std::uint32_t count = 0;
  bool operator==(const NodeShare&) const = default;
};
// The job's nodes, one worker each; or, where it has a number, that many in equal parts over all nodes of the cluster, in its
// order. kInvalidArgument for a node that the cluster has not, naming it, and for more workers than a node may have.
Result<std::vector<NodeShare>> share_workers(const Cluster& cluster, const Job& job);

// The same of its parameter servers, whose numbers follow those of the workers.
Result<std::vector<NodeShare>> share_servers(const Cluster& cluster, const Job& job);

class Hired {
 public:
  ~Hired();
  Hired(const Hired&) = delete;
  Hired& operator=(const Hired&) = delete;

  // Of worker 0, 1, ...
  const std::vector<Address>& addresses() const { return addresses_; }
  const std::vector<std::string>& nodes() const { return nodes_; }
  // Members that their nodes did not start, and why. Their addresses have port 0 until find_again() succeeds.
  const std::map<std::uint32_t, Error>& absent() const { return absent_; }
  // "worker 2 on gateway", "workers 0 to 4 on camera".
  const std::vector<std::string>& places() const { return places_; }
  // Where a member that is lost can be called now, as TrainOptions::find_again wants it. While its daemon lives that is where it
  // was; one that was started anew, or whose workers have all ended, is asked for new ones, in the background: kNotFound until
  // they are there. Servers have numbers of their own, from 0.
  Result<Address> find_again(std::uint32_t member);

  // Those of the shares; see hire_workers(). `spare`: how many may be absent.
  static Result<std::unique_ptr<Hired>> hire(Transport& transport, const Cluster& cluster, const std::vector<NodeShare>& shares,
                                             const Job& job, std::size_t spare, const CancelToken& cancel);

 private:
  struct Home;  // the members on one node
  Hired(Transport& transport, std::string data);

  Transport& transport_;
  const std::string data_;
  std::vector<std::unique_ptr<Home>> homes_;
  std::vector<Address> addresses_;
  std::vector<std::string> nodes_;
  std::vector<std::string> places_;
  std::map<std::uint32_t, Error> absent_;
};

// All nodes start theirs at the same time. What a node says against it, with its name before it: kUnsupported from one that does
// not train; kDisconnected from one that is not there; kNotFound when another node listens there, or on TLS
// kUnauthenticated. kCancelled. A node's error is returned only if the others are fewer than the job's quorum.
Result<std::unique_ptr<Hired>> hire_workers(Transport& transport, const Cluster& cluster, const Job& job,
                                            const CancelToken& cancel);
// The job's parameter servers in the same way: a member of a run is whatever its coordinator makes of it.
Result<std::unique_ptr<Hired>> hire_servers(Transport& transport, const Cluster& cluster, const Job& job,
                                            const CancelToken& cancel);

}  // namespace tideline::train
