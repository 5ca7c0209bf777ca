#include "runtime/deploy/loss_check.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/background.h"
#include "core/tensor/lists.h"
#include "runtime/deploy/first_stage.h"
#include "runtime/executors/local_executor.h"
#include "runtime/gating/following.h"

namespace tideline {
namespace {

constexpr std::chrono::minutes kCheckTimeout{10};

Millis check_time() { return std::chrono::steady_clock::now().time_since_epoch(); }

// What the gateway has sent. The bytes of a last stage are those of its outputs.
Bytes uplink_bytes(const InferResponse& response) {
  return response.origin.is_followed || response.stages.size() < 2 ? 0 : response.stages.front().bytes;
}

}  // namespace

MeasuredAgreement measured_agreement(std::string option, const SceneAgreement& scene, const std::vector<std::string>& labels) {
  MeasuredAgreement measured{
      .option = std::move(option), .frames = scene.frames(), .overall = scene.overall(), .strict = scene.strict()};
  if (const auto worst = scene.worst_class()) {
    const auto index = static_cast<std::size_t>(worst->label);
    measured.worst_class = index < labels.size() ? printable(labels[index]) : "class " + std::to_string(worst->label);
    measured.of_worst_class = worst->agreement;
  }
  return measured;
}

class LossCheck::Watched final : public Executor {
 public:
  Watched(std::shared_ptr<LossCheck> check, std::shared_ptr<Executor> routes, std::shared_ptr<SourceGates> following,
          bool takes_quantiser)
      : check_(std::move(check)),
        routes_(std::move(routes)),
        following_(std::move(following)),
        takes_quantiser_(takes_quantiser) {}

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    InferRequest steered = request;
    MutexLock lock(check_->mutex_);
    if (takes_quantiser_) steered.quantiser = check_->budget_.quantiser();
    steered.congested_quantiser = check_->budget_.congested_quantiser();
    const bool follows = following_ && request.frame.arrived != SteadyTime() && !check_->orders_.following.empty();
    lock.unlock();
    TIDELINE_TRY(auto pending, follows ? following_->start(routes_, steered) : routes_->start(steered));
    return std::unique_ptr<Pending>(std::make_unique<Call>(check_, request, std::move(pending)));
  }
  std::uint32_t max_in_flight() const override { return routes_->max_in_flight(); }

 private:
  struct Call final : Pending {
    Call(std::shared_ptr<LossCheck> owner, const InferRequest& sent, std::unique_ptr<Pending> started)
        : check(std::move(owner)), inputs(sent.inputs), arrived(sent.frame.arrived), pending(std::move(started)) {}
    Result<InferResponse> wait() override {
      Result<InferResponse> response = pending->wait();
      if (!response) return response;
      // A warm-up is no frame of the scene. Frames are offered only now, so that a damaged image cannot fail a fit.
      if (arrived != SteadyTime()) {
        record_frame();
        check->offer_result(inputs, *response);
      }
      if (std::any_cast<ClassLogits>(&response->details) != nullptr) response->details.reset();
      if (check->needs_weak_boxes() && !response->outputs.empty())
        drop_weak_boxes(check->rules_.threshold->score, response->outputs[0]);
      return response;
    }
    void record_frame() const {
      const std::uint64_t sample = check->recorder_.sample();
      if (sample == 0) return;
      if (!check->rules_.signature.input) return check->recorder_.add(sample, arrived.time_since_epoch(), *inputs);
      const Buffer& file = (*inputs)[check->rules_.signature.image_input].data;
      check->recorder_.add(sample, arrived.time_since_epoch(), {reinterpret_cast<const char*>(file.data()), file.size()});
    }
    const std::shared_ptr<LossCheck> check;
    const SharedInputs inputs;
    const SteadyTime arrived;
    const std::unique_ptr<Pending> pending;
  };
  const std::shared_ptr<LossCheck> check_;
  const std::shared_ptr<Executor> routes_;
  const std::shared_ptr<SourceGates> following_;  // null: it never follows
  const bool takes_quantiser_;
};

Result<std::shared_ptr<Executor>> LossCheck::open_exact(const LoadedModel& loaded, const CancelToken& cancel) {
  return open_local_for_budget(loaded, {}, cancel);
}

LossCheck::LossCheck(CheckRules rules, std::shared_ptr<Executor> exact, const budget::Settings& settings, Bytes check_bytes)
    : checks_on_server_(check_bytes > 0),
      rules_(std::move(rules)),
      check_delay_(settings.check_delay),
      exact_(std::move(exact)),
      budget_({rules_.max_loss, rules_.parts, rules_.threshold, rules_.steers_video, check_bytes}, settings) {}

void LossCheck::use_reference(std::shared_ptr<Executor> exact) {
  const MutexLock lock(mutex_);
  exact_.swap(exact);
}

