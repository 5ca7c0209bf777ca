// Hosts a planned task, measures its requests, and compares with the unsplit model.
//
//   TIDELINE_TRY(const RunReport report, run_requests({.requests = 50}, *task, {.nodes = task->cluster}, control));
//   show(report.answers.front().latency, report.predicted);
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "control/api/hosted_task.h"
#include "core/series/reading_counts.h"
#include "models/load/compare.h"
#include "net/client/client.h"
#include "net/results/model_result.h"
#include "planning/cost/cost.h"
#include "runtime/adapt/deadline_executor.h"
#include "runtime/events/measured_agreement.h"
#include "runtime/gating/gate_counts.h"
#include "runtime/pipeline/stream.h"

namespace tideline {

class EventPublisher;
struct PrivateReport;

struct RunSettings {
  std::uint32_t requests = 0;      // 0: until `duration` is over; without one, each input once
  std::uint32_t requests_min = 1;  // of such a single pass over the inputs, which repeat if they are fewer
  std::uint32_t warmup = 3;        // before those, one after the other
  bool delivers_warmup = false;    // otherwise a plan whose results stay on a node has none
  // Compare every output with the unsplit model's, run in this process. An answer that another node keeps is fetched for it, and
  // for `save_output`, after its request: no time is measured then.
  bool verify = false;
  std::optional<double> tolerance;  // of the largest magnitude of an output; nothing: what rounding may do
  // Folder for the answers as .npy: output0.npy and so on of the last request; of a folder of inputs a folder for each file, with
  // its name. Warm-up is not kept.
  std::string save_output;
  // Publishes every result as an event, and must outlive the run; null: no events.
  EventPublisher* publisher = nullptr;
  // Called after the warm-up, before the first measured request; may be empty.
  std::function<void()> on_start = {};
  // Called with each measured response, on the calling thread; may be empty.
  std::function<void(const InferResponse&)> observe = {};

  // A stream; with these defaults each request waits for the answer of the one before.
  std::uint32_t in_flight = 1;
  double rate_per_s = 0;  // of the source; 0: as fast as the route takes them
  Millis duration{0};     // 0: until `requests` are over
  DropRule drop = DropRule::kNone;

  std::size_t results_kept = 0;  // for RunReport::results

  Features features() const { return Features().set(Feature::kVerify, verify).set(Feature::kSaveOutput, !save_output.empty()); }
  bool is_stream() const { return in_flight > 1 || rate_per_s > 0 || duration.count() > 0; }
};

// What holds a stream back: the stage or the direction of a link that was busy longest, and for how long on average of the
// requests. Not the median: where times vary, a pipeline pays for the long ones too.
struct Bottleneck {
  std::string what;  // "gateway computes", "camera -> gateway", "camera <- gateway"
  // Median of the requests: of a node what its stages took together, divided by its workers; of a link from the header of the
  // tensors to their last byte, as the receiving node saw them.
  Millis time{0};
};

// A stream may go on for months.
inline constexpr std::size_t kRunAnswersKept = 16384;

struct RunReport {
  std::uint64_t answered = 0;
  // Without their outputs, in the order of the requests; of more than kRunAnswersKept an even sample.
  std::vector<RunAnswer> answers;
  std::optional<Estimate> predicted;
  Verification verification;
  std::string planner;
  std::optional<std::string> exit = {};  // by which the plan leaves
  ResultTo result_to = ResultTo::kSource;
  DeployReport deployed;
  RunSettings settings;
  // Why it ended before all requests were answered; what had been measured until then stands.
  std::optional<Error> ended;

  // From the first answer to the last; one answer: of its latency.
  double throughput_per_s = 0;
  Bottleneck bottleneck;
  std::uint64_t dropped = 0;
  std::vector<double> waits_ms;             // at the source, of each of `answers`; part of its latency
  std::vector<std::string> made_up_inputs;  // of the model: nobody gave them a value
  std::vector<UnreadFile> unread;           // files of the folder of inputs that were left out
  std::vector<std::string> notes;           // what may be wrong with the answers
  std::vector<GateCount> gates = {};        // those of model.yaml, in its order
  std::optional<DeadlineReport> deadline = {};
  std::optional<PlanTiling> tiling = {};  // of the plan
  std::optional<adapt::AdaptReport> adaptation = {};
  std::uint64_t failed = 0;  // requests, with TaskSpec::adapts
  std::optional<Error> last_failure = {};
  std::vector<double> finished_ms = {};                // of each of `answers`, since the first measured request
  std::map<std::uint32_t, Plan> plans = {};            // those of `answers`, by RunAnswer::plan
  std::map<std::string, std::uint64_t> variants = {};  // results by the variant that computed them, without the full model's

  std::optional<series::ReadingCounts> readings = {};  // of an input of sensor readings
  std::shared_ptr<const PrivateReport> two_party = nullptr;
  std::shared_ptr<const PrivateRun> private_run = nullptr;
  std::vector<MeasuredAgreement> agreement = {};  // with --max-loss

  // Of the first inputs; of a live input, its latest result, unless that has no boxes and an earlier one had.
  struct Found {
    std::string input;  // empty: the only one
    ModelResult result;
  };
  std::vector<Found> results = {};
  std::size_t inputs = 0;                          // different ones that were answered
  std::map<std::uint32_t, Profile> outlines = {};  // of `plans` (planning/choose/layer_text.h)

  // Whether some answers came early: latencies are then no longer those of the plan alone.
  bool has_early_answers() const;
  // The plan that most of the answers came by (RunAnswer::plan). REQUIRES: !answers.empty().
  std::uint32_t main_plan() const;
  // Of that one's answer that went through most of them. REQUIRES: !answers.empty().
  const std::vector<StageReport>& stages() const;
};

// The files of a folder and its subfolders are taken in turn. An error that comes after the first measured answer is in the
// report; one before it is returned. The end of a live input, and its interruption, are no errors.
Result<RunReport> run_requests(RunSettings settings, const Task& task, Hosting hosting, const Control& control);

// REQUIRES: !answers.empty().
Bottleneck bottleneck_of(const std::vector<RunAnswer>& answers, const std::map<std::string, int>& workers = {});

}  // namespace tideline
