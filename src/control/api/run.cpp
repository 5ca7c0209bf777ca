#include "control/api/run.h"

#include <algorithm>
#include <map>
#include <mutex>
#include <numeric>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/statistics.h"
#include "models/load/answer_checks.h"
#include "models/load/answer_json.h"
#include "models/load/inputs.h"
#include "models/load/verdict.h"
#include "planning/choose/gated_exits.h"
#include "planning/choose/node_caches.h"
#include "runtime/events/event_teller.h"
#include "runtime/events/saved_answers.h"
#include "runtime/gating/gate_counts.h"
#include "runtime/gating/gated_reference.h"
#include "runtime/gating/result_origin.h"
#include "runtime/pipeline/live_input.h"

namespace tideline {
namespace {

struct Request {
  std::string name;  // of its file, in a folder of inputs; empty: the only one
  std::vector<Tensor> inputs;
  std::vector<SeenPicture> pictures;  // those among them
  GatedAnswer reference;              // the unsplit model's; filled when verifying
  std::int64_t taken_ms = 0;          // when a camera took the picture, since 1970; 0: it is of a file
  SteadyTime came{};                  // ... and when it came here
};

// "gate.jpg"; of a batch "gate.jpg to yard.jpg".
std::string name_of(const std::vector<std::string>& files) {
  const auto name = [](const std::string& path) { return path.substr(path.rfind('/') + 1); };
  return files.size() == 1 ? name(files[0]) : name(files.front()) + " to " + name(files.back());
}

Result<std::vector<Request>> read_requests(const std::string& input, const LoadedModel& loaded, std::vector<UnreadFile>& unread,
                                           const Control& control) {
  std::vector<Request> requests;
  std::vector<std::string> files{""};
  if (!input.empty()) {
    TIDELINE_TRY(files, readable_files(loaded, input, unread, control));
  }
  for (const std::vector<std::string>& batch : requests_of(loaded, files)) {
    const std::string& file = batch[0];
    Request request;
    if (file.empty()) {
      request.inputs = copies_of(loaded.sample);
    } else {
      TIDELINE_TRY(request.inputs, read_inputs(loaded, batch));
      if (files.size() > 1 || file != input) request.name = name_of(batch);
    }
    request.pictures = seen_pictures(loaded, request.inputs);
    for (std::size_t i = 0; !file.empty() && i < request.pictures.size() && i < batch.size(); ++i)
      request.pictures[i].file = name_of({batch[i]});
    requests.push_back(std::move(request));
  }
  return requests;
}

void verify(const Request& request, const RunAnswer& answer, Verification& verification) {
  const std::vector<GatedAnswer::Ending>& endings = request.reference.endings;
  const auto ending = std::find_if(endings.begin(), endings.end(), [&](const auto& one) { return one.number == answer.ending; });
  if (ending == endings.end() || ending->outputs.size() != answer.outputs.size()) return verification.add_unlike();
  for (std::size_t i = 0; i < answer.outputs.size(); ++i) verification.add(ending->outputs[i], answer.outputs[i]);
  if (verification.difference.is_within_tolerance || !verification.culprit.empty()) return;
  verification.culprit = copies_of(request.inputs);
}

Status check(const RunSettings& settings, bool is_live) {
  if (settings.timeout.count() <= 0) return Error{ErrorCode::kInvalidArgument, "--timeout must be above 0"};
  if (settings.in_flight < 1 || settings.in_flight > limits::kStreamInFlightMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("--in-flight must be 1 to {}", limits::kStreamInFlightMax)};
  if (settings.rate_per_s != 0 &&
      !(settings.rate_per_s >= limits::kStreamRateMin && settings.rate_per_s <= limits::kStreamRateMax))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--rate must be {:g} to {:g} frames a second", limits::kStreamRateMin, limits::kStreamRateMax)};
  if (settings.tolerance && !(*settings.tolerance >= 0))
    return Error{ErrorCode::kInvalidArgument, "--tolerance must be 0 or more: a share of the largest number of an output"};
  if (settings.duration.count() < 0) return Error{ErrorCode::kInvalidArgument, "--duration must be above 0"};
  if (settings.requests == 0 && settings.duration.count() == 0 && !is_live)
    return Error{ErrorCode::kInvalidArgument, "say when to end: --requests or --duration"};
  if (settings.drop != DropRule::kNone && settings.rate_per_s == 0)
    return Error{ErrorCode::kInvalidArgument, "--drop needs a source with a --rate: without one no frame comes too early"};
  return {};
}

// Each request takes an exit by its deadline: nothing else may choose one.
Status check_deadline(const LoadedModel& loaded, const PlanAnswer& chosen) {
  if (!loaded.gates.empty())
    return Error{ErrorCode::kUnsupported, "--deadline chooses the exit of each request: leave the gates out of model.yaml"};
  if (chosen.inputs.result_to != ResultTo::kSource)
    return Error{ErrorCode::kUnsupported, "--deadline counts until the answer is at the source: leave out --result-to"};
  return {};
}

std::vector<GatedExit> all_exits(const LoadedModel& loaded) {
  std::vector<GatedExit> exits;
  for (const LoadedExit& exit : loaded.exits) exits.push_back({.chain = &exit.chain});
  return exits;
}

// Here, wherever they are kept.
bool wants_answers(const RunSettings& settings) {
  return settings.verify || !settings.save_output.empty() || settings.teller != nullptr;
}

// What a longer time would be: for ever.
Nanos clamped(Millis time) { return std::chrono::duration_cast<Nanos>(std::min<Millis>(time, limits::kRequestDeadlineMax)); }

// One run_requests() under way.
class Run {
 public:
  struct Gates {
    SourceGates* source = nullptr;  // null: there are none
    GateCounts* counts = nullptr;
    const std::vector<GatedExit>* exits = nullptr;  // by ending - 1
    DeadlineRun* by_deadline = nullptr;             // null: all requests take the plan
  };
  Run(const RunSettings& settings, const LoadedModel& loaded, std::vector<Request> requests, ClusterClient& client,
      RunReport& report, const Control& control, LiveInput* live, GatedReference* unsplit, const Gates& gates)
      : settings_(settings),
        loaded_(loaded),
        requests_(std::move(requests)),
        client_(client),
        report_(report),
        control_(control),
        live_(live),
        unsplit_(unsplit),
        gates_(gates),
        picture_(picture_tensor(loaded.chain)) {}