std::shared_ptr<SourceGates> LossCheck::make_follower() {
  if (!rules_.can_follow) return nullptr;
  const auto limit = [own = shared_from_this()](const std::string& option) {
    const MutexLock lock(own->mutex_);
    return own->budget_.following_limit(budget::Option::named(option));
  };
  return make_following_gate(*rules_.signature.input, rules_.signature.image_input, BoxFollower(rules_.threshold->score, limit));
}

std::shared_ptr<Executor> LossCheck::watch(std::shared_ptr<Executor> routes, std::shared_ptr<SourceGates> follower,
                                           bool takes_quantiser) {
  return std::make_shared<Watched>(shared_from_this(), std::move(routes), std::move(follower), takes_quantiser);
}

void LossCheck::check_before_returning() {
  const MutexLock lock(mutex_);
  checks_before_returning_ = true;
}

void LossCheck::set_options(const LossyOptions& lossy) {
  const MutexLock lock(mutex_);
  orders_.following.clear();
  for (const FollowingOption& each : lossy.following)
    if (each.is_within_budget) orders_.following.insert(each.option);
  permit_following();
  // A withdrawal is no new fit, so a node must not forget what it has withdrawn.
  if (lossy.fitted_ms == 0 || std::exchange(fitted_ms_, lossy.fitted_ms) == lossy.fitted_ms) return;
  orders_.fit = lossy.fitted_ms;
  // A withdrawn one must not return with the name of its successor.
  if (first_stage_ && !budget_.allows(budget::Option::named(first_stage_->option.variant))) first_stage_.reset();
  budget_.take_new_fit();
}

void LossCheck::permit_following() {
  std::vector<budget::Option> options;
  options.reserve(orders_.following.size());
  for (const std::string& name : orders_.following) options.push_back(budget::Option::named(name));
  budget_.permit_following(std::move(options));
}

bool LossCheck::end_pauses() {
  const MutexLock lock(mutex_);
  if (!budget_.end_pauses(check_time())) return false;
  ++orders_.fit;
  return true;
}

void LossCheck::offer_result(const SharedInputs& inputs, InferResponse& response) {
  const budget::Option option = budget::Option::named(response.origin.variant).with_following(response.origin.is_followed);
  const MutexLock lock(mutex_);
  budget_.count_result_bytes(uplink_bytes(response));
  const bool is_of_cascade = !option.is_exact() && std::any_cast<ClassLogits>(&response.details) != nullptr;
  if (const std::optional<budget::Check> check =
          is_of_cascade ? budget_.take_confident_result(option) : budget_.take_result(option, response.outputs)) {
    bool has_begun = false;
    guarded("starting a check", [&]() TIDELINE_THREAD_ATTRIBUTE(no_thread_safety_analysis) {
      // A request may only have borrowed its inputs.
      const Comparison comparison{*check, exact_, share_inputs(copies_of(*inputs)), share_inputs(copies_of(response.outputs)),
                                  response.details};
      if (checks_before_returning_) delayed_ = comparison;
      has_begun = checks_before_returning_ || (check->is_urgent ? urgent_ : routine_).post([this, comparison] {
        if (comparison.check.is_urgent)
          lower_thread_priority();
        else
          use_spare_time_only();
        compare(comparison);
      });
    });
    if (!has_begun) budget_.abandon_check();
  }
  if (!delayed_ || ++delayed_->age < check_delay_) return;
  const Comparison due = *std::exchange(delayed_, std::nullopt);
  response.finished = response.finished.value_or(std::chrono::steady_clock::now());
  const MutexPause pause(mutex_);
  compare(due);
}

void LossCheck::compare(const Comparison& comparison) {
  bool is_taken = false;
  guarded("checking a result", [&] {
    const auto reference = comparison.exact->run({.inputs = comparison.inputs, .timeout = kCheckTimeout, .cancel = stop_});
    if (!reference && reference.error().code != ErrorCode::kCancelled)
      log(LogLevel::kWarning, "cannot check a lossy result: " + reference.error().message);
    if (!reference || reference->outputs.size() != comparison.outputs->size()) return;
    const budget::Option& option = comparison.check.option;
    const MutexLock lock(mutex_);
    is_taken = true;
    const auto* const quick = std::any_cast<ClassLogits>(&comparison.details);
    if (const auto* const exact = std::any_cast<ClassLogits>(&reference->details); quick != nullptr && exact != nullptr)
      take_logits(*quick, *exact, true);
    budget_.count_check_bytes(uplink_bytes(*reference));
    if (const auto evidence = budget_.take_check(check_time(), comparison.check, reference->outputs, *comparison.outputs))
      note_breach(measured_agreement(option.name(), *evidence, rules_.signature.labels));
    if (logs(LogLevel::kDebug))
      log(LogLevel::kDebug,
          fmt::format("budget: checked {}; quantiser={} following={} sent={}", printable(option.name()), budget_.quantiser(),
                      budget_.following_limit(option.with_following(false)).value_or(0), uplink_bytes(*reference)));
  });
  const MutexLock lock(mutex_);
  if (!is_taken) budget_.abandon_check();
}

