#include "control/api/run.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <set>

#include <fmt/format.h>

#include "control/api/budgeted_run.h"
#include "control/api/node_settings.h"
#include "control/api/task_events.h"
#include "core/base/error_kinds.h"
#include "core/base/limits.h"
#include "core/base/statistics.h"
#include "models/load/answer_checks.h"
#include "models/load/inputs.h"
#include "models/load/piecewise_session.h"
#include "models/load/variants.h"
#include "models/load/verdict.h"
#include "models/model/streamed.h"
#include "models/output/same_answer.h"
#include "planning/choose/layer_text.h"
#include "planning/plan/image_cuts.h"
#include "runtime/camera/camera.h"
#include "runtime/events/decode_result.h"
#include "runtime/events/event_publisher.h"
#include "runtime/events/saved_answers.h"
#include "runtime/executors/private_executor.h"
#include "runtime/gating/gated_reference.h"
#include "runtime/gating/reference_state.h"
#include "runtime/pipeline/live_input.h"
#include "runtime/pipeline/live_source.h"
#include "runtime/pipeline/pipeline.h"
#include "runtime/sound/sound_feed.h"

namespace tideline {
namespace {

// An adaptive run ends when so many times its requests in flight have failed in a row.
constexpr std::uint32_t kFailedWindowsMax = 3;
// Inputs up to this size are read beforehand, so that a measurement does not include the disk. A folder may exceed the memory.
constexpr Bytes kInputBytesKept = Bytes{256} << 20;

struct Request {
  std::string name;                               // of its file, in a folder of inputs; empty: the only one
  std::vector<std::string> files;                 // one, or those of a batch; none: the sample, or a live frame
  SharedInputs inputs;                            // null: beyond kInputBytesKept
  std::map<std::string, GatedAnswer> references;  // the unsplit model's, by variant; filled when verifying
};

Result<SharedInputs> inputs_of(const Request& request, const LoadedModel& loaded) {
  if (request.inputs) return request.inputs;
  TIDELINE_TRY(std::vector<Tensor> inputs, read_inputs(loaded, request.files));
  return share_inputs(std::move(inputs));
}

// By variant.
using UnsplitModels = std::map<std::string, GatedReference>;

// "gate.jpg", or "cat/1.jpg" in a subfolder of `input`; of a batch "gate.jpg to yard.jpg".
std::string name_of(const std::vector<std::string>& files, const std::string& input) {
  const auto name = [&](const std::string& path) {
    return path.substr((path.starts_with(input + '/') ? input.size() : path.rfind('/')) + 1);
  };
  return files.size() == 1 ? name(files[0]) : name(files.front()) + " to " + name(files.back());
}

Result<std::vector<Request>> read_requests(const std::string& input, const LoadedModel& loaded, std::vector<UnreadFile>& unread,
                                           const Control& control) {
  std::vector<Request> requests;
  if (input.empty()) {
    requests.emplace_back().inputs = borrow_inputs(loaded.sample);
    return requests;
  }
  TIDELINE_TRY(const std::vector<std::string> files, readable_files(loaded, input, unread, control));
  Bytes kept = 0;
  for (std::vector<std::string>& batch : requests_of(loaded, files)) {
    Request& request = requests.emplace_back();
    if (files.size() > 1 || batch[0] != input) request.name = name_of(batch, input);
    request.files = std::move(batch);
    if (kept >= kInputBytesKept) continue;
    TIDELINE_TRY(request.inputs, inputs_of(request, loaded));
    for (const Tensor& tensor : *request.inputs) kept += tensor.data.size();
  }
  return requests;
}

void verify(const Request& request, const SharedInputs& inputs, const RunAnswer& answer, Verification& verification) {
  const std::vector<GatedAnswer::Ending>& endings = request.references.at(answer.origin.variant).endings;
  const auto ending = std::find_if(endings.begin(), endings.end(), [&](const auto& one) { return one.number == answer.ending; });
  if (ending == endings.end() || ending->outputs.size() != answer.outputs.size()) return verification.add_unlike();
  for (std::size_t i = 0; i < answer.outputs.size(); ++i) verification.add(ending->outputs[i], answer.outputs[i]);
  if (verification.difference.is_within_tolerance || !verification.culprit.empty()) return;
  verification.culprit = copies_of(*inputs);
}

// The source and the sink of one run_requests().
class Run {
 public:
  Run(const RunSettings& settings, const Task& task, const HostedTask& hosted, std::vector<Request> requests, EventSource events,
      RunReport& report, const Control& control, UnsplitModels& unsplit, const Hosting& hosting)
      : settings_(settings),
        task_(task),
        hosted_(hosted),
        requests_(std::move(requests)),
        report_(report),
        control_(control),
        unsplit_(unsplit),
        events_(std::move(events)),
        budgeted_(hosting.loss_check ? std::make_shared<BudgetedRun>(
                                           task, std::shared_ptr<const HostedTask>(std::shared_ptr<void>(), &hosted), hosting)
                                     : nullptr) {}