  Status warm_up() {
    for (std::uint32_t i = 0; i < settings_.warmup; ++i) {
      TIDELINE_CHECK_OK(control_.check());
      TIDELINE_TRY(RunAnswer answer, send(request(i), std::chrono::steady_clock::now(), control_.cancel));
      TIDELINE_CHECK_OK(fetch(answer));
      if (gates_.by_deadline == nullptr) gates_.counts->learn(answer);
      if (settings_.verify && !is_of_another(gates_.counts->gate_of(answer, {})))
        verify(request(i), answer, report_.verification);
    }
    return {};
  }

  // Each request when the one before is answered, on this thread.
  std::optional<Error> in_turn() {
    for (std::uint32_t i = 0; i < settings_.requests; ++i) {
      if (Status go = control_.check(); !go) return std::move(go).error();
      const SteadyTime sent = std::chrono::steady_clock::now();
      auto answer = ask({i, sent, i}, control_.cancel);
      if (!answer) return std::move(answer).error();
      const SteadyTime answered = std::chrono::steady_clock::now();
      if (Status taken = take({{i, sent, i}, sent, answered, std::move(*answer)}); !taken) return std::move(taken).error();
    }
    return std::nullopt;
  }

  std::optional<Error> as_stream() {
    const SourceOptions options{.rate_per_s = settings_.rate_per_s,
                                .drop = settings_.drop,
                                .frames = settings_.requests,
                                .duration = clamped(settings_.duration)};
    if (live_ != nullptr)
      if (Status started = live_->start(); !started) return std::move(started).error();
    live_until_ = deadline_in(options.duration);
    StreamEnd end = run_stream(
        options, settings_.in_flight, [this](const StreamFrame& frame, const CancelToken& cancel) { return ask(frame, cancel); },
        [this](StreamAnswer&& answer) { return take(std::move(answer)); }, control_.cancel);
    report_.dropped = end.dropped;
    // However a camera's pictures end, that is the end that was wanted.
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

  Result<RunAnswer> send(const Request& asked, SteadyTime arrived, const CancelToken& cancel) {
    const RunRequest request{.timeout = clamped(settings_.timeout), .cancel = cancel};
    if (gates_.by_deadline == nullptr) return client_.run(views_of(asked.inputs), request);
    const SteadyTime began = std::max(arrived, asked.came);
    return gates_.by_deadline->run(views_of(asked.inputs), request, std::chrono::steady_clock::now() - began);
  }

  // The next picture that can be read: others cost themselves alone.
  Status take_live(std::uint64_t number, const CancelToken& cancel, Request& asked) {
    const bool is_limited = settings_.duration.count() > 0;
    while (asked.inputs.empty()) {
      const auto frame = live_->next(cancel, is_limited ? std::optional(live_until_) : std::nullopt);
      if (!frame) return Error{ErrorCode::kCancelled, "no more pictures come"};
      asked.taken_ms = frame->taken_ms;
      asked.came = std::chrono::steady_clock::now();
      auto inputs = read_frame(loaded_, frame->bytes);
      if (inputs) asked.inputs = std::move(*inputs);
    }
    asked.name = fmt::format("frame{}", number);
    return {};
  }

  // One request on its way through the gates at the source.
  Result<RunAnswer> ask(const StreamFrame& frame, const CancelToken& cancel) {
    if (gates_.source == nullptr && live_ == nullptr) return send(request(frame.number), frame.arrived, cancel);
    Request live;
    const Request& asked = live_ != nullptr ? live : request(frame.number);
    const auto take = [&]() -> Result<std::span<const std::byte>> {
      if (live_ != nullptr) TIDELINE_CHECK_OK(take_live(frame.number, cancel, live));
      return picture_ ? asked.inputs[*picture_].data.span() : std::span<const std::byte>();
    };
    std::optional<std::size_t> gate;
    Result<RunAnswer> answer = Error{};
    if (gates_.source != nullptr) {
      answer = gates_.source->pass(
          frame.turn, take, [&] { return send(asked, frame.arrived, cancel); }, cancel, gate);
    } else {
      TIDELINE_CHECK_OK(take());
      answer = send(asked, frame.arrived, cancel);
    }
    const std::lock_guard lock(mutex_);
    if (answer && gate) answered_at_source_.emplace(frame.number, *gate);
    if (answer && live_ != nullptr) sent_.emplace(frame.number, std::move(live));
    return answer;
  }

  // Of an answer that is taken; its picture is needed once.
  Result<Request> taken(std::uint64_t number) {
    std::unique_lock lock(mutex_);
    Request asked = std::move(sent_.extract(number).mapped());
    lock.unlock();
    asked.pictures = seen_pictures(loaded_, asked.inputs);
    if (unsplit_ != nullptr) {
      TIDELINE_TRY(asked.reference, unsplit_->run(asked.inputs, control_.cancel));
    }
    return asked;
  }

  // Whether that gate's answer may be the one to a picture that was alike. To the very same features it is the same.
  bool is_of_another(const std::optional<std::size_t>& gate) const {
    const auto* cache = gate ? std::get_if<CacheGate>(&loaded_.gates[*gate]) : nullptr;
    return cache != nullptr && cache->distance > 0;
  }

  // What is kept elsewhere, where somebody here wants to see it.
  Status fetch(RunAnswer& answer) {
    if (!answer.receipt || !wants_answers(settings_)) return {};
    TIDELINE_TRY(answer.outputs, client_.fetch(answer, clamped(settings_.timeout)));
    return {};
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

  Status take(StreamAnswer&& done) {
    TIDELINE_CHECK_OK(fetch(done.answer));
    Request live;
    if (live_ != nullptr) {
      TIDELINE_TRY(live, taken(done.frame.number));
    }
    const Request& asked = live_ != nullptr ? live : request(done.frame.number);
    const std::optional<std::size_t> at_source = take_gate_at_source(done.frame.number);
    judge(asked, done, at_source);
    if (gates_.by_deadline == nullptr) done.answer.origin.exit = report_.exit.value_or("");
    name_origin(loaded_, *gates_.exits, at_source, done.answer);
    make_room(done.answer.outputs.size());
    if (!settings_.save_output.empty())
      TIDELINE_CHECK_OK(
          save_answer(folder_of(asked, done.frame.number), loaded_, done.answer.outputs, asked.pictures, done.answer.origin));
    if (settings_.teller != nullptr) {
      // A repeated answer has come by no node.
      if (!done.answer.stages.empty()) source_ = done.answer.stages.front().node;
      settings_.teller->tell({.task = settings_.task,
                              .source = source_,
                              .number = done.frame.number,
                              .latency = done.answered - std::max(done.frame.arrived, asked.came),
                              .taken_ms = asked.taken_ms},
                             loaded_, asked.inputs, done.answer, settings_.teller->places());
    }
    // The same doubt about every answer is one.
    if (!has_doubt_) {
      const std::vector<std::string> notes = answer_notes(loaded_, done.answer.outputs);
      has_doubt_ = !notes.empty();
      report_.notes.insert(report_.notes.end(), notes.begin(), notes.end());
    }
    if (report_.answered++ == 0) first_ = done.answered;
    last_ = std::max(last_, done.answered);
    done.answer.outputs.clear();
    const Millis wait(done.sent - done.frame.arrived);
    done.answer.latency += wait;
    if (gates_.by_deadline != nullptr) gates_.by_deadline->add(done.answer, done.answer.latency);
    if (kept_.next(report_.answers, report_.waits_ms)) {
      report_.waits_ms.push_back(wait.count());
      report_.answers.push_back(std::move(done.answer));
    }
    control_.report({"Running", static_cast<std::size_t>(report_.answered), settings_.requests, ""});
    return {};
  }

  std::optional<std::size_t> take_gate_at_source(std::uint64_t number) {
    const std::lock_guard lock(mutex_);
    const auto found = answered_at_source_.extract(number);
    return found ? std::optional(found.mapped()) : std::nullopt;
  }

  // Counts an answer and compares it.
  void judge(const Request& asked, const StreamAnswer& done, std::optional<std::size_t> at_source) {
    std::optional<std::size_t> gate;
    if (gates_.by_deadline == nullptr) {
      gates_.counts->add(done.answer, at_source);
      gate = gates_.counts->gate_of(done.answer, at_source);
    }
    if (!settings_.verify) return;
    // What a gate repeats was compared when it was new.
    if (!at_source && !is_of_another(gate)) verify(asked, done.answer, report_.verification);
    if (!fits_filters(loaded_, asked.reference, at_source)) report_.verification.add_unlike();
    if (gate)
      gates_.counts->judge(*gate, judge_early(loaded_, loaded_.gates[*gate], done.answer.outputs, asked.reference.of_whole()));
  }

  const RunSettings& settings_;
  const LoadedModel& loaded_;
  std::vector<Request> requests_;
  ClusterClient& client_;
  RunReport& report_;
  const Control& control_;
  LiveInput* const live_;          // null: `requests_` in turn
  GatedReference* const unsplit_;  // of live input that is verified
  const Gates gates_;
  const std::optional<std::size_t> picture_;  // among the inputs
  SteadyTime live_until_{};
  std::mutex mutex_;
  // Guarded by mutex_, until their answers are taken: live requests, and which gate at the source gave an answer.
  std::map<std::uint64_t, Request> sent_;
  std::map<std::uint64_t, std::size_t> answered_at_source_;
  std::string source_;  // the first node
  bool has_room_ = false;
  bool has_doubt_ = false;
  EvenSample kept_{kRunAnswersKept};
  SteadyTime first_;
  SteadyTime last_;
};

}  // namespace

bool RunReport::has_early_answers() const {
  return std::any_of(gates.begin(), gates.end(), [](const GateCount& gate) { return gate.answered > 0; });
}

std::uint32_t RunReport::main_plan() const {
  if (!deadline) return 0;
  const auto fewer = [](const DeadlineCount& a, const DeadlineCount& b) { return a.answered < b.answered; };
  return static_cast<std::uint32_t>(std::max_element(deadline->plans.begin(), deadline->plans.end(), fewer) -
                                    deadline->plans.begin());
}

const std::vector<StageReport>& RunReport::stages() const {
  const std::uint32_t plan = main_plan();
  const auto stages_by = [&](const RunAnswer& answer) { return answer.plan == plan ? answer.stages.size() + 1 : 0; };
  const auto fewer = [&](const RunAnswer& a, const RunAnswer& b) { return stages_by(a) < stages_by(b); };
  return std::max_element(answers.begin(), answers.end(), fewer)->stages;
}

Bottleneck bottleneck_of(const std::vector<RunAnswer>& answers) {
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
      add(stages[i].node + " computes", k, stages[i].compute + stages[i].decode + stages[i].encode);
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

Result<RunReport> run_requests(const RunSettings& settings, const std::string& input, const LoadedModel& loaded,
                               const Cluster& cluster, Transport& transport, const PlanAnswer& chosen, const Control& control,
                               LiveInput* live) {
  TIDELINE_CHECK_OK(check(settings, live != nullptr));
  if (chosen.plan.result_to == ResultTo::kNowhere && wants_answers(settings))
    return Error{ErrorCode::kInvalidArgument,
                 "--verify, --save-output and --answers need the answer here: leave out --result-to nowhere (or the plan's "
                 "result_to)"};
  RunReport report{.predicted = chosen.is_predicted ? std::optional(chosen.estimate) : std::nullopt,
                   .planner = chosen.plan.planner,
                   .exit = chosen.plan.exit,
                   .result_to = chosen.plan.result_to,
                   .settings = settings};
  TIDELINE_TRY(std::vector<Request> requests, read_requests(input, loaded, report.unread, control));
  report.verification.narrowest = narrowest_float(loaded.model.graph());
  report.verification.lossy_codecs = lossy_codecs(chosen.plan);
  report.verification.allowed = settings.tolerance;
  if (!settings.tolerance && !report.verification.lossy_codecs.empty()) report.verification.allowed = chosen.plan.tolerance;
  const bool has_deadline = settings.deadline.count() > 0;
  if (has_deadline) TIDELINE_CHECK_OK(check_deadline(loaded, chosen));
  const std::vector<GatedExit> exits = has_deadline ? all_exits(loaded) : gated_exits(loaded);
  std::optional<GatedReference> unsplit;
  if (settings.verify) {
    const double slack = report.verification.lossy_codecs.empty() ? kRoundingSlack : kLossySlack;
    TIDELINE_TRY(unsplit, has_deadline ? GatedReference::of_any(loaded, exits) : GatedReference::load(loaded, exits, slack));
    for (Request& request : requests) {
      TIDELINE_TRY(request.reference, unsplit->run(request.inputs, control.cancel));
    }
  }

  TIDELINE_TRY(const auto source_gates, SourceGates::make(loaded));
  if (source_gates && chosen.plan.result_to != ResultTo::kSource)
    return Error{ErrorCode::kUnsupported,
                 "a gate at the source repeats answers that came there: leave out --result-to, or the gates of model.yaml"};
  Program program;
  std::vector<GatedCache> caches;
  if (!has_deadline) {
    ProgramShape shape = shape_of(loaded.chain);
    shape.exits = exits;
    TIDELINE_TRY(caches, gated_caches(loaded));
    shape.caches = caches;
    TIDELINE_TRY(program, lower(chosen.plan, cluster, shape));
  }
  GateCounts counts(loaded, has_deadline ? std::vector<GatedExit>() : exits, caches, program);

  // Whoever waits a second for an answer waits no longer for a node that says nothing.
  ClusterClient client(transport, cluster, clamped(settings.timeout));
  const ClusterClient::Progress progress = [&](const std::string& node, Bytes done, Bytes total) {
    control.report({"Pushing segments", static_cast<std::size_t>(100 * done / std::max<Bytes>(1, total)), 100, node});
  };
  std::unique_ptr<DeadlineRun> by_deadline;
  if (has_deadline) {
    TIDELINE_TRY(by_deadline,
                 DeadlineRun::open(client, loaded, cluster, chosen, settings.deadline, control, progress, report.deployed));
  } else {
    TIDELINE_TRY(report.deployed,
                 client.deploy(loaded.model, loaded.chain, chosen.plan, control.cancel, progress, {}, exits, caches));
  }
  if (!loaded.labels_note.empty()) report.notes.push_back(loaded.labels_note);
  Run run(settings, loaded, std::move(requests), client, report, control, live, unsplit ? &*unsplit : nullptr,
          {source_gates.get(), &counts, &exits, by_deadline.get()});
  TIDELINE_CHECK_OK(run.warm_up());
  report.ended = settings.is_stream() || live != nullptr ? run.as_stream() : run.in_turn();
  report.gates = counts.finish(source_gates ? source_gates->counts() : std::vector<GateCount>());
  if (report.answers.empty())
    return report.ended ? std::move(*report.ended)
                        : Error{ErrorCode::kInvalidArgument, "--duration ended before the first answer"};
  if (by_deadline) {
    report.deadline = by_deadline->finish();
    if (loaded.exits.empty())
      report.notes.emplace_back("model.yaml names no exits: with --deadline the whole model is cut where the links want it");
    if (!chosen.why_not.empty())
      report.notes.push_back(
          fmt::format("over links as in the cluster file no exit is predicted to answer within {}: requests take "
                      "the fastest plan then",
                      format_millis(settings.deadline)));
    const Candidate& most_taken = report.deadline->plans[report.main_plan()].plan;
    report.predicted = most_taken.estimate;
    report.planner = most_taken.plan.planner;
    report.exit = most_taken.plan.exit;
  }
  report.throughput_per_s = run.throughput_per_s();
  report.bottleneck = bottleneck_of(report.answers);
  TIDELINE_CHECK_OK(find_cause(loaded, control.cancel, report.verification));
  report.made_up_inputs = loaded.made_up_inputs;
  return report;
}

}  // namespace tideline
