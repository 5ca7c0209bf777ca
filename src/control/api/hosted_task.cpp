#include "control/api/hosted_task.h"

#include <utility>

#include "control/api/open_deployment.h"
#include "models/load/variants.h"
#include "net/access/node_access.h"
#include "runtime/deploy/first_stage.h"
#include "runtime/executors/private_executor.h"

namespace tideline {
namespace {

EngineChoice engine_of(const TaskSpec& spec) {
  const ModelArguments& model = spec.inputs.model;
  EngineChoice engine{spec.engine.value_or(local_engine(model.has_threads || model.threads > 1 ? model.threads : 0)),
                      spec.device};
  // Only ONNX Runtime's own threads follow the load.
  if (!engine.is_cpu() && engine.options.is_elastic) engine.options = {.threads = usual_threads(spec.device)};
  return engine;
}

Result<std::shared_ptr<const FirstStage>> open_first_stage(const Task& task, const Control& control) {
  const FirstStageOption* const option = task.first_stage();
  if (option == nullptr || !task.chosen.cascade) return std::shared_ptr<const FirstStage>();
  const std::shared_ptr<const LoadedModel>& own = task.spec.choice.first_stage_model;
  return FirstStage::open(*option, own ? *own : task.loaded, engine_of(task.spec), task.chosen.cascade->passed_max,
                          control.cancel);
}

// A dropped frame would reset the state. Without a live input, the frames are files or have callers that wait.
bool may_drop_frames(const Task& task) { return task.live && task.live->replaces_frames() && task.loaded.chain.state.empty(); }

TaskHostOptions host_options(const Task& task, const Hosting& hosting) {
  const PlanAnswer& chosen = hosting.fixed != nullptr ? *hosting.fixed : task.chosen;
  // Whoever waits a second for a result waits no longer for a node that says nothing.
  return {.model = {.connect_timeout = bounded_timeout(task.spec.timeout),
                    .fetches = hosting.fetches,
                    .is_unattended = task.spec.is_shared,
                    .source = Features().set(Feature::kMixedSources, task.spec.is_shared),
                    .runs_untiled_here = task.spec.entry == kAtTiles,
                    .tile_sharing = hosting.tile_sharing,
                    .policy = {.kept_blocks = chosen.question.keep_on_source.value_or(0)},
                    .loss_check = hosting.loss_check,
                    .source_gates = hosting.source_gates},
          .keeps_state = !task.spec.is_shared};
}

}  // namespace

Result<ModelRoute> HostedTask::route_of(const Task& task, const Hosting& hosting) {
  const TaskSpec& spec = task.spec;
  if (task.two_party) {
    const auto over = [&](const Link& link) {
      if (!hosting.shapes_links) return transport_.get();
      const Nanos rtt = std::chrono::duration_cast<Nanos>(link.rtt);
      return shaped_.emplace_back(make_shaped_transport(*transport_, {link.bytes_per_s, link.back_bytes_per_s, rtt})).get();
    };
    PrivateRun& run = *task.two_party;
    TIDELINE_TRY(run.roles, private_roles(hosting.nodes, spec.server, spec.dealer));
    run.to_server = over(run.roles.device_to_server);
    run.to_dealer = over(run.roles.device_to_dealer);
    return ModelRoute(PrivateRoute{task.two_party});
  }
  if (hosting.fixed != nullptr) return ModelRoute(PlanRoute{hosting.fixed->plan});
  if (spec.cluster.empty()) return ModelRoute(LocalRoute{engine_of(spec), task.chosen.plan.variant});
  if (spec.exit_deadline) return ModelRoute(DeadlineRoute{&task.chosen, *spec.exit_deadline, spec.choice.codecs});
  if (!spec.adapts) return ModelRoute(PlanRoute{task.chosen.plan});
  const Millis interval = spec.switch_interval.value_or(adapt::kSwitchIntervalDefault);
  if (!spec.replans()) return ModelRoute(FailOverRoute{&task.chosen, interval});
  return ModelRoute(AdaptiveRoute{&task.chosen, interval, spec.choice.rate_per_s, spec.choice.codecs, may_drop_frames(task)});
}

Result<DeployReport> HostedTask::deploy(const Task& task, const Hosting& hosting, const TaskHostOptions& options,
                                        const Control& control, std::unique_ptr<TaskHost>& host) {
  TIDELINE_TRY(const ModelRoute route, route_of(task, hosting));
  if (!std::holds_alternative<LocalRoute>(route) || !features_of(task.loaded).has(Feature::kNodeGates)) {
    host = std::make_unique<TaskHost>(task.loaded, *transport_, options);
    return host->apply({route}, hosting.nodes, control);
  }
  TIDELINE_TRY(embedded_.emplace_back(), EmbeddedNode::start(engine_of(task.spec)));
  const EmbeddedNode& node = *embedded_.back();
  TIDELINE_TRY(const LoadedModel* runs, variant_of(task.loaded, task.chosen.plan.variant));
  Plan plan = node.plan_of(runs->chain);
  plan.variant = runs->variant;
  host = std::make_unique<TaskHost>(task.loaded, node.transport(), options);
  TIDELINE_CHECK_OK(host->apply({PlanRoute{plan}}, node.cluster(), {.cancel = control.cancel}));
  return DeployReport();
}

Result<cascade::Cascade> HostedTask::host_second(const Task& first, const Cluster& nodes, const Control& control) {
  TaskHostOptions options = host_options(*first.second, {});
  options.model.source = {Feature::kCrops};
  options.model.is_unattended = first.spec.is_shared;
  if (const auto applied = deploy(*first.second, {.nodes = nodes}, options, control, second_); !applied)
    return with_context(applied.error(), "--then");
  const auto current = [this, model = second_->as_second()]() -> Result<cascade::SecondModel> {
    cascade::SecondModel now = model;
    now.takes_pixels = second_->takes_pixels();
    return now;
  };
  return cascade::Cascade(pool_, {.crops = first.spec.then.crops, .deadline = options.model.connect_timeout, .second = current});
}

Result<std::unique_ptr<HostedTask>> HostedTask::open(const Task& task, const Hosting& hosting, const Control& control) {
  auto hosted = std::make_unique<HostedTask>();
  hosted->transport_ = make_node_transport(task.access);
  TaskHostOptions options = host_options(task, hosting);
  TIDELINE_TRY(auto stage, hosting.loss_check ? open_first_stage(task, control) : std::shared_ptr<const FirstStage>());
  if (stage) options.model.first_stage = FirstStagePlace::kBeforeRoutes;
  TIDELINE_TRY(hosted->deployed_, hosted->deploy(task, hosting, options, control, hosted->first_));
  std::optional<cascade::Cascade> second;
  if (const Task& first = hosting.with_second_of != nullptr ? *hosting.with_second_of : task; first.second) {
    TIDELINE_TRY(const cascade::Cascade cascade, hosted->host_second(first, hosting.nodes, control));
    second.emplace(cascade);
  }
  hosted->executor_ = hosted->first_->open_stream(second);
  if (hosting.loss_check) hosting.loss_check->use_first_stage(std::move(stage));
  return hosted;
}

}  // namespace tideline
