// SiteStreams: the coordinator's side of the streams that nodes run for it. It starts, pauses and ends them, fetches their
// results and counts those that are lost: one thread and one connection for each node, however many cameras it has.
//
//   - A node goes on alone, so a request to pause or end a stream is repeated until the node has confirmed it.
//   - A result is acknowledged when the sinks have secured it. After a crash the last ones are fetched again, with the same ids.
//   - All results of a stream have one format (result_format.h). When a task's format changes, it gets a new stream and the old
//     one is retired: paused, drained before its successor is read, and ended once that has run.
//   - A stream's id identifies its fleet and its node stores its format, so that one which the state has lost is found and
//   retired.
//   - Every request carries the fleet's term (fleet_term.h).
//
// Thread-safe. Its destructor ends nothing on the nodes.
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "control/coordinator/client_pool.h"
#include "control/coordinator/fleet_term.h"
#include "control/coordinator/store.h"
#include "control/coordinator/stream_progress.h"
#include "control/tasks/task_source.h"
#include "core/base/cancel.h"
#include "core/base/log.h"
#include "core/platform/thread_pool.h"
#include "net/wire/stream_changes.h"
#include "net/wire/stream_messages.h"
#include "planning/cluster/cluster.h"
#include "runtime/sinks/outlet.h"
#include "runtime/sinks/sink_status.h"

namespace tideline::fleet {

// Counts the dropped frames and the failed requests that an entry of a stream reports.
void count_unanswered(const wire::StreamAnswer& answer, std::uint32_t dropped, const RequestSink& sink);

class SiteStreams {
 public:
  // Called by one thread at a time.
  class Listener {
   public:
    virtual ~Listener() = default;
    // `run` and the number identify the result. `payload`: its own. After an error the result is counted as lost.
    virtual Status take(std::uint64_t run, const wire::StreamAnswer& answer, std::span<const std::byte> payload) = 0;
    // The state of the stream, or why it is unknown.
    virtual void hear(const Result<wire::StreamNews::Stream>& news) = 0;
  };

  // As EventPublisher has them.
  struct Watermarks {
    std::function<std::uint64_t()> published;
    std::function<std::uint64_t()> secured;
    // If set, it replaces `secured`: results are acknowledged only when delivered, and wait on their nodes while a sink's
    // backlog is long.
    std::function<answers::DeliveryProgress(const std::string& task)> progress_of = nullptr;
  };

  // `clients` must outlive it. `before`: what save_to() of an earlier coordinator left. `owner`: as StoredFleet has it.
  // `term`: null for one without an election.
  SiteStreams(ClientPool& clients, Cluster cluster, std::string owner, const StoredFleet& before, Watermarks watermarks,
              std::shared_ptr<FleetTerm> term = nullptr);
  ~SiteStreams() { stop(); }
  SiteStreams(const SiteStreams&) = delete;
  SiteStreams& operator=(const SiteStreams&) = delete;

  struct Source {
    std::string task;
    std::size_t node = 0;
    std::string format;  // write_result_format()
    // A stream that the state file lists without a format is known to have this one.
    bool is_model_unchanged = false;
    std::string camera = {};
  };
  // The id of the source's stream, whose results go to `listener` from now on. kOverloaded when no thread can be started.
  Result<Sha256> listen(const Source& source, std::shared_ptr<Listener> listener);

  struct Retired {
    std::string task;
    std::size_t node = 0;
    std::string format;
    bool is_format_assumed = false;  // it was not stored; this is the task's present one
  };
  using ListenerFor = std::function<Result<std::shared_ptr<Listener>>(const Retired& stream)>;
  // Call it when the tasks of the start, or of a reload, are listened to. Retires all other streams and starts fetching. Results
  // whose task is not among `tasks`, or that get no listener, are counted as lost. `listener_for` is also called later, by other
  // threads, for orphaned streams of those tasks. Stored streams of `withheld` tasks are left alone until a later call.
  void begin(const std::vector<std::string>& tasks, ListenerFor listener_for, const std::set<std::string>& withheld = {});
  // The next begin() retires the task's streams, except those that listen() has returned again.
  void release(const std::string& task);
  // REQUIRES: the nodes keep their indices (site_edit.h).
  void set_cluster(Cluster cluster);
  // For a coordinator with a new state, before begin(). Looks for orphans also on nodes where it starts no stream. Its fleet may
  // have had another owner, so a stream that nobody reads counts as an orphan too if it has the task, camera and format of a
  // source.
  void search_orphans();
  const std::shared_ptr<FleetTerm>& term() const { return term_; }

  // Adds claim and description, and returns when the plan is installed. The result format is the last of `inputs`, if there is
  // one. kUnsupported names a node that reads no cameras. `client`: one whose source is that node.
  Status start(std::size_t node, ClusterClient& client, wire::StartStream stream, ConstPieces inputs, const CancelToken& cancel);
  // The node stops reading the camera. Its stored results are still fetched.
  void rest(std::size_t node, const Sha256& id);
  // The same for a task that is removed; the stream ends when it is drained.
  void retire(std::size_t node, const Sha256& id);
  // Waits until the nodes have confirmed all pauses and ends. An elected coordinator also waits for its sweeps.
  void wait_until_heard(SteadyTime deadline);
  // Asks all nodes that have streams at once, so that unstoppable() also knows one that has only just frozen. Takes 5 s at most.
  void probe_nodes();
  // A warning for each stream that is running, or may be, on a node that is unreachable. `task`: of that one; empty: of all.
  std::vector<std::string> unstoppable(const std::string& task) const;
  // A warning for each stream whose node has not confirmed the pause.
  std::vector<std::string> unstopped() const;
  // The sinks of the nodes that have streams, named "NODE/SINK", as the nodes last reported them.
  std::vector<answers::SinkStatus> sink_statuses() const;
  // Stops fetching.
  void stop();
  // Fills `streams`, `result_formats` and `lost`. After stop() it includes how far the results are secured, so that a restart
  // repeats none.
  void save_to(StoredFleet& fleet);

