#include "together_cluster.h"

#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "control/api/task_events.h"
#include "core/base/error_kinds.h"
#include "core/base/limits.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/wall_time.h"
#include "options/task_options.h"
#include "options/trust_option.h"
#include "planning/cluster/monthly_budget.h"
#include "planning/plan/plan.h"
#include "run/run_answers.h"
#include "runtime/deploy/task_host.h"
#include "runtime/multiview/group_answers.h"
#include "runtime/multiview/group_executor.h"
#include "runtime/multiview/group_reference.h"
#include "runtime/multiview/moments.h"
#include "runtime/pipeline/pipeline.h"
#include "together_run.h"

namespace tideline::app {
namespace {

constexpr double kCameraRateDefault = 1;
// One failure may be that of a single frame set. So many in a row end a run: of files if the nodes do not respond, and of cameras
// if the error is one that no retry mends.
constexpr int kGroupFailuresMax = 3;

// Prints who is missing and why, whenever that changes.
class GroupStatusLine {
 public:
  explicit GroupStatusLine(const Context& context) : is_shown_(!context.quiet) {}
  void show(const std::vector<MissingNode>& missing) {
    std::string names;
    std::string lines;
    for (const MissingNode& one : missing) {
      names += one.node + " ";
      lines += fmt::format("{}without {}: {}", lines.empty() ? "" : "\n  ", one.node, printable(one.why, 200));
    }
    show(names, lines.empty() ? "all devices online" : lines);
  }
  void show(const Error& error) { show(std::string(to_string(error.code)), printable(error.message, kMessageBytesMax)); }

 private:
  void show(const std::string& key, const std::string& line) {
    if (is_shown_ && key != last_) fmt::print(stderr, "{}  {}\n", time_text(wall_ms()), line);
    last_ = key;
  }

  const bool is_shown_;
  std::string last_ = "?";
};

// Verifies, publishes and counts the results of one run.
struct GroupResults {
  GroupRun run;
  std::optional<GroupReference> reference = {};  // with --verify
  EventPublisher* publisher = nullptr;           // with --events
  EventSource events = {};

