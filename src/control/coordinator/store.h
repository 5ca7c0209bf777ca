// FleetStore: what a coordinator must not forget: its tasks, where each runs, and what became of their requests. One SQLite file.
//
// A resource. One coordinator at a time: open() is kOverloaded while another holds the file. What a call has written is on the
// disk when it returns, and is whole or not there at all after a crash. Not thread-safe.
//
//   TIDELINE_TRY(auto store, FleetStore::open("fleet.yaml.state"));
//   TIDELINE_TRY(const StoredFleet known, store->load());
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "control/coordinator/latencies.h"
#include "control/coordinator/stream_progress.h"
#include "core/base/result.h"

namespace tideline::sqlite {
class Database;
}

namespace tideline::fleet {

struct TaskCounters {
  std::uint64_t requests = 0;
  std::uint64_t late = 0;     // answered after the deadline, or not at all
  std::uint64_t dropped = 0;  // by the task's rule
  std::uint64_t failed = 0;   // not answered
  Latencies latencies;
  bool operator==(const TaskCounters&) const = default;
};

// A TaskRoute, with the names of its nodes.
struct StoredRoute {
  std::size_t source = 0;
  std::string gateway;
  std::string server;
  std::uint32_t blocks = 0;
  bool operator==(const StoredRoute&) const = default;
};

// What an online policy has decided about a task (planning/online_admission.h).
struct PolicyVerdict {
  std::uint64_t arrival = 0;  // It rises with the order of arrival, and is 0 if no policy has decided.
  std::string refusal = {};   // why the task was refused or evicted; empty if it may run
  bool operator==(const PolicyVerdict&) const = default;
};

struct StoredTask {
  std::string name;
  std::string spec;                     // as submitted; empty: it stands in the fleet's file
  std::optional<std::uint32_t> blocks;  // where it was cut when it last ran, if that was on its default paths
  bool removed = false;                 // of the file, and not wanted any more
  TaskCounters counters;
  std::string model_sha256 = {};             // model_key() of the model that the latencies were measured with; empty: unknown
  std::vector<std::string> tile_nodes = {};  // that computed its tiles when it last ran
  std::vector<StoredRoute> routes = {};      // where it last ran otherwise. `blocks` wins: a file may have only that
  PolicyVerdict verdict = {};
  bool operator==(const StoredTask&) const = default;
};

struct SinkCounters {
  std::uint64_t delivered = 0;
  std::uint64_t lost = 0;
  std::string last_error = {};
  bool operator==(const SinkCounters&) const = default;
};

// A stream that a node may be running. A state file may have its node alone.
struct StoredStream {
  std::string node;
  std::string task = {};
  std::string format = {};           // its key in StoredFleet::result_formats
  std::uint64_t order = 0;           // of a task's streams, the lowest is the oldest
  StreamPosition acknowledged = {};  // when a coordinator last stopped
  // What has been counted as lost, so that nothing is counted twice:
  StreamPosition last_unread = {};
  std::uint64_t node_lost = 0;
  bool operator==(const StoredStream&) const = default;
};

struct StoredFleet {
  std::string owner;                                       // tells the coordinators of this file from others; it never changes
  std::map<std::string, StoredStream> streams;             // by id, in hexadecimal digits
  std::string file_sha256;                                 // of the fleet's file when these were written
  double seconds = 0;                                      // that the coordinator has been up, all times together
  std::map<std::string, double> used;                      // by name of link or node: bytes, or milliseconds
  std::vector<StoredTask> tasks;                           // in the order in which they came
  std::string plan_inputs_sha256 = {};                     // plan_inputs_key() of the tasks' cuts; empty: unknown
  std::map<std::string, SinkCounters> sinks = {};          // by SinkStatus::id
  std::map<std::string, std::string> result_formats = {};  // write_result_format(), by its SHA-256
  std::map<std::string, std::uint64_t> lost = {};  // results of nodes' cameras, by task; "": of tasks that no longer exist
  std::string arrivals = {};                       // the history of the fleet's own arrivals, as an instance file; empty: none
  bool operator==(const StoredFleet&) const = default;
};

// Where a coordinator keeps its state. Called by one thread at a time, which also supervises the fleet and so must not wait long.
class StateStore {
 public:
  virtual ~StateStore() = default;
  virtual Result<StoredFleet> load() = 0;
  // Whether save() would change more than request statistics, which may wait.
  virtual bool differs_beyond_statistics(const StoredFleet& fleet) const = 0;
  virtual Status save(const StoredFleet& fleet) = 0;
};

class FleetStore final : public StateStore {
 public:
  // Creates the file if it is missing; on a full or read-only disk, save() opens it later. A damaged state is logged and set
  // aside. kInvalidArgument for a file of another kind, which stays unchanged, and for a later version.
  static Result<std::unique_ptr<FleetStore>> open(const std::string& path);
  ~FleetStore() override;
  FleetStore(const FleetStore&) = delete;
  FleetStore& operator=(const FleetStore&) = delete;

  // Of a damaged file, what can still be read. The streams of a damaged or deleted state come from PATH.backup, which save()
  // keeps: without them nobody would fetch the results that wait on nodes, or stop their cameras.
  Result<StoredFleet> load() override;
  // Counts of lost events may not wait.
  bool differs_beyond_statistics(const StoredFleet& fleet) const override;
  // Writes what differs from what it wrote last; tasks that are not there any more go. Writes all of it to a new file when
  // somebody has deleted the old one; kInvalidArgument when another file is in its place.
  Status save(const StoredFleet& fleet) override;

 private:
  explicit FleetStore(std::string path);
  Status connect();
  Status set_aside(const Error& damage);
  void back_up_streams(const StoredFleet& fleet);

  std::string path_;
  std::unique_ptr<sqlite::Database> database_;  // null: the file could not be opened yet
  StoredFleet written_;
  StoredFleet backed_up_;
};

}  // namespace tideline::fleet
