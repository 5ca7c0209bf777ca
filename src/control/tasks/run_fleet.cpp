#include "control/tasks/run_fleet.h"

#include <algorithm>
#include <functional>
#include <map>
#include <mutex>
#include <tuple>

#include <fmt/format.h>

#include "control/tasks/task_feeds.h"
#include "control/tasks/task_source.h"
#include "models/load/sample_picture.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {
namespace {

// A moment for every source to be ready.
constexpr Millis kStartDelay{200};
// All sources send for a while before the run, to show what their requests take: a part of the run's time, within these limits.
constexpr double kRehearsalPart = 0.25;
constexpr Millis kRehearsalLeast{2'000};
constexpr Millis kRehearsalMost{10'000};
// Of the time on links: what requests take there that meet no other.
constexpr double kLinksFree = 0.1;

Tier tier_of(const Fleet& fleet, const std::string& node) { return fleet.cluster.nodes[node_index(fleet.cluster, node)].tier; }

// One source of one admitted task.
struct FleetSender {
  std::size_t task = 0;
  std::size_t index = 0;  // among the task's
  LoneRequest expected;   // by the cost model
  std::shared_ptr<TaskSource> source;
};

// Everything that requests of all sources add to.
class Ledger {
 public:
  Ledger(const Fleet& fleet, const FleetPlan& plan)
      : fleet_(fleet), plan_(plan), used_(plan.resources.size()), tasks_(fleet.tasks.size()) {}

  void add(std::size_t task, const RunAnswer& answer, bool is_right) {
    const std::lock_guard lock(mutex_);
    TaskState& state = tasks_[task];
    ++state.answers;
    if (!is_right) ++state.wrong;
    add_use(fleet_.cluster, answer, [this](bool is_link, std::size_t index, double amount) { add_to(is_link, index, amount); });
  }

  void failed(std::size_t task, const Error& error) {
    const std::lock_guard lock(mutex_);
    if (tasks_[task].first_failure.empty()) tasks_[task].first_failure = error.message;
  }

  void report(FleetRun& run, bool verify) const {
    const std::lock_guard lock(mutex_);
    for (std::size_t j = 0; j < tasks_.size(); ++j) {
      run.tasks[j].verified = verify && tasks_[j].answers > 0 && tasks_[j].wrong == 0;
      run.tasks[j].first_failure = tasks_[j].first_failure;
    }
    for (const double used : used_) {
      FleetUse use;
      const FleetResource& resource = plan_.resources[run.resources.size()];
      (resource.is_link ? use.mbit_s : use.cores) = used * (resource.is_link ? 8e-6 : 1e-3) / run.seconds;
      run.resources.push_back(use);
    }
  }

 private:
  struct TaskState {
    std::uint64_t answers = 0;
    std::uint64_t wrong = 0;
    std::string first_failure;
  };

  void add_to(bool is_link, std::size_t index, double amount) {
    for (std::size_t r = 0; r < used_.size(); ++r)
      if (plan_.resources[r].is_link == is_link && plan_.resources[r].index == index) used_[r] += amount;
  }

  const Fleet& fleet_;
  const FleetPlan& plan_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::vector<double> used_;  // bytes of links, milliseconds of nodes
  std::vector<TaskState> tasks_;
};

class Running {
 public:
  Running(const Fleet& fleet, const FleetPlan& plan, const std::vector<LoadedModel>& models, const FleetRunSettings& settings,
          const Control& control)
      : fleet_(fleet), plan_(plan), models_(models), settings_(settings), control_(control), ledger_(fleet, plan) {
    feeds_.resize(fleet.tasks.size());
    for (const FleetTask& task : fleet.tasks) logs_.push_back(std::make_unique<TaskLog>(task.deadline));
  }

  Status deploy(const FleetProfiles& profiles, const Cluster& cluster, Transport& transport) {
    inputs_.reserve(fleet_.models.size());
    for (const FleetModel& model : fleet_.models) {
      const LoadedModel& loaded = models_[inputs_.size()];
      TIDELINE_TRY(ModelInputs inputs, read_inputs(model, loaded, settings_.verify, control_));
      inputs_.push_back(std::move(inputs));
    }
    if (!settings_.answers_store.empty()) {
      TIDELINE_TRY(publisher_, open_publisher(fleet_, settings_.answers_store, settings_.watcher));
    }
    for (std::size_t j = 0; j < fleet_.tasks.size(); ++j) {
      if (!plan_.tasks[j].admitted) continue;
      control_.report({"Deploying", j, fleet_.tasks.size(), fleet_.tasks[j].name});
      const FleetTask& task = fleet_.tasks[j];
      TIDELINE_TRY(feeds_[j], open_feeds_.feed_of(task, inputs_[task.model]));
      for (std::size_t i = 0; i < task.sources.size(); ++i) {
        TIDELINE_CHECK_OK(control_.check());
        TIDELINE_TRY(const Estimate expected, estimate_alone(fleet_, profiles, task, task.sources[i], plan_.tasks[j].blocks));
        FleetSender source{.task = j,
                           .index = i,
                           .expected = lone_request(fleet_, expected),
                           .source = std::make_shared<TaskSource>(task, i, inputs_[task.model], feeds_[j], transport, cluster)};
        const Status deployed =
            source.source->deploy(models_[task.model], plan_of(fleet_, profiles, task, task.sources[i], plan_.tasks[j].blocks),
                                  settings_.shares ? shares_of(fleet_, profiles, plan_, j, i) : NodeShares{}, control_.cancel);
        if (!deployed) return with_context(deployed.error(), fmt::format("[fleet] task '{}'", task.name));
        sources_.push_back(std::move(source));
      }
    }
    return {};
  }

  // Before the run, and as in it: a node that has slept for long takes longer. Waiting for engines is left out, and what links
  // take is what they take when they are free. Sources of the same model and cut for which the same time is expected are alike.
  Result<std::vector<LoneRequest>> rehearse() {
    struct Kind {
      std::vector<double> gateway_ms, cloud_ms;  // of their engines
      std::vector<double> send_ms;               // of links
      std::vector<double> own_ms;                // of all the rest
    };
    std::map<std::tuple<std::size_t, std::uint32_t, Millis>, Kind> kinds;
    const auto kind_of = [&](const FleetSender& source) -> Kind& {
      return kinds[{fleet_.tasks[source.task].model, plan_.tasks[source.task].blocks, source.expected.total()}];
    };
    for (const FleetSender& source : sources_) (void)kind_of(source);
    std::mutex mutex;
    std::optional<Error> failed;
    const auto sink_of = [&](const FleetSender& source) {
      Kind& kind = kind_of(source);
      return RequestSink{.answered =
                             [&](Millis latency, const RunAnswer& answer, bool) {
                               LoneRequest took{.rest = latency};
                               Millis send{0};
                               for (const StageReport& stage : answer.stages) {
                                 took.engine(tier_of(fleet_, stage.node)) += stage.compute;
                                 took.rest -= stage.queue + stage.compute + stage.send;
                                 send += stage.send;
                               }
                               const std::lock_guard lock(mutex);
                               kind.gateway_ms.push_back(took.gateway.count());
                               kind.cloud_ms.push_back(took.cloud.count());
                               kind.send_ms.push_back(send.count());
                               kind.own_ms.push_back(took.rest.count());
                             },
                         .failed =
                             [&](const Error& error) {
                               const std::lock_guard lock(mutex);
                               failed = error;
                             },
                         .dropped = [](std::uint64_t) {}};
    };
    const Millis duration = std::clamp(kRehearsalPart * settings_.duration, kRehearsalLeast, kRehearsalMost);
    TIDELINE_CHECK_OK(send_all("Rehearsing", duration, {}, sink_of));
    TIDELINE_CHECK_OK(control_.check());
    std::vector<LoneRequest> alone;
    for (const FleetSender& source : sources_) {
      Kind& kind = kind_of(source);
      if (kind.own_ms.empty() && failed)
        return with_context(*failed, fmt::format("[fleet] task '{}'", fleet_.tasks[source.task].name));
      // Who sends so rarely, or had no frame on standard input, has shown nothing.
      alone.push_back(kind.own_ms.empty() ? source.expected
                                          : LoneRequest{.gateway = Millis(rank(kind.gateway_ms, 0.5)),
                                                        .cloud = Millis(rank(kind.cloud_ms, 0.5)),
                                                        .rest = Millis(rank(kind.own_ms, 0.5) + rank(kind.send_ms, kLinksFree))});
    }
    return alone;
  }

  Result<FleetRun> run() {
    // Answers of a rehearsal are nobody's.
    for (ModelInputs& inputs : inputs_) inputs.publisher = publisher_;
    TIDELINE_CHECK_OK(send_all("Running", settings_.duration, settings_.overdrive, [&](const FleetSender& source) {
      const std::size_t j = source.task;
      const auto nobody = [](auto&&...) {};
      const RequestSink watch = settings_.watch ? settings_.watch(j) : RequestSink{nobody, nobody, nobody};
      return RequestSink{.answered =
                             [this, j, watch](Millis latency, const RunAnswer& answer, bool is_right) {
                               logs_[j]->answered(latency);
                               ledger_.add(j, answer, is_right);
                               watch.answered(latency, answer, is_right);
                             },
                         .failed =
                             [this, j, watch](const Error& error) {
                               ledger_.failed(j, error);
                               logs_[j]->failed();
                               watch.failed(error);
                             },
                         .dropped =
                             [this, j, watch](std::uint64_t count) {
                               logs_[j]->dropped(count);
                               watch.dropped(count);
                             }};
    }));
    FleetRun run{.tasks = std::vector<FleetTaskRun>(fleet_.tasks.size()), .resources = {}};
    run.seconds = settings_.duration.count() / 1e3;
    ledger_.report(run, settings_.verify);
    if (publisher_) run.answers = publisher_->finish();
    for (const ModelInputs& inputs : inputs_)
      if (!inputs.left_out.empty()) run.left_out.push_back(inputs.left_out);
    for (const FleetSender& source : sources_) add_counts(run.tasks[source.task].gates, source.source->gates());
    for (std::size_t j = 0; j < fleet_.tasks.size(); ++j) {
      run.tasks[j].figures = logs_[j]->figures();
      if (feeds_[j]) run.tasks[j].frames = feeds_[j]->counts();
      if (plan_.tasks[j].admitted && run.tasks[j].figures.on_time()) ++run.on_time;
    }
    return run;
  }

 private:
  // Nearest rank; sorts.
  static double rank(std::vector<double>& values, double share) {
    const auto at = values.begin() + static_cast<std::ptrdiff_t>(share * static_cast<double>(values.size()));
    std::nth_element(values.begin(), at, values.end());
    return *at;
  }

  // Lets every source send at its rate. An error: not all of them could.
  Status send_all(const char* step, Millis duration, const std::map<std::string, double>& overdrive,
                  const std::function<RequestSink(const FleetSender&)>& sink_of) {
    const SteadyTime start = std::chrono::steady_clock::now() + std::chrono::duration_cast<Nanos>(kStartDelay);
    ThreadPool pool;
    std::vector<std::shared_ptr<Pipeline>> streams;
    const auto end_all = [&] {
      for (const auto& stream : streams) stream->stop();
    };
    for (std::size_t n = 0; n < sources_.size(); ++n) {
      const FleetSender& source = sources_[n];
      const auto times = overdrive.find(fleet_.tasks[source.task].name);
      auto stream = source.source->stream(pool, start,
                                          {.number = n,
                                           .duration = std::chrono::duration_cast<Nanos>(duration),
                                           .times_rate = times == overdrive.end() ? 1 : times->second,
                                           .periodic = fleet_.periodic,
                                           .drifts = true},
                                          sink_of(source), control_.cancel);
      if (!stream) {
        end_all();
        return stream.error();
      }
      streams.push_back(std::move(*stream));
    }
    // On this thread, where the caller wants to hear of it.
    const double total_ms = duration.count() + kStartDelay.count();
    for (double ms = 0; ms < total_ms && !control_.cancel.cancelled(); ms += 200) {
      control_.report({step, static_cast<std::size_t>(ms), static_cast<std::size_t>(total_ms), ""});
      (void)control_.cancel.wait_for(std::chrono::milliseconds(200));
    }
    for (std::size_t n = 0; n < streams.size(); ++n)
      if (control_.cancel.cancelled() || fleet_.tasks[sources_[n].task].frames.kind == FrameOrigin::Kind::kListen)
        streams[n]->stop();
    for (const auto& stream : streams) stream->wait();
    return {};
  }

  const Fleet& fleet_;
  const FleetPlan& plan_;
  const std::vector<LoadedModel>& models_;
  const FleetRunSettings& settings_;
  const Control& control_;
  std::vector<ModelInputs> inputs_;  // by model
  TaskFeeds open_feeds_{fleet_.tasks};
  std::vector<std::shared_ptr<FrameFeed>> feeds_;  // by task; null: it sends its model's input
  std::shared_ptr<EventPublisher> publisher_;      // null: nobody hears of answers
  std::vector<std::unique_ptr<TaskLog>> logs_;     // by task
  Ledger ledger_;
  std::vector<FleetSender> sources_;
};

}  // namespace

Fleet stretched(Fleet fleet, double factor) {
  for (Node& node : fleet.cluster.nodes) node.slowdown *= factor;
  for (Link& link : fleet.cluster.links) {
    link.bytes_per_s /= factor;
    link.back_bytes_per_s /= factor;
    link.rtt *= factor;
  }
  for (FleetTask& task : fleet.tasks) {
    task.rate_hz /= factor;
    task.deadline *= factor;
  }
  return fleet;
}

Result<LoadedModel> load_model_of(const Fleet& fleet, std::size_t number, const Control& control,
                                  std::span<const Profile* const> profiles) {
  const FleetModel& model = fleet.models[number];
  // A folder's first picture says what the others are like. A model whose pictures come from cameras needs none.
  ModelArguments arguments = arguments_of(model);
  // Cut as it was when it was measured.
  for (const Profile* profile : profiles)
    if (profile != nullptr)
      arguments.known_chains.insert(arguments.known_chains.end(), {profile->chain_sha256, profile->structure_sha256});
  if (!arguments.known_chains.empty()) arguments.cut_width.reset();
  const bool has_cameras = std::any_of(fleet.tasks.begin(), fleet.tasks.end(), [&](const FleetTask& task) {
    return task.model == number && task.frames.kind != FrameOrigin::Kind::kModel && task.devices.empty();
  });
  TIDELINE_TRY(LoadedModel loaded, has_cameras ? load_camera_model(arguments, control) : load_model(arguments, control));
  // The profile's sample may have had another number of boxes, which a chain's identity counts; plans carry the profile's.
  for (const Profile* profile : profiles)
    if (profile != nullptr && profile->model_sha256 == loaded.model.sha256() &&
        profile->structure_sha256 == loaded.chain.structure_sha256)
      loaded.chain.sha256 = profile->chain_sha256;
  return loaded;
}

Result<std::vector<LoadedModel>> load_models(const Fleet& fleet, const FleetProfiles& profiles, const Control& control) {
  std::vector<LoadedModel> models;
  for (const FleetModel& model : fleet.models) {
    TIDELINE_TRY(LoadedModel loaded, load_model_of(fleet, models.size(), control, profiles.of[models.size()]));
    for (const Profile* profile : profiles.of[models.size()])
      if (profile != nullptr && profile->chain_sha256 != loaded.chain.sha256)
        return Error{ErrorCode::kInvalidArgument, fmt::format("[fleet] a profile of model '{}' was measured with a different "
                                                              "file, configuration or cuts than {}: run `tideline profile` again",
                                                              model.name, model.file)};
    models.push_back(std::move(loaded));
  }
  return models;
}

LoneRequest lone_request(const Fleet& fleet, const Estimate& estimate) {
  LoneRequest expected{.rest = estimate.latency};
  for (const StageEstimate& stage : estimate.stages) {
    expected.engine(tier_of(fleet, stage.node)) += stage.compute;
    expected.rest -= stage.compute;
  }
  return expected;
}

Result<FleetRun> run_fleet(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlan& plan,
                           const std::vector<LoadedModel>& models, const Cluster& cluster, Transport& transport,
                           const FleetRunSettings& settings, const Control& control) {
  for (const auto& [name, times] : settings.overdrive)
    if (std::none_of(fleet.tasks.begin(), fleet.tasks.end(), [&](const FleetTask& task) { return task.name == name; }))
      return Error{ErrorCode::kInvalidArgument, fmt::format("[fleet] no task is named '{}' (--overdrive)", name)};
  if (settings.duration.count() <= 0) return Error{ErrorCode::kInvalidArgument, "[fleet] --duration must be above 0"};
  for (const FleetTask& task : fleet.tasks)
    if (!task.devices.empty())
      return Error{
          ErrorCode::kUnsupported,
          fmt::format("[fleet] task '{}' is a multi-view task, which needs `tideline fleet up` and running nodes", task.name)};
  for (const FleetTask& task : fleet.tasks)
    if (settings.verify && task.frames.kind != FrameOrigin::Kind::kModel)
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("[fleet] the frames of task '{}' can be read only once, so their results cannot be verified: omit --verify",
                      task.name)};
  Running running(fleet, plan, models, settings, control);
  TIDELINE_CHECK_OK(running.deploy(profiles, cluster, transport));
  std::vector<LoneRequest> alone;
  if (settings.measure_alone) {
    TIDELINE_TRY(alone, running.rehearse());
  }
  TIDELINE_TRY(FleetRun run, running.run());
  run.alone = std::move(alone);
  TIDELINE_CHECK_OK(control.check());
  return run;
}

}  // namespace tideline::fleet
