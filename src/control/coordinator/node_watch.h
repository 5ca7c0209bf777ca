// NodeWatch: whether the nodes of a site answer, asked by the ways that requests take.
// A node is dead when there are ways to it whose other nodes live and it answers on none of them: of a gateway
// whose only camera does not answer nothing is known, nor of a cloud whose gateways do not. Nodes that have started anew are
// noticed by how long they say they have been up. Nodes hold a long poll, which costs an idle link almost nothing and ends with
// their connection or heartbeat. That of a source needs no thread. Only a busy source is also asked four times a second.
//
// Thread-safe; nothing but settle() waits.
//
//   TIDELINE_CHECK_OK(watch.add({.source = camera, .node = gateway}));
//   watch.settle(deadline_in(5s));
//   if (watch.seen() != before) plan_again();
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "control/coordinator/fleet_term.h"
#include "control/coordinator/status_poll.h"
#include "core/base/backoff.h"
#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/platform/thread_pool.h"
#include "net/client/client.h"
#include "net/client/peer.h"
#include "net/transport/transport.h"
#include "net/wire/messages.h"
#include "planning/cluster/cluster.h"

namespace tideline::fleet {

// From one source to one node, itself included; indices of the cluster.
struct WatchedWay {
  static constexpr std::size_t kStraight = static_cast<std::size_t>(-1);
  std::size_t source = 0;
  std::size_t node = 0;
  std::size_t gateway = kStraight;  // of a cloud: by way of it
  auto operator<=>(const WatchedWay&) const = default;
};

struct NodesSeen {
  std::set<std::size_t> dead;   // nodes that nobody who lives reaches
  std::set<WatchedWay> broken;  // ways on which nobody answers, of dead sources too
  bool operator==(const NodesSeen&) const = default;
};
// `answers`: by way; of clouds only those whose gateway answered. The rule, without threads.
NodesSeen seen_on(const std::map<WatchedWay, bool>& answers);

// When a node has started, as far as its own words say it: between two points of this clock. Says true when it has started anew
// since it was asked last.
class StartTime {
 public:
  bool has_restarted(SteadyTime asked, SteadyTime answered, Millis uptime);

 private:
  std::optional<SteadyTime> latest_;
};

// When a result last came by each node and link. Thread-safe.
class ResultTimes {
 public:
  void note(const std::vector<StageReport>& stages);
  // `from` equals `to` for the first node of a route.
  bool has_result_since(const std::string& from, const std::string& to, SteadyTime since) const;

 private:
  mutable std::mutex mutex_;
  std::map<std::pair<std::string, std::string>, SteadyTime> latest_;  // guarded by mutex_
};

class NodeWatch {
 public:
  // In place of a status request over `transport`.
  using Probe = std::function<Result<wire::NodeStatus>(std::size_t node)>;
  // `transport` must outlive it. `is_stepped`: it has no threads, and probes only in probe_all(). A probe that times out
  // behind a deep queue does not count while `results` come the same way. `term` is renewed after each response of a source.
  NodeWatch(Transport& transport, Cluster cluster, std::shared_ptr<FleetTerm> term = nullptr, Probe probe = nullptr,
            bool is_stepped = false, std::shared_ptr<const ResultTimes> results = nullptr);
  ~NodeWatch();
  NodeWatch(const NodeWatch&) = delete;
  NodeWatch& operator=(const NodeWatch&) = delete;

  // From now on asks this node, by the way that requests which arise at the source take to it; at once, and returns without the
  // answer. Nothing when it is asked so already. kOverloaded when the system gives no thread.
  Status add(const WatchedWay& way);
  // REQUIRES: is_stepped; not at the same time as add().
  void probe_all();
  // Every way has been asked once.
  bool is_settled() const;
  // Waits for that; all at the same time, so the slowest one counts.
  void settle(SteadyTime deadline);
  // Waits until a node has responded or every way has been probed. Fails if none has responded and one has denied access: then
  // this process most likely has the wrong certificate, or none.
  Status check_access(SteadyTime deadline);
  // Ways that did not answer when they were asked last, twice in a row. One that was not asked yet counts as living.
  NodesSeen seen() const;
  // What a node said of itself when it answered last, unless that was before `since`.
  std::optional<wire::NodeStatus> status(std::size_t node, SteadyTime since = {}) const;
  // The error of its last probe, if that has a cause to tell: a rejected certificate, or another version of the protocol.
  std::optional<Error> refusal(std::size_t node) const;
  // Nodes that have started anew since this was asked last, and have lost what was installed.
  std::set<std::size_t> take_restarted();

 private:
  // Of one way: whether its node answers; nothing: one before it does not.
  using Answers = std::optional<bool>;
  struct Watched {
    // Guarded by mutex_:
    bool asked = false;
    Answers answers;
    bool restarted = false;
    std::optional<wire::NodeStatus> status;
    SteadyTime status_at;
    std::optional<Error> refusal;  // of the last probe
    // Of the checks:
    StartTime started;
    bool is_up = false;
    bool is_busy = false;
    SteadyTime probed_at;
    SteadyTime up_at{};  // the last probe that began while it was up, or the first
    Backoff hold{std::chrono::milliseconds(250), std::chrono::seconds(30)};
    std::unique_ptr<ClusterClient> client;
    std::unique_ptr<StatusPoll> poll;  // of a source that is up
  };
  bool schedule(Watched& watched, const WatchedWay& way, Nanos delay);
  // Returns whether the long poll of a source makes a probe unnecessary.
  bool follow_poll(Watched& watched, const WatchedWay& way);
  // Of many broken ways to one node, only a few are probed at the full rate. The others follow when it has responded.
  bool may_probe(const Watched& watched, const WatchedWay& way);
  void check(Watched& watched, const WatchedWay& way);
  // `timeout`: for a node that is not up.
  Result<wire::NodeStatus> request_status(Watched& watched, const WatchedWay& way, Nanos timeout) const;
  void note_status(Watched& watched, const wire::NodeStatus& status);
  // Renews the term at a source, and starts its long poll if it has none.
  void keep_contact(Watched& watched, const WatchedWay& way) const;
  bool has_result_since(const WatchedWay& way, SteadyTime since) const;
  bool has_failed_gateway(const WatchedWay& way) const;  // with mutex_
  bool all_asked() const;                                // with mutex_

  Transport& transport_;
  const Cluster cluster_;
  const std::shared_ptr<FleetTerm> term_;
  const Probe probe_;
  const bool is_stepped_;
  const std::shared_ptr<const ResultTimes> results_;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::map<WatchedWay, std::unique_ptr<Watched>> watched_;  // guarded by mutex_
  struct Retries {
    SteadyTime since;
    int count = 0;
  };
  std::map<std::size_t, Retries> retries_;  // by node, in the present period; guarded by mutex_
  const CancelToken stop_;
  ThreadPool pool_;  // last: its jobs use the members above
};

}  // namespace tideline::fleet
