#include "control/coordinator/coordinator.h"

#include <algorithm>
#include <system_error>
#include <utility>

#include <nlohmann/json.hpp>

#include "control/coordinator/fleet_parts.h"
#include "control/coordinator/supervisor.h"
#include "control/coordinator/wanted/fleet_request.h"
#include "core/base/guard.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::milliseconds kRoundPeriod{100};
// A round visits all tasks, and each deployment that ends asks for one. Without a pause, a fail-over would have a quadratic cost.
constexpr std::chrono::microseconds kRoundPausePerTask{100};
// For the same reason, a larger fleet shows a change with its next snapshot, or when the status is requested.
constexpr std::size_t kPromptViewTasksMax = 64;

Error request_overload() { return {ErrorCode::kOverloaded, "out of memory or threads; try again later"}; }

std::future<std::string> ready_reply(const Result<std::string>& reply) {
  std::promise<std::string> promise;
  promise.set_value(write_answer(reply));
  return promise.get_future();
}

}  // namespace

struct Coordinator::PendingRequest {
  std::unique_ptr<FleetRequest> request;
  std::promise<std::string> promise = {};
  std::string reply = {};
};

Coordinator::Coordinator(CoordinatorSetup setup, Transport& transport)
    : director_(setup.director),
      is_stepped_(setup.is_stepped),
      parts_(std::make_unique<FleetParts>(std::move(setup), transport)) {}

Coordinator::~Coordinator() { (void)stop(); }

Result<std::unique_ptr<Coordinator>> Coordinator::start(CoordinatorSetup setup, Transport& transport, const Control& control) {
  if (!setup.director) setup.director = std::make_shared<Supervisor>();
  TIDELINE_CHECK_OK(setup.director->check_setup(setup));
  std::unique_ptr<Coordinator> coordinator(new Coordinator(std::move(setup), transport));
  TIDELINE_CHECK_OK(coordinator->parts_->open(*coordinator->director_, control));
  TIDELINE_CHECK_OK(control.check());
  if (coordinator->is_stepped_) return coordinator;
  try {
    coordinator->thread_ = std::thread([self = coordinator.get()] {
      do {
        const Nanos pause = std::min<Nanos>(kRoundPeriod, kRoundPausePerTask * std::ssize(self->parts_->wanted.tasks()));
        std::this_thread::sleep_for(pause);
        self->parts_->wakeup.wait_for(kRoundPeriod - pause);
      } while (self->run_round());
    });
  } catch (const std::system_error&) {
    return Error{ErrorCode::kOverloaded, "cannot start a thread for the coordinator"};
  }
  return coordinator;
}

std::vector<std::string> Coordinator::stop() {
  {
    const MutexLock lock(mutex_);
    if (std::exchange(is_stopped_, true)) return {};
  }
  parts_->wakeup.notify();
  if (thread_.joinable()) thread_.join();
  return parts_->close(is_ending_);
}

void Coordinator::step(bool deploys) {
  parts_->deployer.run_jobs(deploys);
  parts_->planner.run_jobs();
  parts_->costs.await_update();
  parts_->health.probes().probe_all();
  (void)run_round();
}

bool Coordinator::run_round() {
  {
    const MutexLock lock(mutex_);
    if (is_stopped_) return false;
    requests_.splice(requests_.end(), new_requests_);
  }
  try {
    if (const Status outcome = run_parts(); !outcome) {
      const MutexLock lock(mutex_);
      failure_ = outcome.error();
      return false;
    }
  } catch (const std::exception&) {
    // A new plan completes whatever has lacked memory.
    report_exception("supervising the fleet");
    parts_->planner.request_plan();
  }
  return true;
}

Status Coordinator::run_parts() {
  FleetParts& parts = *parts_;
  parts.data_budget.update();
  if (!parts.planner.has_plan()) TIDELINE_CHECK_OK(director_->start(parts));
  if (!parts.planner.has_plan()) return {};
  const bool has_deployed = parts.take_deployments();
  TIDELINE_TRY(const bool has_decided, director_->direct(parts));
  std::list<PendingRequest> replied = poll_requests();
  const bool is_store_requested = parts.status.take_store_request();
  const bool has_new_snapshot = parts.state.save_if_due(is_store_requested);
  const bool shows_change = (has_deployed || has_decided) && parts.wanted.tasks().size() <= kPromptViewTasksMax;
  if (shows_change || has_new_snapshot || !replied.empty()) parts.publish();
  if (is_store_requested) parts.status.confirm_store();
  // Replies come last, so that the status already shows their effect.
  for (PendingRequest& pending : replied) pending.promise.set_value(std::move(pending.reply));
  return {};
}