  Status warm_up() {
    for (std::uint32_t i = 0; i < settings_.warmup; ++i) {
      TIDELINE_CHECK_OK(control_.check());
      TIDELINE_TRY(const SharedInputs inputs, inputs_of(request(i), loaded_));
      TIDELINE_TRY(const InferResponse response, model_.warm_up({.inputs = inputs,
                                                                 .frame = {.arrived = std::chrono::steady_clock::now()},
                                                                 .timeout = bounded_timeout(task_.spec.timeout),
                                                                 .cancel = control_.cancel}));
      if (settings_.verify && !is_of_another(response.gate)) verify(request(i), inputs, response, report_.verification);
    }
    return {};
  }

  // Why it ended early, if it did.
  std::optional<Error> run(SteadyTime began) {
    began_ = began;
    auto source = open_source();
    if (!source) return std::move(source).error();
    PipelineEnd end = run_pipeline(
        {.source = std::move(*source),
         .executor = budgeted_ ? budgeted_ : hosted_.executor(),
         .in_flight = settings_.in_flight,
         .timeout = bounded_timeout(task_.spec.timeout),
         .cancel = control_.cancel,
         .is_sequential = !settings_.is_stream() && live_ == nullptr},
        [this](Completion& done) { return done.response ? take(done) : count_failure(done.response.error()); },
        model_.reporters().adaptive ? OnFailure::kContinue : OnFailure::kEnd);
    report_.dropped = end.dropped;
    // A recording that is read in full must not end early without an error.
    if (feed_ && (takes_sound(loaded_.chain) || (picture_tensor(loaded_.chain) && feed_->counts_every_frame()))) {
      const FrameCounts counts = feed_->counts();
      if (counts.ended && counts.is_away && !end.error) return Error{ErrorCode::kCorrupt, counts.why};
      if (!counts.why.empty()) report_.notes.push_back(counts.why);
      if (counts.bad > 0 && picture_tensor(loaded_.chain))
        report_.notes.push_back(fmt::format("damaged frames of the video have no result: {}", counts.bad));
    }
    if (const FrameCounts counts = feed_ ? feed_->counts() : FrameCounts(); counts.readings) {
      report_.readings = counts.readings;
      if (counts.ended && !counts.why.empty() && !end.error) return Error{ErrorCode::kInvalidArgument, counts.why};
      if (report_.answered == 0 && !end.error && !report_.last_failure)
        return Error{counts.is_away && counts.readings->read == 0 ? ErrorCode::kDisconnected : ErrorCode::kInvalidArgument,
                     fmt::format("no window of {} readings was completed; {}{}{}", loaded_.chain.signal->length,
                                 counts.is_away ? counts.why : series::describe(*counts.readings),
                                 counts.readings->columns.empty() ? "" : "; ", counts.readings->columns)};
    }
    // A camera has no end of its own, so an interruption is the intended one.
    if (live_ != nullptr && end.error && end.error->code == ErrorCode::kCancelled && report_.answered > 0) return std::nullopt;
    return std::move(end.error);
  }