 private:
  enum class Wish : std::uint8_t { kAsItIs, kRest, kEnd };
  struct Stream {
    // Guarded by mutex_:
    StoredStream stored;
    std::string camera;  // of one that a source listens to
    std::shared_ptr<Listener> listener;
    Wish wish = Wish::kAsItIs;  // that the node has not confirmed
    bool is_pausing = false;    // by a job of pausing_; what that leaves undone is for the site's thread
    bool is_released = false;
    bool is_retired = false;
    bool is_drained = false;  // it is retired, and all of its results are fetched
    bool is_removed = false;  // its task is, so that its losses count for the site alone
    bool was_there = false;   // on the node, in the last reply
    bool exists = false;      // the same, also before its first frame
    StreamProgress progress;
    std::uint64_t unlogged = 0;  // lost results
    std::string why_lost;
    LogLimit loss_log;

    std::mutex saying;  // held while the node is asked to change it
  };
  struct Site {
    std::map<Sha256, std::shared_ptr<Stream>> streams;
    CancelToken news;  // cancelled when there is something to say
    std::thread thread;
    bool has_backlog = false;  // the last reply left results behind
    std::vector<wire::StreamNews::Sink> sinks;
    SteadyTime sinks_due = {};  // when to ask for them again
    bool is_unreachable = false;
    SteadyTime quiet_from = {};      // polls are short until then, so that listeners hear an unchanged state again
    wire::ReportedStreams reported;  // of its thread

    std::optional<SteadyTime> sweep_due = SteadyTime();  // nothing: no orphans are left
    std::optional<SteadyTime> first_sweep;

    std::mutex sweeping;  // no stream starts during sweep()
  };
  // One READ_STREAMS, and the stream of each of its entries: null for one that only acknowledges.
  struct Poll {
    wire::ReadStreams request;
    std::vector<std::shared_ptr<Stream>> streams;
    bool is_settled = true;  // nothing here needs another poll unless the node has news
  };
  // With mutex_:
  Site& site(std::size_t node);
  Status wake(std::size_t node);
  void wake_source_nodes();
  // Advances what may be acknowledged. False while no more of its results are to be fetched.
  bool secure(Stream& stream, std::uint64_t secured) const;
  Poll next_poll(std::size_t node);
  static void fit_to_site(Poll& poll, const Site& at);
  void note_lost(Stream& stream, std::uint64_t count, std::string why);
  static void log_lost(Stream& stream);
  // A node keeps a sensor's command and its readings only for a stream that exists, so an edit's successor must take them first.
  static bool awaits_successor(const Stream& stream, const Site& at);
  void note_state(Stream& stream, const wire::StreamNews::Stream& told, Site& at);

  // The source's stream that a stream of another owner would duplicate; null: there is none. With mutex_.
  const Stream* twin_of(const Site& at, const wire::ListedStream& other) const;
  // Takes over the node's streams that this fleet started and no longer knows, if that is due.
  Status sweep(std::size_t node, Peer& peer, const Patience& patience);
  // Pauses it, and retires it if its results can be published. `format`: empty if the node has none.
  Status take_over(std::size_t node, Peer& peer, const wire::ListedStream& orphan, const std::string& format);
  Status end_stream(std::size_t node, Peer& peer, wire::EndStream request, const Patience& patience);
  void work(std::size_t node);
  // False: the node does not answer.
  bool say_wishes(std::size_t node, ClusterClient& client);
  bool say_wish(std::size_t node, ClusterClient& client, const Sha256& id, Stream& stream);
  // False: the node has none of them, and so does not wait for results.
  Result<bool> read(std::size_t node, ClusterClient& client, const CancelToken& news);
  void wait_for_sinks(std::size_t node, const CancelToken& news);
  void take(Stream& stream, std::uint64_t run, const wire::StreamAnswer& answer, std::span<const std::byte> payload);
  Cluster seen_from(std::size_t node) const;
  std::shared_ptr<const Cluster> present_cluster() const;
  std::string name_of(std::size_t node) const { return present_cluster()->nodes[node].name; }

  ClientPool& clients_;
  mutable std::mutex cluster_mutex_;        // no other lock is taken under it
  std::shared_ptr<const Cluster> cluster_;  // guarded by cluster_mutex_
  const std::string owner_;
  const Watermarks watermarks_;
  const std::shared_ptr<FleetTerm> term_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable changed_;
  std::map<std::size_t, std::unique_ptr<Site>> sites_;
  std::map<std::string, std::string> formats_;
  std::map<std::string, std::uint64_t> lost_;
  std::set<std::string> tasks_;  // of begin()
  ListenerFor listener_for_;
  std::uint64_t next_order_ = 1;
  bool has_new_state_ = false;
  bool has_begun_ = false;
  bool stop_ = false;

  static constexpr std::size_t kPausesMax = 8;
  ThreadPool pausing_{kPausesMax};
};

}  // namespace tideline::fleet