std::list<Coordinator::PendingRequest> Coordinator::poll_requests() {
  std::list<PendingRequest> replied;
  for (auto next = requests_.begin(); next != requests_.end();) {
    const auto pending = next++;
    FleetRequest::Reply reply;
    try {
      reply = pending->request->poll(*parts_);
    } catch (const std::exception&) {
      report_exception("handling a control request");
      reply = request_overload();
    }
    if (!reply) continue;
    pending->reply = write_answer(*reply);
    replied.splice(replied.end(), requests_, pending);
  }
  return replied;
}

std::future<std::string> Coordinator::enqueue(std::unique_ptr<FleetRequest> request) {
  const MutexLock lock(mutex_);
  std::future<std::string> reply = new_requests_.emplace_back(PendingRequest{std::move(request)}).promise.get_future();
  parts_->wakeup.notify();
  return reply;
}

std::future<std::string> Coordinator::answer(std::string_view line) {
  try {
    auto request = parse_control(line);
    if (!request) return ready_reply(request.error());
    switch (request->command) {
      case ControlCommand::kStatus: {
        const auto view = parts_->status.stored_view();
        return ready_reply(status_json(*view, view->files ? edited_files(*view->files) : std::vector<std::string>()));
      }
      case ControlCommand::kDown: {
        // A failed stop is not retried after the exit, so the warnings need the present state of each node.
        parts_->io.streams().probe_nodes();
        const std::string reply = with_warnings({{"ending", true}}, parts_->io.streams().unstoppable(""),
                                                "When the node is back, see `tideline status CLUSTER` to stop it");
        take_down();
        return ready_reply(reply);
      }
      case ControlCommand::kFlush: parts_->io.publisher().flush_readings(); return ready_reply(std::string("{}"));
      case ControlCommand::kRemove: return enqueue(make_removal(request->name, request->sensor));
      case ControlCommand::kSubmit: return enqueue(make_submission(std::move(*request)));
      case ControlCommand::kReload: break;
    }
    // Only the owner of a coordinator can load files. It calls reload().
    return ready_reply(Error{ErrorCode::kUnsupported, "this coordinator cannot reload its files"});
  } catch (const std::exception&) {
    report_exception("reading a control request");
    return ready_reply(request_overload());
  }
}

Result<std::string> Coordinator::reload(CoordinatorSetup next, const CancelToken& cancel) {
  TIDELINE_CHECK_OK(director_->check_setup(next));
  TIDELINE_TRY(HeldModels models, hold_models(next.fleet, next.models, next.groups, next.owner,
                                              {.opens_stdin = parts_->wanted.may_open_stdin()}, {.cancel = cancel}));
  std::future<std::string> reply = enqueue(make_reload(std::move(next), std::move(models)));
  if (is_stepped_) step(false);
  while (reply.wait_for(kRoundPeriod) != std::future_status::ready)
    if (cancel.cancelled() || failure()) return Error{ErrorCode::kCancelled, "the coordinator is stopping"};
  return parse_answer(reply.get());
}

bool Coordinator::has_started() const { return parts_->status.has_started(); }

std::optional<Error> Coordinator::failure() const {
  const MutexLock lock(mutex_);
  return failure_ ? failure_ : parts_->io.streams().term()->superseded();
}

bool Coordinator::is_superseded() const { return parts_->io.streams().term()->superseded().has_value(); }

std::uint64_t Coordinator::refusing_term() const { return parts_->io.streams().term()->refusing_term(); }

std::vector<std::string> Coordinator::take_news() {
  std::vector<std::string> news = parts_->news.take();
  for (std::string& line : parts_->io.publisher().take_news()) news.push_back(std::move(line));
  return news;
}

EventPublisher& Coordinator::publisher() const { return parts_->io.publisher(); }

std::shared_ptr<const FleetView> Coordinator::view() const { return parts_->status.view(); }

}  // namespace tideline::fleet
