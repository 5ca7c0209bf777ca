#include "control/operator/fleet_operator.h"

#include <algorithm>
#include <set>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "control/operator/resource_marks.h"
#include "core/base/guard.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/heap.h"

namespace tideline::fleet_operator {
namespace {

constexpr std::chrono::milliseconds kOperatorTick{200}, kOperatorRetryMax{5'000};
constexpr std::chrono::seconds kHousekeepingPeriod{30};
// Longer than a candidate needs to notice and take a free Lease.
constexpr std::chrono::milliseconds kBusyHesitation{1'000};

// Its name becomes the value of a label.
bool can_be_led(const Json& fleet) {
  return is_name(kube::name_of(fleet)) && (!kube::is_terminating(fleet) || has_finalizer(fleet));
}

// `kubectl apply` keeps a copy of the whole resource in an annotation.
Json trim_resource(Json resource) {
  Json applied = kube::value_at(resource, {"metadata", "annotations", kAppliedAnnotation});
  resource["metadata"].erase("annotations");
  if (!applied.is_null()) resource["metadata"]["annotations"][kAppliedAnnotation] = std::move(applied);
  return resource;
}

}  // namespace

Operator::Operator(OperatorSettings settings, kube::Client& client, Transport& transport)
    : settings_(std::move(settings)),
      paths_(settings_.name_space),
      client_(client),
      transport_(transport),
      fleet_statuses_(client, paths_.fleets),
      task_statuses_(client, paths_.tasks),
      models_(settings_.cache, settings_.model_bytes_max, [this] { wake(""); }),
      fleets_(client, {.path = paths_.fleets,
                       .trim = trim_resource,
                       .on_change = [this](const Object& before, const Object& after) { on_spec_change(before, after, false); }}),
      tasks_(client, {.path = paths_.tasks,
                      .trim = trim_resource,
                      .on_change = [this](const Object& before, const Object& after) { on_spec_change(before, after, true); }}),
      pods_(client, {.path = paths_.pods,
                     .label_selector = std::string(kTierLabel),
                     .trim = trim_pod,
                     .on_change = [this](const Object&, const Object&) { wake(""); }}),
      leases_(client, {.path = paths_.leases, .label_selector = std::string(kFleetLabel)}) {}

Result<std::unique_ptr<Operator>> Operator::start(OperatorSettings settings, kube::Client& client, Transport& transport) {
  TIDELINE_CHECK_OK(make_folders(settings.cache + "/fleets"));
  try {
    return std::unique_ptr<Operator>(new Operator(std::move(settings), client, transport));
  } catch (const std::system_error&) {
    return Error{ErrorCode::kOverloaded, "cannot start a thread to watch the API server"};
  }
}

Operator::~Operator() = default;

bool Operator::is_synced() const { return fleets_.is_synced() && tasks_.is_synced() && pods_.is_synced() && leases_.is_synced(); }

std::optional<std::string> Operator::why_not_ready() const {
  if (!is_synced()) return "the resources have not been listed yet";
  const std::vector<Object> fleets = fleets_.select(can_be_led);
  const std::lock_guard lock(mutex_);
  for (const Object& fleet : fleets)
    if (const auto found = workers_.find(kube::name_of(*fleet)); found == workers_.end() || !found->second.worker->can_lead())
      return "the models of a fleet have not been downloaded yet; see the log";
  return std::nullopt;
}

void Operator::wake(const std::string& fleet) {
  const std::lock_guard lock(mutex_);
  for (const auto& [name, each] : workers_)
    if (fleet.empty() || fleet == name) each.worker->wake();
}

void Operator::on_spec_change(const Object& before, const Object& after, bool is_task) {
  // A status that has been written.
  if (before && after && kube::uid_of(*before) == kube::uid_of(*after) &&
      kube::generation_of(*before) == kube::generation_of(*after) &&
      kube::is_terminating(*before) == kube::is_terminating(*after) && (is_task || applied_spec(*before) == applied_spec(*after)))
    return;
  for (const Object& each : {before, after})
    if (each) wake(is_task ? fleet_of(*each) : kube::name_of(*each));
}

// An operator that leads no fleet has no Lease by which others know of it. So only it, and those that lead no more than all known
// ones, take an available Lease at once.
std::chrono::milliseconds Operator::hesitation() const {
  const int own = fleets_led_;
  std::map<std::string, int> others;
  for (const Object& lease : leases_.select()) ++others[kube::text_at(*lease, {"spec", "holderIdentity"})];
  others.erase("");
  others.erase(settings_.identity);
  const bool leads_fewest =
      !others.empty() && std::ranges::all_of(others, [&](const auto& other) { return own <= other.second; });
  return own == 0 || leads_fewest ? std::chrono::milliseconds(0) : kBusyHesitation;
}

void Operator::end_worker(std::unique_ptr<FleetWorker> worker, bool is_deleted) {
  worker->stop(is_deleted);
  // Its end waits for sinks and nodes. Without a thread for that, it ends here.
  const auto held = std::make_shared<std::unique_ptr<FleetWorker>>(std::move(worker));
  (void)ending_workers_.post([held] { held->reset(); });
}

void Operator::update_workers() {
  const FleetWorker::Shared shared{.settings = settings_,
                                   .paths = paths_,
                                   .client = client_,
                                   .transport = transport_,
                                   .models = models_,
                                   .fleets = fleets_,
                                   .tasks = tasks_,
                                   .pods = pods_,
                                   .leases = leases_,
                                   .hesitation = [this] { return hesitation(); },
                                   .turn = turn_,
                                   .fleets_led = fleets_led_};
  const std::lock_guard lock(mutex_);
  for (auto each = workers_.begin(); each != workers_.end();) {
    const Object fleet = fleets_.find(each->first);
    if (fleet && kube::uid_of(*fleet) == each->second.uid && can_be_led(*fleet)) {
      ++each;
      continue;
    }
    auto worker = std::move(each->second.worker);
    each = workers_.erase(each);
    end_worker(std::move(worker), true);
  }
  for (const Object& fleet : fleets_.select(can_be_led))
    if (!workers_.contains(kube::name_of(*fleet)))
      workers_.emplace(kube::name_of(*fleet), Worker{kube::uid_of(*fleet), std::make_unique<FleetWorker>(shared, *fleet)});
}

// All operators write the same here.
Status Operator::write_statuses(const CancelToken& cancel) {
  std::set<std::string> led;
  for (const Object& fleet : fleets_.select()) {
    if (can_be_led(*fleet)) led.insert(kube::name_of(*fleet));
    if (is_name(kube::name_of(*fleet))) continue;
    const std::string reason = fmt::format("metadata.name must be {}", kNameRule);
    TIDELINE_CHECK_OK(fleet_statuses_.write(*fleet, plain_status("invalid", reason, kube::generation_of(*fleet)), cancel));
  }
  fleet_statuses_.forget_others();
  for (const Object& task : tasks_.select([&](const Json& each) { return !led.contains(fleet_of(each)); })) {
    const std::string reason = fmt::format("spec.fleet: there is no Fleet '{}'", printable(fleet_of(*task)));
    TIDELINE_TRY(const bool has_written,
                 task_statuses_.write(*task, plain_status("pending", reason, kube::generation_of(*task)), cancel));
    // The Fleet may have come meanwhile.
    if (has_written && fleets_.find(fleet_of(*task))) return {};
  }
  task_statuses_.forget_others();
  return {};
}

void Operator::run(const CancelToken& cancel) {
  Backoff backoff(kOperatorTick, kOperatorRetryMax);
  LogLimit failures;
  SteadyTime statuses_due{}, housekeeping_due{};
  while (!cancel.wait_for(kOperatorTick)) {
    if (!is_synced()) continue;
    guarded("following the fleets", [&] {
      update_workers();
      const SteadyTime now = std::chrono::steady_clock::now();
      if (now >= housekeeping_due) {
        housekeeping_due = now + kHousekeepingPeriod;
        models_.sweep();
        trim_heap();
      }
      if (now < statuses_due) return;
      const Status written = write_statuses(cancel);
      if (written) return backoff.reset();
      statuses_due = std::chrono::steady_clock::now() + backoff.next();
      if (!cancel.cancelled()) failures.log(LogLevel::kWarning, "cannot write statuses: " + written.error().message);
    });
  }
  std::unique_lock lock(mutex_);
  std::map<std::string, Worker> workers = std::exchange(workers_, {});
  lock.unlock();
  for (auto& [name, each] : workers) end_worker(std::move(each.worker), fleets_.find(name) == nullptr);
  ending_workers_.finish();
}

void Operator::add_metrics(metrics::Exposition& out) const {
  for (const auto& [request, count] : client_.counts())
    out.add(
        metrics::CounterName{"tideline_operator_api_requests_total", "Finished requests to the API server; code 0: no reply."},
        {{"method", request.first}, {"code", std::to_string(request.second)}}, count);
  const std::lock_guard lock(mutex_);
  for (const auto& [name, each] : workers_) each.worker->add_metrics(out);
}

}  // namespace tideline::fleet_operator
