// A training run from the job's file to the trained model's: starts or hires the workers, coordinates them, and writes what came
// out. `tideline train` adds options and text. Linked with libtorch.
//
//   TIDELINE_TRY(const TrainedRun run, conduct({.job = "fedavg.yaml", .out = "trained"}, {.serve = serve, .cancel =
//   interrupted}));
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "net/access/node_access.h"
#include "train/job/job.h"
#include "train/report/outcome.h"
#include "train/run/coordinator.h"
#include "train/session/serve.h"
#include "train/session/served_files.h"

namespace tideline::train {

// As people type it.
struct RunRequest {
  std::string job;              // a file
  std::string out = "trained";  // a folder
  std::string cluster;          // a file, whose nodes the workers run on; empty: this machine
  // What is emulated on this machine.
  std::string emulate;  // a cluster file
  std::string bandwidth, bandwidth_back, rtt;
  double slowdown = 1;
  bool resume = false;
  // Null: plain TCP. Workers on this machine use them too.
  NodeAccess access = {};
  bool is_emulated() const {
    return !emulate.empty() || !bandwidth.empty() || !bandwidth_back.empty() || !rtt.empty() || slowdown != 1;
  }
};

// All but `serve` may be empty.
struct RunControl {
  // Workers on this machine live in copies of this process, each of which runs this and ends with the exit code it returns. One
  // that is lost is started anew as `PROGRAM worker`, with this process's program.
  std::function<int(const ServeRequest&)> serve;
  // No more copies are made: from now on this process may have threads.
  std::function<void()> on_copied;
  std::function<void(std::uint64_t done, std::uint64_t rounds)> on_start;
  std::function<void(const RoundRecord&)> on_round;
  std::function<void(const std::string&)> note;  // what a person should know
  CancelToken cancel;
};

struct TrainedRun {
  Job job;  // with the classes that the workers have
  TrainReport report;
  std::string json;                 // report.json
  std::string model;                // the file that was written
  std::optional<Error> not_in_out;  // why the files are not in RunRequest::out but where `model` is
  ServedFiles served;               // written beside `model`
  std::optional<Outcome> outcome;   // none: nothing could be measured
};

// REQUIRES: this process has no threads yet, unless the workers are on nodes. Errors as run_training()'s, and those of the files.
Result<TrainedRun> conduct(const RunRequest& request, const RunControl& control);

}  // namespace tideline::train