void LossCheck::use_first_stage(std::shared_ptr<const FirstStage> stage) {
  const MutexLock lock(mutex_);
  if (stage && stage->option.has_threshold() && (!first_stage_ || first_stage_->option != stage->option)) {
    const FirstStageOption& option = stage->option;
    budget_.start_cascade(budget::Option::named(option.variant), {option.noise, option.threshold, option.passed},
                          stage->passed_max);
  }
  // The previous one is unloaded after the lock.
  first_stage_.swap(stage);
}

std::shared_ptr<const FirstStage> LossCheck::first_stage() const {
  const MutexLock lock(mutex_);
  return first_stage_ && budget_.allows(budget::Option::named(first_stage_->option.variant)) ? first_stage_ : nullptr;
}

bool LossCheck::is_confident(const std::string& option, const ClassLogits& logits) {
  if (logits.values.size() < logits.classes) return false;
  const double margin = budget::least_margin(logits.values, logits.classes);
  const MutexLock lock(mutex_);
  budget::DoubtThreshold* const cascade = budget_.cascade();
  if (cascade == nullptr) return false;
  const bool is_sure = cascade->is_confident(margin);
  if (cascade->saves_nothing() && budget_.withdraw(check_time(), budget::Option::named(option)))
    note_breach({.option = option, .passed = cascade->passed()});
  return is_sure;
}

void LossCheck::take_passed_result(const ClassLogits& quick, const ClassLogits& exact) {
  const MutexLock lock(mutex_);
  take_logits(quick, exact, false);
}

void LossCheck::take_logits(const ClassLogits& quick, const ClassLogits& exact, bool was_confident) {
  if (budget::DoubtThreshold* const cascade = budget_.cascade();
      cascade != nullptr && quick.values.size() == exact.values.size() && quick.values.size() >= quick.classes)
    cascade->take_pair(budget::margin_pair(quick.values, exact.values, quick.classes), was_confident);
}

void LossCheck::note_breach(const MeasuredAgreement& breach) {
  new_breaches_.push_back(breach);
  breaches_.insert_or_assign(budget::Option::named(breach.name()), breach);
}

std::vector<MeasuredAgreement> LossCheck::measured() const {
  const MutexLock lock(mutex_);
  std::vector<MeasuredAgreement> all = reported_;
  for (const auto& [option, record] : budget_.records()) {
    if (record.agreement.frames() == 0) continue;
    all.push_back(measured_agreement(option.name(), record.agreement, rules_.signature.labels));
    all.back().passed = budget_.passed(option);
    if (record.followed > 0 || option.is_exact())
      all.back().followed = static_cast<double>(record.followed) / static_cast<double>(record.results);
  }
  return all;
}

bool LossCheck::may_follow(const std::string& option) const {
  const MutexLock lock(mutex_);
  return budget_.may_follow(budget::Option::named(option));
}

std::set<std::string> LossCheck::withdrawn() const {
  const MutexLock lock(mutex_);
  std::set<std::string> names;
  for (const budget::Option& option : budget_.withdrawn()) names.insert(option.name());
  return names;
}

std::vector<MeasuredAgreement> LossCheck::take_breaches() {
  const MutexLock lock(mutex_);
  return std::exchange(new_breaches_, {});
}

std::vector<MeasuredAgreement> LossCheck::breaches() const {
  const MutexLock lock(mutex_);
  std::vector<MeasuredAgreement> all;
  all.reserve(breaches_.size());
  for (const auto& [option, breach] : breaches_) all.push_back(breach);
  return all;
}

CheckOrders LossCheck::orders() const {
  CheckOrders orders{.sample = recorder_.sample()};
  const MutexLock lock(mutex_);
  orders.fit = orders_.fit;
  for (const std::string& name : orders_.following)
    if (budget_.may_follow(budget::Option::named(name))) orders.following.insert(name);
  return orders;
}

void LossCheck::take_orders(CheckOrders orders) {
  const MutexLock lock(mutex_);
  // The coordinator keeps the pauses, and plans without what is still withdrawn.
  if (orders.fit != orders_.fit) {
    budget_.take_new_fit();
    budget_.end_pauses(Millis::max());
  }
  orders_ = std::move(orders);
  permit_following();
}

CheckReport LossCheck::report() const {
  CheckReport report{.measured = measured()};
  const MutexLock lock(mutex_);
  report.fit = orders_.fit;
  for (const auto& [option, breach] : breaches_)
    if (!budget_.allows(option)) report.breaches.push_back(breach);
  return report;
}

void LossCheck::take_report(CheckReport report) {
  const MutexLock lock(mutex_);
  if (report.fit != orders_.fit) return;
  reported_ = std::move(report.measured);
  for (const MeasuredAgreement& breach : report.breaches)
    if (budget_.withdraw(check_time(), budget::Option::named(breach.name()))) note_breach(breach);
}

}  // namespace tideline