  Status verify(const Moment& images, const Completion& done) {
    TIDELINE_TRY(const GroupReference::Verdict verdict,
                 reference->judge(images, group_result(*done.response), done.request.cancel));
    run.add(verdict);
    return {};
  }
  void add(const std::string& moment, std::uint64_t number, Completion& done) {
    run.add(moment, *done.response, done.latency());
    if (publisher == nullptr) return;
    auto outputs = group_outputs(events.signature.steps, group_result(*done.response).probabilities);
    if (!outputs)
      return fmt::print(stderr, "tideline: no event for {}: {}\n", printable(moment),
                        printable(outputs.error().message, kMessageBytesMax));
    done.response->outputs = std::move(*outputs);
    publisher->publish(events, {.inputs = nullptr, .frame = {.number = number}}, *done.response, done.latency());
  }
};

void print_unread(const MomentFolder& folder, std::size_t& printed) {
  for (; printed < folder.unread().size(); ++printed)
    fmt::print(stderr, "tideline: skipped {}\n", printable(folder.unread()[printed].why, kMessageBytesMax));
}

// Fails only if no frame set has a result.
Status run_group_files(Context& context, const TogetherArguments& arguments, const GroupExecutor& group, MomentFolder& folder,
                       PipelineOptions options, GroupResults& results) {
  const std::size_t count = arguments.requests > 0 ? arguments.requests : folder.size();
  options.source = std::make_shared<ClockSource>(SourceOptions{.rate_per_s = arguments.rate, .frames = count},
                                                 std::chrono::steady_clock::now(),
                                                 [&folder](std::uint64_t number) { return folder.read(number); });
  StepBar bar(context);
  const Control control = bar.control();
  std::size_t unread_printed = folder.unread().size();
  int unanswered = 0;
  const auto take = [&](Completion& done) -> Status {
    const std::uint64_t number = done.request.frame.number;
    control.report({"Running", number, count, ""});
    print_unread(folder, unread_printed);
    if (!done.response) {
      const Error& error = done.response.error();
      results.run.add_failure(folder.name(number), error);
      fmt::print(stderr, "tideline: no result for {}: {}\n", printable(folder.name(number)),
                 printable(error.message, kMessageBytesMax));
      const bool is_unanswered = exit_code_of(error) == kExitUnreachable;
      return is_unanswered && ++unanswered == kGroupFailuresMax ? Status(error) : Status();
    }
    unanswered = 0;
    for (MissingNode& missing : done.response->missing) {
      const auto device = std::find(group.devices().begin(), group.devices().end(), missing.node) - group.devices().begin();
      if (const std::string& error = folder.error(number, static_cast<std::size_t>(device)); !error.empty()) missing.why = error;
    }
    if (results.reference) TIDELINE_CHECK_OK(results.verify(*done.request.inputs, done));
    results.add(folder.name(number), number, done);
    return {};
  };
  const PipelineEnd end = run_pipeline(std::move(options), take, OnFailure::kContinue);
  if (results.run.count() == 0) return end.error ? *end.error : *results.run.first_failure();
  if (!end.error) return {};
  fmt::print(stderr, "tideline: stopped after {} of {} frame sets: {}\n", results.run.count(), count,
             printable(end.error->message, kMessageBytesMax));
  context.exit_code = exit_code_of(*end.error);
  return {};
}

// Until there are as many results as requested, all videos have ended, or Ctrl-C.
Status run_group_cameras(Context& context, const TogetherArguments& arguments, GroupExecutor& group, const GroupChoice& choice,
                         PipelineOptions options, GroupResults& results) {
  options.source = camera_moments(choice, arguments.rate > 0 ? arguments.rate : kCameraRateDefault);
  const Error finished{ErrorCode::kCancelled, "finished"};
  GroupStatusLine status(context);
  int permanent = 0;
  const auto take = [&](Completion& done) -> Status {
    const bool is_first = results.run.count() == 0;
    if (!done.response) {
      const Error& error = done.response.error();
      if (is_first && error.code != ErrorCode::kDisconnected) return error;
      status.show(error);
      permanent = is_permanent(error) ? permanent + 1 : 0;
      return permanent == kGroupFailuresMax ? Status(finished) : Status();
    }
    permanent = 0;
    status.show(done.response->missing);
    const std::int64_t taken_ms =
        wall_ms() - static_cast<std::int64_t>(Millis(std::chrono::steady_clock::now() - done.request.frame.arrived).count());
    if (results.reference) {
      const Result<Moment> images = group.camera_images(done.request, group_result(*done.response));
      const Status verified = images ? results.verify(*images, done) : Status(images.error());
      if (!verified && (done.request.cancel.cancelled() || (is_first && is_permanent(verified.error())))) return verified;
      if (!verified) results.run.add_unverified();
    }
    results.add(time_text(taken_ms), results.run.count(), done);
    return results.run.count() == arguments.requests ? Status(finished) : Status();
  };
  const PipelineEnd end = run_pipeline(std::move(options), take, OnFailure::kContinue);
  return end.error && end.error->code != ErrorCode::kCancelled ? Status(*end.error) : Status();
}

Result<Plan> read_upstream_plan(const std::string& file) {
  TIDELINE_TRY(const std::string text, read_file(file, limits::kConfigFileBytesMax));
  TIDELINE_TRY(Plan plan, parse_plan(text, file));
  const char* const unsupported = plan.result_to != ResultTo::kSource ? "a `result_to`"
                                  : plan.exit                         ? "an `exit`"
                                  : plan.tiling                       ? "tiles or strips"
                                  : !plan.inner_cuts.empty()          ? "cuts inside blocks"
                                                                      : nullptr;
  if (unsupported == nullptr) return plan;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{} has {}, but a group's upstream part runs whole blocks up to its gates and returns its results to "
                           "the source: plan again without that",
                           printable(file, 400), unsupported)};
}

// Before a sink is opened, since that may create files.
Status check_group_outputs(const Cluster& cluster, const std::vector<std::string>& sinks) {
  if (cluster.result_to != "source")
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a group's results return to its source, but the cluster file has `result_to: {}`: remove it, and "
                             "publish the results with --events",
                             cluster.result_to)};
  for (const std::string& text : sinks) {
    TIDELINE_TRY(const answers::AnswerSink sink, answers::parse_answer_sink(text));
    if (sink.filter.needs_tracking())
      return Error{ErrorCode::kInvalidArgument, "--events: `zones` and `visits` need boxes, but a group's results are classes"};
    if (sink.wants_pictures())
      return Error{ErrorCode::kInvalidArgument,
                   "--events: `pictures` and `picture` are not supported, because a group's images stay on its devices"};
  }
  return {};
}

