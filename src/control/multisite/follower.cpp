#include "control/multisite/follower.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/multisite/joining.h"
#include "control/multisite/site_report.h"
#include "control/multisite/version_switch.h"
#include "control/multisite/versions.h"
#include "control/site/folder.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/text.h"
#include "core/platform/private_file.h"
#include "core/platform/wall_time.h"
#include "net/authority/signing.h"

namespace tideline::multisite {
namespace {

constexpr std::chrono::milliseconds kFollowPeriod{250};
// A site that has just started runs its present version for this long, to have something to compare with.
constexpr Millis kBaselineTimeMax{60'000};
constexpr int kChecksPerTrial = 30;

// Nothing is wrong with the version, so the attempt is repeated.
bool is_delay(const Error& error) { return is_temporary(error) || is_offline(error) || error.code == ErrorCode::kCancelled; }

// `failed` is the state before the attempt.
Membership with_failure(Membership failed, const Order& order, const std::string& why) {
  failed.order = order;
  failed.phase = Phase::kFailed;
  failed.note = printable(why, kNoteBytesMax);
  return failed;
}

// The check of an edit asks the server only for such tasks. The others must keep their deadlines alone, as they have done.
std::vector<std::string> offloading_tasks(const fleet::FleetView& view, const Membership& membership) {
  std::vector<std::string> names;
  for (const fleet::TaskView& task : view.tasks)
    if (task.model == membership.entry && std::ranges::count(task.nodes, membership.uplink.node) > 0)
      names.push_back(task.task.name);
  return names;
}

}  // namespace

Follower::Follower(std::string folder, const fleet::Coordinator& coordinator, std::shared_ptr<SpotChecks> checks, Reload reload)
    : folder_(std::move(folder)), coordinator_(coordinator), checks_(std::move(checks)), reload_(std::move(reload)) {}

Result<std::unique_ptr<Follower>> Follower::start(const std::string& folder, const fleet::Coordinator& coordinator,
                                                  std::shared_ptr<SpotChecks> checks, Reload reload) {
  std::unique_ptr<Follower> self(new Follower(folder, coordinator, std::move(checks), std::move(reload)));
  TIDELINE_TRY(self->run_, authority::random_hex(4));
  TIDELINE_TRY(self->own_, read_membership(folder));
  self->show(self->own_.order.number, self->own_.phase, self->own_.note);
  TIDELINE_TRY(self->reporting_, authority::keep_reporting(site::path_in(folder, site::kUplinkTrust), *self));
  if (!self->pool_.post([raw = self.get()] { raw->run(); })) return Error{ErrorCode::kOverloaded, "cannot start a thread"};
  return self;
}

Follower::~Follower() {
  stop_.cancel();
  pool_.finish();
  reporting_.reset();
  checks_->stop();
}

bool Follower::is_due() {
  const MutexLock lock(mutex_);
  return has_change_ || (orders_ && std::chrono::steady_clock::now() - reported_at_ >= Millis(orders_->period_ms));
}

std::string Follower::report() {
  const auto view = coordinator_.view();
  const std::size_t alarms = coordinator_.publisher().standing_alarms();
  const MutexLock lock(mutex_);
  Report report = report_of(*view, shown_);
  report.run = run_;
  report.alarms = alarms;
  report.order = shown_.order.number;
  report.phase = shown_.phase;
  report.note = printable(shown_.note, kNoteBytesMax);
  if (!problem_.empty()) report.problem = printable(problem_, kNoteBytesMax);
  reported_at_ = std::chrono::steady_clock::now();
  has_change_ = false;
  return encode(report);
}

void Follower::take(const Result<std::string>& reply) {
  // A late renewal has no orders.
  if (reply && reply->empty()) return;
  Result<Orders> orders = reply ? decode_orders(*reply) : reply.error();
  if (orders && orders->is_twin)
    orders = Error{ErrorCode::kPermissionDenied,
                   "another machine runs a copy of this site: use --unset join here, and a new invitation"};
  const MutexLock lock(mutex_);
  const std::string error = orders ? "" : printable(orders.error().message, kNoteBytesMax);
  if (!orders && is_denial(orders.error().code) && error != error_) news_.push_back("the server refuses this site: " + error);
  error_ = error;
  if (!orders) return;
  orders_ = std::move(*orders);
  contact_ms_ = wall_ms();
  has_new_contact_ = true;
}

nlohmann::json Follower::status() {
  const MutexLock lock(mutex_);
  return {{"node", shown_.uplink.node},   {"last_contact_ms", contact_ms_},   {"error", error_.empty() ? problem_ : error_},
          {"model", shown_.current.name}, {"phase", to_string(shown_.phase)}, {"note", shown_.note}};
}

std::vector<std::string> Follower::take_news() {
  const MutexLock lock(mutex_);
  return std::exchange(news_, {});
}

void Follower::tell(std::string line) {
  const MutexLock lock(mutex_);
  news_.push_back(std::move(line));
}

void Follower::show(std::uint64_t order, Phase phase, const std::string& note) {
  const MutexLock lock(mutex_);
  has_change_ = has_change_ || shown_.order.number != order || shown_.phase != phase;
  shown_ = {.uplink = own_.uplink,
            .order = {.number = order},
            .phase = phase,
            .note = note,
            .entry = own_.entry,
            .current = own_.current};
}

void Follower::run() {
  FollowRetry retry;
  bool has_started = false;
  while (!stop_.wait_for(kFollowPeriod))
    guarded("following the server", [&] {
      if (!coordinator_.has_started() && !has_started) return;
      std::optional<Orders> orders;
      {
        const MutexLock lock(mutex_);
        orders = orders_;
        if (std::exchange(has_new_contact_, false)) retry.note_contact();
        // The first report was sent before the tasks ran.
        has_change_ = has_change_ || !std::exchange(has_started, true);
      }
      std::string problem;
      const auto attempt = [&](const Status& done) {
        if (!done && problem.empty()) problem = done.error().message;
      };
      if (own_.phase == Phase::kTrial) attempt(judge());
      if (!retry.is_due(std::chrono::steady_clock::now())) return;
      // A new budget must be in force before the download that waits for it.
      if (orders) attempt(follow_terms(orders->uplink));
      if (needs_reload_) attempt(reload(""));
      if (orders) attempt(follow_order(orders->order));
      retry.note_attempt(!problem.empty(), std::chrono::steady_clock::now());
      const MutexLock lock(mutex_);
      if (!problem.empty() && problem != problem_ && !stop_.cancelled()) news_.push_back("following the server: " + problem);
      problem_ = problem;
    });
}

Status Follower::reload(const std::string& stage, const std::vector<std::string>& tasks) {
  std::future<std::string> reply = reload_(stage, tasks);
  while (reply.wait_for(kFollowPeriod) != std::future_status::ready)
    if (stop_.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  TIDELINE_CHECK_OK(fleet::parse_answer(reply.get()));
  needs_reload_ = false;
  return {};
}

// For a change that leaves the fleet file as it is.
Status Follower::settle(Membership next) {
  TIDELINE_CHECK_OK(write_private_file(site::path_in(folder_, kMembershipFile), membership_text(next)));
  own_ = std::move(next);
  show(own_.order.number, own_.phase, own_.note);
  return {};
}

Status Follower::follow_terms(Uplink uplink) {
  if (uplink.host.empty()) {
    TIDELINE_TRY(const auto issuer, authority::read_issuer(site::path_in(folder_, site::kUplinkTrust)));
    uplink.host = issuer.value_or(Address()).host;
  }
  if (uplink == own_.uplink) return {};
  TIDELINE_TRY(const auto edit, site::FolderEdit::begin(folder_, stop_));
  TIDELINE_TRY(const bool has_changed, follow_uplink(folder_, own_.uplink, uplink));
  needs_reload_ = needs_reload_ || has_changed;
  Membership next = own_;
  next.uplink = std::move(uplink);
  return settle(std::move(next));
}

Status Follower::follow_order(const Order& order) {
  if (order.number <= own_.order.number || order.id.empty()) {
    if (download_ && std::chrono::steady_clock::now() - downloaded_at_ > kMeteredTime) {
      download_.reset();
      show(own_.order.number, own_.phase, own_.note);
    }
    return {};
  }
  Status switched = switch_to(order);
  downloaded_at_ = std::chrono::steady_clock::now();
  if (switched || stop_.cancelled()) return {};
  if (is_delay(switched.error()) && own_.order != order) return switched;
  const std::string& why = switched.error().message;
  tell(fmt::format("the model version {} is refused: {}", order.name, why));
  // The files have the new version, or one whose own trial has not ended.
  if (own_.phase == Phase::kTrial) return return_to_previous(with_failure(own_, order, why));
  return settle(with_failure(own_, order, why));
}

Result<HeldVersion> Follower::fetch(const HeldVersion& held) {
  const Order& order = download_->order();
  Bytes counted = download_->received_bytes();
  const auto on_progress = [&](Bytes done, Bytes total) -> Status {
    if (const Bytes received = download_->received_bytes(); received > counted)
      allowance_.note_piece(received - std::exchange(counted, received), std::chrono::steady_clock::now());
    // A version on trial must not stay for as long as a download may take.
    if (own_.phase == Phase::kTrial) TIDELINE_CHECK_OK(judge());
    show(order.number, Phase::kDownloading, fmt::format("{} of {}", format_bytes(done), format_bytes(total)));
    if (!allowance_.permits(coordinator_.view()->monthly, std::chrono::steady_clock::now()))
      return Error{ErrorCode::kOverloaded, "the download of a model waits for the monthly budget"};
    const MutexLock lock(mutex_);
    return orders_ && orders_->order.id != order.id ? Status(Error{ErrorCode::kCancelled, "the server wants another version"})
                                                    : Status();
  };
  return download_->fetch(held, on_progress, stop_);
}

Status Follower::switch_to(const Order& order) {
  if (!download_ || download_->order() != order) download_.emplace(folder_, order);
  // The server may have gone on to another version, which its next reply names.
  const auto as_delay = [](Error error) {
    if (error.code == ErrorCode::kNotFound || is_denial(error.code)) error.code = ErrorCode::kOverloaded;
    return error;
  };
  const auto manifest = download_->manifest(stop_);
  if (!manifest) return as_delay(manifest.error());
  std::optional<HeldVersion> fetched;
  while (true) {
    TIDELINE_TRY(auto edit, site::FolderEdit::begin(folder_, stop_));
    Membership next = own_;
    TIDELINE_TRY(const bool has_tasks, find_replaced_model(*edit, manifest->input, next));
    const bool is_on_trial = own_.phase == Phase::kTrial && next.current.id == own_.current.id;
    const bool is_withdrawn = !order.withdrawn.empty() && next.current.id == order.withdrawn;
    next.order = order;
    next.note.clear();
    next.phase = !has_tasks ? Phase::kSkipped : is_on_trial && next.current.id == order.id ? Phase::kTrial : Phase::kDone;
    // A return leaves a site's own model alone.
    if (!has_tasks || next.current.id == order.id || (!order.withdrawn.empty() && next.current.id.empty())) return settle(next);
    if (is_withdrawn && !next.previous.file.empty() && (next.previous.id == order.id || next.previous.id.empty())) {
      edit.reset();
      return return_to_previous(next);
    }
    if (!fetched) {
      remove_old_versions(folder_, own_, order.id);
      // Other edits need not wait for the download.
      edit.reset();
      auto version = fetch(next.current);
      if (!version) return as_delay(version.error());
      fetched = std::move(*version);
      show(order.number, Phase::kDownloading, "it is being loaded");
      const Millis baseline = std::min(kBaselineTimeMax, Millis(order.trial_ms));
      stop_.wait_for(std::chrono::duration_cast<Nanos>(baseline - (std::chrono::steady_clock::now() - started_)));
      continue;
    }
    TIDELINE_CHECK_OK(carry_overrides(folder_, next.current, *fetched));
    if (!is_on_trial) {
      next.previous = next.current;
      next.before = service_of(*coordinator_.view(), next.entry, true);
    }
    next.current = *fetched;
    // It is stored as a trial also for a return, so that a version which does not load is left after any crash.
    next.phase = Phase::kTrial;
    TIDELINE_CHECK_OK(stage_switch(*edit, next));
    const Status loaded = reload(edit->stage(), offloading_tasks(*coordinator_.view(), next));
    if (!edit->withdraw()) {
      TIDELINE_CHECK_OK(site::FolderEdit::recover(folder_));
      own_ = next;
      trial_.reset();
    }
    if (!loaded) return with_context(loaded.error(), "it does not load");
    tell(fmt::format("the site runs the model version {} of its server{}", order.name, is_withdrawn ? "" : ", on trial"));
    if (is_withdrawn) next.phase = Phase::kDone;
    return settle(next);
  }
}

void Follower::carry_edits(const Membership& versions) {
  if (const Status carried = carry_edits_back(folder_, versions.current, versions.previous); !carried)
    tell(fmt::format("the edits of {} do not fit the previous version: {}", versions.current.config, carried.error().message));
}

// `next` has the outcome.
Status Follower::return_to_previous(Membership next) {
  checks_->stop();
  TIDELINE_TRY(const auto edit, site::FolderEdit::begin(folder_, stop_));
  carry_edits(next);
  next.current = std::exchange(next.previous, {});
  TIDELINE_CHECK_OK(stage_switch(*edit, next));
  // That version has run here, and no check may keep the site from it.
  TIDELINE_CHECK_OK(edit->commit());
  own_ = std::move(next);
  trial_.reset();
  needs_reload_ = true;
  const Status loaded = reload("");
  tell("the site has returned to its previous model version");
  show(own_.order.number, own_.phase, own_.note);
  return loaded;
}

Status Follower::judge() {
  const auto view = coordinator_.view();
  const auto fail = [&](const std::string& why) {
    tell(fmt::format("the model version {} is refused: {}", own_.current.name, why));
    return return_to_previous(with_failure(own_, own_.order, why));
  };
  if (!runs_version(*view, own_.entry, own_.current)) {
    // A start falls back to the version that it has kept.
    if (view->files && std::ranges::count(*view->files, "refused", &fleet::SiteFile::stamp) > 0) return fail("it does not load");
    checks_->stop();
    trial_.reset();
    return settle(with_failure(own_, own_.order, "the model was replaced at the site during its trial"));
  }
  const SteadyTime now = std::chrono::steady_clock::now();
  if (!trial_) {
    trial_.emplace(own_.before, Millis(own_.order.trial_ms), now);
    checked_hash_.clear();
  }
  SpotChecks::Job job{.model = site::path_in(folder_, own_.previous.file),
                      .config = site::path_in(folder_, own_.previous.config),
                      .hash = {},
                      .classes = {},
                      .pause = Millis(own_.order.trial_ms) / kChecksPerTrial};
  for (const fleet::TaskView& task : view->tasks) {
    if (task.model != own_.entry) continue;
    job.hash = task.model_hash;
    job.classes[task.task.name].assign(task.task.classes.begin(), task.task.classes.end());
  }
  const bool is_compared = !own_.order.is_confirmed && input_of_config(job.config) == "images";
  if (!is_compared) {
    checks_->stop();
  } else if (const std::string checked = std::exchange(checked_hash_, job.hash); checked != job.hash) {
    // After an edit, such as a higher threshold, both versions are compared again with it.
    carry_edits(own_);
    if (!checked.empty()) trial_.emplace(own_.before, Millis(own_.order.trial_ms), now);
    checks_->start(job);
  }
  const SpotChecks::Findings findings = checks_->take();
  for (const SpotCheck& check : findings.checks) trial_->see(check);
  Verdict verdict = trial_->step(service_of(*view, own_.entry, false), is_compared && findings.has_objects, now);
  if (verdict.phase == Phase::kFailed) return fail(verdict.note);
  if (verdict.phase == Phase::kTrial) {
    if (is_compared && !findings.error.empty()) verdict.note = "the previous version cannot be compared: " + findings.error;
    if (!download_ || download_->order() == own_.order) show(own_.order.number, Phase::kTrial, verdict.note);
    return {};
  }
  checks_->stop();
  trial_.reset();
  tell(fmt::format("the model version {} has passed its trial", own_.current.name));
  Membership next = own_;
  next.phase = Phase::kDone;
  return settle(std::move(next));
}

}  // namespace tideline::multisite
