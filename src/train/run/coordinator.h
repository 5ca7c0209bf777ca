// The coordinator of a training run: sets up the workers, runs the job's rounds over them, and ends them. Knows no model but its
// numbers, no library and no data set: what evaluates is given to it.
//
// Rounds over a parameter server close when all that were asked have answered, or at a deadline learned from those who have
// (DeadlineSettings); what comes later is dropped by its round. An update with a number that is not finite, or many times longer
// than the median one, is rejected, and its sender is quarantined: it is asked no more, and the report names it.
// Between peers a lost member ends the attempt for all, and the others repeat it among themselves. A worker that is lost may come
// back (find_again). A checkpoint that cannot be written is told and does not end the run.
//
//   TIDELINE_TRY(const TrainReport report, run_training(job, {.transport = *tcp, .workers = addresses, .model_file = onnx,
//                                                             .model = numbers, .size = size, .evaluate = evaluate}));
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "net/transport/transport.h"
#include "train/job/job.h"
#include "train/run/checkpoint.h"
#include "train/run/record.h"
#include "train/run/stage_report.h"
#include "train/strategy/strategy.h"

namespace tideline::train {

struct Evaluated {
  double accuracy = 0;
  double loss = 0;
  std::optional<double> mae = {};  // of a regression, which has no accuracy
  bool predicts_one_class = false;
};

struct TrainOptions {
  Transport& transport;
  std::vector<Address> workers;    // of worker 0, 1, ...: as many as the job has
  std::vector<Address> servers{};  // of the job's parameter servers
  std::string model_file;          // goes to every worker
  std::vector<float> model;        // what training starts from: parameters, then buffers
  ModelSize size;
  std::vector<BlockForm> blocks{};  // of the model, for strategies in stages
  // Of a model; empty: no evaluation.
  std::function<Result<Evaluated>(std::span<const float> model)> evaluate{};
  std::optional<Checkpoint> resume{};
  // Of a job over pictures that names no classes: the folders of the test data. They and those of all workers are the classes, in
  // the order of their names; `on_classes` is told them before a worker is set up, and its error ends the run. May be empty.
  std::vector<std::string> classes{};
  // It may reorder and extend them, and may still set `model` and `size`.
  std::function<Status(std::vector<std::string>& classes)> on_classes{};
  // Where a worker that is lost may be called now; its error: not yet. Asked on the calling thread, again and again with growing
  // pauses; must not wait. Who comes back is given the present model and takes part from the next round. Empty: who is lost
  // stays lost.
  std::function<Result<Address>(std::uint32_t worker)> find_again{};
  // Ends the run after the round under way, with a checkpoint if the job has a folder for it.
  CancelToken cancel{};
  // Once all workers are there: how many rounds there will be. May be empty.
  std::function<void(std::uint64_t rounds)> on_start{};
  // After every round, and when something happens to a worker. On the calling thread; may be empty.
  std::function<void(const RoundRecord&)> on_round{};
  std::function<void(const std::string&)> on_news{};
  // The nodes of the workers and then of the servers, if known. On TLS they must prove these names.
  std::vector<std::string> nodes{};
  std::vector<Bytes> memory{};  // that the stage of each worker may need; empty: any
  // Workers that could not be started, and why. If the others are the job's quorum, these count as lost.
  std::map<std::uint32_t, Error> absent{};
  // If set, workers summarise the model before the first round, for this function, which may still change `model`, and after the
  // last one, for the report. REQUIRES: has_central_rounds(), and no privacy.
  std::function<Status(const std::vector<Summary>& by_worker)> on_summaries{};

  std::string node_of(std::size_t member) const { return member < nodes.size() ? nodes[member] : std::string(); }
};

struct TrainReport {
  std::vector<RoundRecord> rounds;
  std::vector<float> model;
  std::vector<std::uint64_t> bytes_by_worker;  // sent and received by each in all rounds
  std::vector<std::uint64_t> samples_by_worker;
  std::vector<std::string> news;               // who was lost, late for good, or quarantined, and why
  std::optional<StageReport> stages;           // of strategies in stages
  std::vector<std::uint64_t> staleness;        // [age] how many gradients were used at it; asynchronous strategies
  std::vector<std::uint64_t> bytes_by_server;  // sent and received by each, with workers and other servers; none without servers
  bool is_interrupted = false;
  std::vector<Summary> summaries{};  // by worker; see TrainOptions::on_summaries
};

// Whether updates meet at the coordinator round by round.
bool has_central_rounds(const Job& job);

// kDisconnected when no worker is left. If fewer than the job's quorum can be set up, the error of one that could not, with its
// number before it.
Result<TrainReport> run_training(const Job& job, const TrainOptions& options);

}  // namespace tideline::train