Result<Nanos> parse_nanos(const std::string& text) {
  TIDELINE_TRY(const Millis time, parse_latency(text));
  return std::chrono::duration_cast<Nanos>(time);
}

}  // namespace

Status run_group(Context& context, const TogetherArguments& arguments) {
  TIDELINE_TRY(const Cluster cluster, open_cluster(context, arguments.cluster, {.name = arguments.task.source}));
  TIDELINE_CHECK_OK(check_no_monthly_budget(cluster));
  TIDELINE_CHECK_OK(check_group_outputs(cluster, arguments.task.events));
  TIDELINE_TRY(const Nanos timeout, parse_nanos(arguments.timeout));
  GroupChoice choice{.devices = arguments.devices.empty() ? devices_of(cluster) : arguments.devices};
  TIDELINE_TRY(choice.patience, parse_nanos(arguments.patience));
  const bool is_live = !arguments.cameras.empty();
  std::vector<std::string> folders;
  if (is_live) {
    TIDELINE_TRY(choice.age_max, parse_nanos(arguments.recent));
    choice.cameras = arguments.cameras;
    if (choice.cameras.size() == 1) choice.cameras.assign(choice.devices.size(), arguments.cameras.front());
    choice.shows_pictures = arguments.verify;
  } else {
    TIDELINE_TRY(folders, device_folders(arguments.input, choice.devices));
  }
  TIDELINE_TRY(const RunAnswers sinks, RunAnswers::open(context, arguments.task.events, arguments.model));
  TIDELINE_TRY(
      const GroupModel model,
      GroupModel::load({.model = arguments.model, .config = arguments.config, .pictures = folders}, StepBar(context).control()));
  TIDELINE_CHECK_OK(check_devices(model, choice.devices));
  GroupResults results{.run = GroupRun(model, choice.devices, arguments.verify)};
  if (arguments.verify) {
    TIDELINE_TRY(results.reference, GroupReference::load(model));
  }
  if (sinks.publisher() != nullptr) {
    TIDELINE_TRY(const LoadedModel output, load_group_output(model, arguments.config, StepBar(context).control()));
    results.publisher = sinks.publisher();
    results.events = {.task = task_name_of(arguments.model),
                      .source = cluster.nodes[static_cast<std::size_t>(cluster.source)].name,
                      .signature = signature_of(output),
                      .sinks = sinks.publisher()->sinks()};
  }
  if (!arguments.plan.empty()) {
    TIDELINE_TRY(Plan plan, read_upstream_plan(arguments.plan));
    choice.behind = GroupChoice::Behind{.model = &model.behind, .plan = std::move(plan), .shares = {}};
  }
  std::optional<MomentFolder> folder;
  if (!is_live) {
    TIDELINE_TRY(folder, MomentFolder::open(model, folders, StepBar(context).control()));
    std::size_t printed = 0;
    print_unread(*folder, printed);
  }
  const auto transport = make_node_transport(context.access());
  TaskHost host(model.behind, *transport, {});
  TIDELINE_CHECK_OK(host.apply({GroupRoute{&model, &choice}}, cluster, StepBar(context).control()));
  const std::shared_ptr<GroupExecutor> group = host.model()->reporters().group;
  const PipelineOptions options{.source = nullptr,
                                .executor = host.open_stream(),
                                .timeout = timeout,
                                .cancel = context.interrupted,
                                .is_sequential = true};
  TIDELINE_CHECK_OK(is_live ? run_group_cameras(context, arguments, *group, choice, options, results)
                            : run_group_files(context, arguments, *group, *folder, options, results));
  const int stopped = context.exit_code;
  results.run.print(context, folder ? folder->unread() : std::vector<UnreadFile>());
  if (stopped != kExitOk) context.exit_code = stopped;
  return sinks.finish(context);
}

}  // namespace tideline::app