  // REQUIRES: an answer.
  double throughput_per_s() const {
    const std::uint64_t count = report_.answered;
    if (count == 1) return 1e3 / report_.answers.front().latency.count();
    return static_cast<double>(count - 1) / std::chrono::duration<double>(last_ - first_).count();
  }

 private:
  // Of the only request the folder itself; of a folder of inputs one for each file; of an input that is sent again and again one
  // for each time from the second on, so that no answer writes over another.
  std::string folder_of(const Request& asked, std::uint64_t number) const {
    std::string folder = settings_.save_output;
    if (!asked.name.empty()) folder += "/" + asked.name;
    const std::uint64_t round = live_ != nullptr ? 0 : number / requests_.size();
    return round == 0 ? folder : fmt::format("{}/again{}", folder, round);
  }

  Request& request(std::uint64_t number) { return requests_[number % requests_.size()]; }

  Result<std::shared_ptr<Source>> open_source() {
    SourceOptions options{.rate_per_s = settings_.rate_per_s,
                          .drop = settings_.drop,
                          .frames = settings_.requests,
                          .duration = bounded_timeout(settings_.duration)};
    if (settings_.publisher != nullptr) options.must_wait = settings_.publisher->wait_rule(events_);
    if (live_ == nullptr)
      return std::shared_ptr<Source>(
          std::make_shared<ClockSource>(options, std::chrono::steady_clock::now(),
                                        [this](std::uint64_t number) { return inputs_of(request(number), loaded_); }));
    const SteadyTime begin = std::chrono::steady_clock::now();
    const bool wants_whole =
        task_.second || (settings_.publisher != nullptr && settings_.publisher->wants_pictures(events_.sinks));
    TIDELINE_TRY(feed_, live_->start(loaded_, {wants_whole, settings_.rate_per_s, settings_.drop}));
    if (settings_.publisher != nullptr) settings_.publisher->expect(events_, feed_.get());
    if (!feed_->is_paced()) options.rate_per_s = 0;
    if (budgeted_ && settings_.rate_per_s == 0 && camera::is_video_file(task_.spec.inputs.model.input) &&
        feed_->counts_every_frame())
      budgeted_->loss_check().check_before_returning();
    return std::shared_ptr<Source>(std::make_shared<LiveSource>(feed_, options, begin, [this] {
      return budgeted_ ? budgeted_->hosted()->model().takes_pixels() : model_.takes_pixels();
    }));
  }

  std::vector<SeenPicture> pictures_in(const Request& asked, const InferRequest& sent) const {
    if (live_ != nullptr) return pictures_of(events_.signature, sent);
    std::vector<SeenPicture> pictures = seen_pictures(events_.signature, *sent.inputs);
    for (std::size_t i = 0; i < pictures.size() && i < asked.files.size(); ++i)
      pictures[i].file = name_of({asked.files[i]}, task_.spec.inputs.model.input);
    return pictures;
  }

  // Whether that gate's answer may be the one to a picture that was alike. To the very same features it is the same.
  bool is_of_another(const std::optional<std::size_t>& gate) const {
    const auto* cache = gate ? std::get_if<CacheGate>(&loaded_.gates[*gate]) : nullptr;
    return cache != nullptr && cache->distance > 0;
  }

  // Before the first answer, in every folder that may get one: what an earlier run left there is no part of this one.
  void make_room(std::size_t outputs) {
    if (!has_room_ && !settings_.save_output.empty()) {
      remove_saved_answer(settings_.save_output);
      for (const Request& each : requests_)
        for (const std::string& name : remove_saved_answer(folder_of(each, 0)))
          if (std::strtoull(name.c_str() + std::string_view("output").size(), nullptr, 10) >= outputs)
            report_.notes.push_back(fmt::format("{}/{} is not of this run", folder_of(each, 0), name));
    }
    has_room_ = true;
  }

