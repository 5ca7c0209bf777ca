// LocalCluster: a whole cluster on this machine, one daemon for each node of a cluster file.
//
// As root, each node lives in a network namespace of its own, joined to the others by its links alone, which are shaped to their
// bandwidths by the kernel. Without root, or where namespaces are not to be had, the nodes listen on loopback and their transport
// shapes each link. Round-trip times are always the transport's work. Slower nodes stretch their measured compute time.
//
// A resource: the destructor ends the daemons and removes the namespaces; when this process is killed, its daemons die with it,
// and the next local cluster removes the namespaces. Not thread-safe.
//
//   TIDELINE_TRY(auto local, LocalCluster::start(cluster, {.binary = "/proc/self/exe", .store_folder = folder.path()}, cancel));
//   run(local->cluster());   // the same nodes and links, with addresses that work from here
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <sys/types.h>

#include "control/local/namespaces.h"
#include "control/local/trace.h"
#include "core/base/address.h"
#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/platform/process.h"
#include "planning/cluster/cluster.h"

namespace tideline {

enum class LinkEmulation {
  kAuto,        // kNamespaces where it works, otherwise kTransport
  kNamespaces,  // network namespaces and tbf; needs root
  kTransport,   // loopback and a token bucket in the transport
  kNone,        // loopback, unshaped
};

struct LocalOptions {
  std::string binary = "/proc/self/exe";  // the tideline binary
  std::string store_folder;               // segments are kept below it, one folder for each node
  LinkEmulation emulation = LinkEmulation::kAuto;
  std::string log_folder;  // NODE.log for each daemon; empty: their logs go to standard error
  // In namespaces: whether this process reaches every node, or the source alone.
  bool reach_all = true;
  std::string cameras;                  // every node's file of cameras; empty: they read none
  std::string sinks = {};               // every node's file of sinks; empty: they have none
  bool is_traced = false;               // apply() will be called; needs kTransport
  std::size_t connections = 0;          // that each daemon takes at most; 0: as it does by itself
  std::string dealer = {};              // the node that is started with --dealer; empty: none
  std::string trust = {};               // every node's trust folder; empty: none
  std::optional<Address> listen = {};   // of a single node that other machines call; nothing: a free port of loopback
  std::vector<std::string> words = {};  // further arguments of every node
};

// A local node has the workers that the file states, or one. Call before planning: a profile may name those of a real node.
inline void state_local_workers(Cluster& cluster) {
  for (Node& node : cluster.nodes) {
    node.workers = node.workers.value_or(1);
    node.chooses_threads = false;  // They all share this machine's cores.
  }
}

class LocalCluster {
 public:
  // kUnsupported when kNamespaces is asked for and cannot be had; kDisconnected when a daemon does not come up.
  static Result<std::unique_ptr<LocalCluster>> start(const Cluster& cluster, const LocalOptions& options,
                                                     const CancelToken& cancel);
  ~LocalCluster();
  LocalCluster(const LocalCluster&) = delete;
  LocalCluster& operator=(const LocalCluster&) = delete;

  const Cluster& cluster() const { return cluster_; }
  LinkEmulation emulation() const { return emulation_; }
  // Daemons that have ended since the last call, each with how: "node 'camera' has ended: signal 9 (Killed)".
  std::vector<std::string> news();
  // Changes a link or a node. A node that returns has its address and its stored segments. REQUIRES: LocalOptions::is_traced.
  Status apply(const TraceEvent& event, const CancelToken& cancel);
  // Starts a daemon that has ended again, with its address and its stored segments.
  Status restart(std::size_t node, const CancelToken& cancel);
  // For fault tests: the daemon of node i.
  pid_t process(std::size_t node) const { return processes_[node].id(); }

 private:
  LocalCluster() = default;
  Status start_daemon(std::size_t node, const CancelToken& cancel);
  // "server=rtt:4ms,bandwidth:..", as it is now.
  std::string link_text(std::size_t link) const;
  void send(std::size_t node, const std::string& line);

  LocalOptions options_;
  Cluster cluster_;
  std::vector<Link> links_;    // as they are now
  std::vector<double> loads_;  // by node
  LinkEmulation emulation_ = LinkEmulation::kNone;
  std::unique_ptr<Namespaces> namespaces_;
  std::vector<Process> processes_;
  std::vector<bool> reported_;
};

}  // namespace tideline