  // Only a camera waits for its nodes without end.
  Status count_failure(const Error& error) {
    if (!is_route_failure(error) && error.code != ErrorCode::kDeadlineExceeded) return error;
    ++report_.failed;
    report_.last_failure = error;
    return live_ == nullptr && ++failed_in_a_row_ >= kFailedWindowsMax * settings_.in_flight ? Status(error) : Status();
  }

  void keep_result(const Request& asked, std::span<const SeenPicture> pictures, const InferResponse& response,
                   std::uint64_t number) {
    if (settings_.results_kept == 0 || response.outputs.empty()) return;
    if (live_ == nullptr && (number >= requests_.size() || ++report_.inputs > settings_.results_kept)) return;
    ModelResult result = decode_result(events_.signature, response.outputs, pictures);
    if (live_ != nullptr) {
      if (const auto* boxes = boxes_of(result); boxes != nullptr && boxes->empty() && !report_.results.empty()) return;
      report_.results.clear();
    }
    report_.results.push_back({asked.name, with_second_results(std::move(result), response.second.get())});
  }

  Status take(Completion& done) {
    failed_in_a_row_ = 0;
    InferResponse& response = *done.response;
    const FrameInfo& frame = done.request.frame;
    Request live;
    if (live_ != nullptr) live.name = fmt::format("frame{}", frame.number);
    Request& asked = live_ != nullptr ? live : request(frame.number);
    // The other references were computed beforehand.
    if (settings_.verify && (live_ != nullptr || !loaded_.chain.state.empty())) {
      const std::string& variant = response.origin.variant;
      TIDELINE_TRY(asked.references[variant],
                   reference_state_.run(unsplit_.at(variant), done.request, response.is_from_source(), control_.cancel));
    }
    if (settings_.verify) judge(asked, done.request.inputs, response);
    const std::vector<SeenPicture> pictures = pictures_in(asked, done.request);
    keep_result(asked, pictures, response, frame.number);
    make_room(response.outputs.size());
    if (!settings_.save_output.empty())
      TIDELINE_CHECK_OK(save_answer(folder_of(asked, frame.number), loaded_, events_.signature, response.outputs, pictures,
                                    response.origin, response.second.get()));
    if (settings_.publisher != nullptr) {
      // A repeated result has passed no node.
      if (!response.stages.empty()) events_.source = response.stages.front().node;
      if (live_ == nullptr && !asked.name.empty()) {
        done.request.frame.file = asked.name;
        if (takes_sound(loaded_.chain) && loaded_.chain.signal->crop != ClipCrop::kCentre) done.request.frame.position_ms = 0;
      }
      settings_.publisher->publish(events_, done);
    }
    for (const MissingNode& missing : response.missing)
      if (missed_.insert(missing.node).second)
        report_.notes.push_back(fmt::format("results were computed without node '{}': {}", missing.node, missing.why));
    if (settings_.observe) settings_.observe(response);
    // The same doubt about every result is reported once.
    if (!has_doubt_) {
      const std::vector<std::string> notes = answer_notes(loaded_, response.outputs);
      has_doubt_ = !notes.empty();
      report_.notes.insert(report_.notes.end(), notes.begin(), notes.end());
    }
    if (!response.origin.variant.empty()) ++report_.variants[response.origin.variant];
    // Results come in the order of their requests, not of their ends.
    if (report_.answered++ == 0 || done.finished < first_) first_ = done.finished;
    last_ = std::max(last_, done.finished);
    response.outputs.clear();
    const bool is_paced = settings_.is_stream() || live_ != nullptr;
    const Millis wait = is_paced ? Millis(done.started - frame.arrived) : Millis(0);
    response.latency += wait;
    if (by_deadline_ != nullptr) by_deadline_->add(response, response.latency);
    if (response.plan == kRevisedPlan) {
      if (!std::exchange(is_revised_, true))
        report_.notes.push_back(
            fmt::format("--max-loss changed the plan after {} results; latencies and stages are of those", report_.answered - 1));
    } else if (kept_.next(report_.answers, report_.waits_ms, report_.finished_ms)) {
      report_.finished_ms.push_back(Millis(done.finished - began_).count());
      report_.waits_ms.push_back(wait.count());
      report_.answers.push_back(std::move(static_cast<RunAnswer&>(response)));
    }
    control_.report({"Running", static_cast<std::size_t>(report_.answered), settings_.requests, ""});
    return {};
  }

  // Compares a result with the unsplit model's.
  void judge(const Request& asked, const SharedInputs& inputs, const InferResponse& response) {
    const std::optional<std::size_t> at_source = response.is_from_source() ? response.gate : std::nullopt;
    // What a gate repeats was compared when it was new.
    if (!at_source && !is_of_another(response.gate)) verify(asked, inputs, response, report_.verification);
    const GatedAnswer& reference = asked.references.at(response.origin.variant);
    if (!fits_filters(loaded_, reference, at_source)) report_.verification.add_unlike();
    if (response.gate)
      model_.tally()->judge(*response.gate,
                            judge_early(loaded_, loaded_.gates[*response.gate], response.outputs, reference.of_whole()));
  }

  const RunSettings& settings_;
  const Task& task_;
  const HostedTask& hosted_;
  const LoadedModel& loaded_ = task_.loaded;
  ModelExecutor& model_ = hosted_.model();
  std::vector<Request> requests_;
  RunReport& report_;
  const Control& control_;
  const LiveInput* const live_ = task_.live.get();                              // null: `requests_` in turn
  UnsplitModels& unsplit_;                                                      // of live input that is verified
  DeadlineExecutor* const by_deadline_ = model_.reporters().by_deadline.get();  // null: all requests take the plan
  EventSource events_;
  const std::shared_ptr<BudgetedRun> budgeted_;  // null: results are not checked
  bool is_revised_ = false;
  std::shared_ptr<FrameFeed> feed_;  // of live_
  ReferenceState reference_state_{loaded_};
  std::set<std::string> missed_;  // nodes that a note names
  std::uint32_t failed_in_a_row_ = 0;
  bool has_room_ = false;
  bool has_doubt_ = false;
  EvenSample kept_{kRunAnswersKept};
  SteadyTime began_;
  SteadyTime first_;
  SteadyTime last_;
};

// Pieces are loaded again for each input, so a model that fits is loaded whole for many inputs.
bool verifies_in_pieces(const Task& task, const LoadedModel& loaded, std::size_t inputs) {
  constexpr std::size_t kFewInputs = 16;
  const bool has_few = inputs <= kFewInputs && !task.live && loaded.chain.state.empty();
  return is_too_large_to_load(loaded.model) || (has_few && loaded.model.graph().parameter_bytes >= kLargeModelBytes);
}

// Sets what counts as equal. With RunSettings::verify it loads the unsplit models, and computes the requests' references.
Result<UnsplitModels> prepare_verification(const RunSettings& settings, const Task& task, const PlanAnswer& chosen,
                                           const HostedTask& hosted, const Cluster& nodes, std::vector<Request>& requests,
                                           Verification& verification, const Control& control) {
  const LoadedModel& loaded = task.loaded;
  const RouteReporters& route = hosted.model().reporters();
  TIDELINE_TRY(const LoadedModel* planned, variant_of(loaded, chosen.plan.variant));
  verification.narrowest = narrowest_float(planned->model.graph());
  verification.lossy_codecs = lossy_codecs(chosen.plan);
  // A later plan may use any of them.
  if (route.plans && (chosen.question.may_lose_accuracy() || chosen.question.tolerance)) {
    Plan any;
    for (const CodecProfile& codec : chosen.profile().codecs) any.codecs.push_back(codec.name);
    verification.lossy_codecs = lossy_codecs(any);
  }
  if (route.plans && !task.spec.choice.codecs.empty())
    verification.lossy_codecs = lossy_codecs({.codecs = task.spec.choice.codecs});
  if (std::ranges::any_of(verification.lossy_codecs, is_image_codec) && loaded.exit_gates.empty())
    verification.box_threshold = box_threshold(loaded.chain.output_steps);
  if (route.two_party) verification.lossy_codecs = {"fixed-point arithmetic"};
  verification.allowed = settings.tolerance;
  if (!settings.tolerance && !verification.lossy_codecs.empty()) verification.allowed = chosen.plan.tolerance;
  if (route.two_party) verification.allowed = settings.tolerance.value_or(kPrivateTolerance);
  UnsplitModels unsplit;
  if (!settings.verify) return unsplit;
  const std::vector<GatedExit>& exits = hosted.model().endings();
  verification.other_engines =
      accelerated_nodes(nodes, hosted.transport(), route.by_deadline ? nullptr : &chosen.plan, control.cancel);
  const double rounding = verification.other_engines.empty() ? kRoundingSlack : kOtherEngineTolerance.relative;
  const double slack = verification.lossy_codecs.empty() ? rounding : kLossySlack;
  // A result is compared with the file that computed it. What a filter model returns names no variant.
  for (const LoadedModel* each : with_loaded_variants(loaded)) {
    if (each != &loaded && each != planned && !route.adaptive) continue;
    TIDELINE_TRY(GatedReference reference,
                 route.by_deadline ? GatedReference::of_any(*each, exits)
                                   : GatedReference::load(*each, exits, slack, verifies_in_pieces(task, *each, requests.size())));
    for (Request& request : requests) {
      TIDELINE_TRY(const SharedInputs inputs, inputs_of(request, loaded));
      TIDELINE_TRY(request.references[each->variant], reference.run(*inputs, control.cancel));
    }
    unsplit.emplace(each->variant, std::move(reference));
    if (const DType narrowest = narrowest_float(each->model.graph());
        narrowest != DType::kUndefined && verification.narrowest != DType::kBfloat16)
      verification.narrowest = narrowest;
  }
  return unsplit;
}

// What the route has counted, and the plans that the results took.
void report_route(const RouteReporters& route, const LoadedModel& loaded, const PlanAnswer& chosen, SteadyTime began,
                  RunReport& report) {
  const auto& [adaptive, plans, ranked, by_deadline, two_party, group] = route;
  if (two_party) report.two_party = std::make_shared<const PrivateReport>(two_party->report());
  if (by_deadline) {
    report.deadline = by_deadline->finish();
    if (loaded.exits.empty())
      report.notes.emplace_back("the model has no exits, so --deadline adapts only the split to the measured bandwidth");
    const Candidate& most_taken = report.deadline->plans[report.main_plan()].plan;
    report.predicted = most_taken.estimate;
    report.planner = most_taken.plan.planner;
    report.exit = most_taken.plan.exit;
  }
  if (adaptive) {
    report.adaptation = adaptive->report();
    for (adapt::Switch& one : report.adaptation->switches)
      one.at = std::max(Millis(0), one.at - Millis(began - report.adaptation->began));
  }
  if (ranked) report.predicted = ranked->known(report.main_plan()).predicted;
  if (plans) {
    const adapt::KnownPlan& most_taken = plans->known(report.main_plan());
    report.predicted = most_taken.estimate;
    report.planner = most_taken.plan.planner;
  }
  for (const RunAnswer& answer : report.answers)
    report.plans.try_emplace(answer.plan, plans             ? plans->known(answer.plan).plan
                                          : ranked          ? ranked->known(answer.plan).plan
                                          : report.deadline ? report.deadline->plans[answer.plan].plan.plan
                                                            : chosen.plan);
  for (const auto& [id, plan] : report.plans) report.outlines[id] = outline_of(loaded, plan);
}

}  // namespace

bool RunReport::has_early_answers() const {
  return std::any_of(gates.begin(), gates.end(), [](const GateCount& gate) { return gate.answered > 0; }) ||
         std::ranges::any_of(answers, [](const RunAnswer& answer) { return answer.origin.is_followed; });
}

std::uint32_t RunReport::main_plan() const {
  std::map<std::uint32_t, std::size_t> counts;
  for (const RunAnswer& answer : answers)
    if (!answer.stages.empty()) ++counts[answer.plan];
  const auto most = std::ranges::max_element(counts, {}, [](const auto& entry) { return entry.second; });
  return most == counts.end() ? answers.front().plan : most->first;
}

const std::vector<StageReport>& RunReport::stages() const {
  const std::uint32_t plan = main_plan();
  const auto stages_by = [&](const RunAnswer& answer) { return answer.plan == plan ? answer.stages.size() + 1 : 0; };
  const auto fewer = [&](const RunAnswer& a, const RunAnswer& b) { return stages_by(a) < stages_by(b); };
  return std::max_element(answers.begin(), answers.end(), fewer)->stages;
}

Bottleneck bottleneck_of(const std::vector<RunAnswer>& answers, const std::map<std::string, int>& workers) {
  // By name in the order of the route: what each request took of a node's engine, all its stages together, and of each direction
  // of a call.
  std::vector<std::pair<std::string, std::vector<double>>> parts;
  const auto add = [&](const std::string& name, std::size_t answer, Millis time) {
    auto part = std::find_if(parts.begin(), parts.end(), [&](const auto& known) { return known.first == name; });
    if (part == parts.end()) part = parts.insert(parts.end(), {name, {}});
    if (part->second.size() <= answer) part->second.resize(answer + 1);
    part->second[answer] += time.count();
  };
  for (std::size_t k = 0; k < answers.size(); ++k) {
    const std::vector<StageReport>& stages = answers[k].stages;
    for (std::size_t i = 0; i < stages.size(); ++i) {
      // A node's codecs take their turn with its engine.
      const auto known = workers.find(stages[i].node);
      add(stages[i].node + " computes", k,
          (stages[i].compute + stages[i].decode + stages[i].encode) / (known == workers.end() ? 1 : known->second));
      // What the caller sends to the first node is no link of the cluster.
      if (i > 0) add(fmt::format("{} -> {}", stages[i - 1].node, stages[i].node), k, stages[i].receive);
      if (i + 1 < stages.size()) add(fmt::format("{} <- {}", stages[i].node, stages[i + 1].node), k, stages[i].back);
    }
  }
  Bottleneck slowest;
  for (auto& [name, times] : parts) {
    const Millis time(std::accumulate(times.begin(), times.end(), 0.0) / static_cast<double>(answers.size()));
    if (slowest.what.empty() || time > slowest.time) slowest = {name, time};
  }
  return slowest;
}

Result<RunReport> run_requests(RunSettings settings, const Task& task, Hosting hosting, const Control& control) {
  const LoadedModel& loaded = task.loaded;
  const Cluster& cluster = hosting.nodes;
  const PlanAnswer& chosen = hosting.fixed != nullptr ? *hosting.fixed : task.chosen;
  TIDELINE_CHECK_OK(
      check_task(task.spec, settings.features().set(Feature::kResultNowhere, chosen.plan.result_to == ResultTo::kNowhere)));
  TIDELINE_TRY(EventSource events, event_source_of(task, settings.publisher));
  RunReport report{.predicted = chosen.is_predicted ? std::optional(chosen.estimate) : std::nullopt,
                   .planner = chosen.plan.planner,
                   .exit = chosen.plan.exit,
                   .result_to = chosen.plan.result_to,
                   .settings = settings,
                   .tiling = chosen.plan.tiling,
                   .private_run = task.two_party};
  TIDELINE_TRY(std::vector<Request> requests, read_requests(task.spec.inputs.model.input, loaded, report.unread, control));
  if (settings.requests == 0 && settings.duration.count() == 0 && !task.live)
    report.settings.requests = settings.requests = std::max(static_cast<std::uint32_t>(requests.size()), settings.requests_min);
  hosting.fetches = settings.verify || !settings.save_output.empty() || settings.publisher != nullptr || task.second;
  // --verify compares every result with the files of one plan.
  if (task.spec.choice.lossy && !settings.verify && hosting.fixed == nullptr) {
    TIDELINE_TRY(hosting.loss_check, open_loss_check(task, control.cancel));
  }
  TIDELINE_TRY(const auto hosted, HostedTask::open(task, hosting, control));
  ModelExecutor& model = hosted->model();
  report.deployed = hosted->deployed();
  TIDELINE_TRY(UnsplitModels unsplit,
               prepare_verification(settings, task, chosen, *hosted, cluster, requests, report.verification, control));
  if (chosen.plan.tiling && settings.in_flight > 1)
    report.notes.emplace_back("tiles and strips run one request at a time: --in-flight has no effect");
  if (settings.verify && verifies_in_pieces(task, loaded, requests.size()))
    report.notes.emplace_back(
        "to save memory, --verify compared with all blocks of the model, run in this process a few at a time");
  if (!loaded.labels_note.empty()) report.notes.push_back(loaded.labels_note);
  Run run(settings, task, *hosted, std::move(requests), std::move(events), report, control, unsplit, hosting);
  if (settings.delivers_warmup || !chosen.plan.result_to.is_node()) TIDELINE_CHECK_OK(run.warm_up());
  if (settings.on_start) settings.on_start();
  const SteadyTime began = std::chrono::steady_clock::now();
  report.ended = run.run(began);
  if (hosting.loss_check) {
    report.agreement = hosting.loss_check->measured();
    if (const std::string option = option_name(chosen.plan); report.agreement.empty() && hosting.loss_check->breaches().empty() &&
                                                             (!option.empty() || hosting.loss_check->may_follow(option)))
      report.notes.emplace_back("the agreement is not yet measured: no frame with objects was checked");
    for (const MeasuredAgreement& breach : hosting.loss_check->breaches())
      report.notes.push_back(
          breach.passed
              ? breach.withdrawal_text() + ": it was withdrawn"
              : fmt::format("some results were outside the budget until their option was withdrawn: {}", breach.text()));
  }
  report.gates = model.tally()->counts();
  for (std::string& note : model.notes()) report.notes.push_back(std::move(note));
  if (report.answers.empty() && report.ended) return std::move(*report.ended);
  if (report.answers.empty() && report.last_failure) return std::move(*report.last_failure);
  if (report.answers.empty())
    return Error{ErrorCode::kInvalidArgument, settings.duration.count() > 0 ? "--duration ended before the first result"
                                                                            : "the input ended before the first result"};
  report_route(model.reporters(), loaded, chosen, began, report);
  report.throughput_per_s = run.throughput_per_s();
  std::map<std::string, int> workers;
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i)
    workers[cluster.nodes[i].name] =
        i < chosen.estimate.bill.nodes.size() ? chosen.estimate.bill.nodes[i].workers : cluster.nodes[i].workers.value_or(1);
  report.bottleneck = bottleneck_of(report.answers, workers);
  TIDELINE_TRY(const LoadedModel* planned, variant_of(loaded, chosen.plan.variant));
  TIDELINE_CHECK_OK(find_cause(*planned, control.cancel, report.verification));
  report.made_up_inputs = loaded.made_up_inputs;
  return report;
}

}  // namespace tideline
