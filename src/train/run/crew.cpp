#include "train/run/crew.h"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "train/protocol/guarded.h"
#include "train/run/arrivals.h"

namespace tideline::train {
namespace {

// Of one worker: their numbers are 32 bits wide.
constexpr std::uint64_t kSamplesMax = std::numeric_limits<std::uint32_t>::max();
// Between two calls of a worker that is lost: twice as long each time.
constexpr std::chrono::nanoseconds kCallPauseMin = std::chrono::milliseconds(250);
constexpr std::chrono::nanoseconds kCallPauseMax = std::chrono::seconds(10);
// Between two probes of a worker that reads its images.
constexpr std::chrono::nanoseconds kProbePause = std::chrono::seconds(5);

SharedBytes shared(std::span<const std::byte> bytes) {
  return std::make_shared<const std::vector<std::byte>>(bytes.begin(), bytes.end());
}

Error of_worker(std::uint32_t worker, const Error& error) { return with_context(error, fmt::format("worker {}", worker)); }

// Reading data and loading a library take their time.
SteadyTime deadline_for_data(const Job& job) {
  return deadline_in(std::max<std::chrono::nanoseconds>(
      std::chrono::duration_cast<std::chrono::nanoseconds>(job.deadlines.patience), limits::kTrainOrphanPatience));
}

// Even a busy worker refuses a member of another run at once, and that refusal is a sign of life.
bool responds(Transport& transport, const MemberAddress& address, const CancelToken& cancel) {
  auto connection = connect_member(transport, address, deadline_in(limits::kHandshakeTimeout), &cancel);
  if (!connection) return false;
  Channel channel(std::move(*connection));
  const auto watch = cancel.watch([&] { channel.shutdown(); });
  const auto reply =
      channel.greet({.session = wire::random_session_id(), .name = worker_name(0)}, deadline_in(limits::kHandshakeTimeout));
  return reply || (reply.error().code != ErrorCode::kDisconnected && reply.error().code != ErrorCode::kDeadlineExceeded);
}

}  // namespace

Crew::Crew(const Job& job, const TrainOptions& options)
    : job_(job),
      options_(options),
      text_(write_job_of_members(job)),
      model_(shared(std::as_bytes(std::span(options.model_file)))),
      hello_{.session = wire::random_session_id(), .name = "coordinator"},
      places_(job.workers),
      samples_(job.workers, 0),
      bytes_by_worker_(job.workers, 0) {}

Result<std::unique_ptr<Crew>> Crew::call(const Job& job, const TrainOptions& options) {
  if (options.workers.size() != job.workers)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the job has {} workers, but {} were given", job.workers, options.workers.size())};
  std::unique_ptr<Crew> crew(new Crew(job, options));
  for (const auto& [worker, error] : options.absent) TIDELINE_CHECK_OK(crew->start_without(worker, error));
  TIDELINE_CHECK_OK(crew->find_classes());
  TIDELINE_CHECK_OK(crew->set_up());
  crew->take_bytes(false);
  return crew;
}

// Between peers a worker whose state the checkpoint has not begins as another one: it needs the model.
std::span<const std::byte> Crew::state_of(std::uint32_t worker) const {
  if (!options_.resume) return {};
  const auto& states = options_.resume->worker_states;
  if (!states[worker].empty() || job_.exchange == Exchange::kParameterServer) return states[worker];
  const auto found = std::find_if(states.begin(), states.end(), [](const auto& state) { return !state.empty(); });
  return found == states.end() ? std::span<const std::byte>() : std::span<const std::byte>(*found);
}

TrainSetup Crew::setup_message(std::uint32_t worker, std::size_t state_bytes) const {
  const auto job_bytes = std::as_bytes(std::span(text_));
  return {.worker = worker,
          .workers = static_cast<std::uint32_t>(job_.workers),
          .job = {job_bytes.begin(), job_bytes.end()},
          .model_bytes = model_->size(),
          .state_bytes = state_bytes};
}

std::string Crew::name_of(std::uint32_t worker) const {
  return fmt::format("worker {}{}", worker, job_.nodes.empty() ? "" : " on " + job_.nodes[worker]);
}

Status Crew::start_without(std::uint32_t worker, const Error& error) {
  Place& place = places_[worker];
  place.is_missing = true;
  place.obstacle = error.message;
  const std::size_t needed = quorum_of(job_.deadlines.quorum, job_.workers);
  if (needed == job_.workers) return of_worker(worker, error);
  if (std::cmp_less(std::ranges::count(places_, false, &Place::is_missing), needed))
    return with_context(error, fmt::format("the quorum of {} is not met: {}", needed, name_of(worker)));
  tell(fmt::format("starting without {}: {}", name_of(worker), printable(error.message, 400)));
  set_away(worker);
  call_later(place);
  if (place.link != nullptr && !place.is_called) place.link->shutdown();
  return {};
}

Status Crew::expect_updates(WorkerLink& link) const {
  TIDELINE_TRY(auto codec, make_update_codec(job_.compression, options_.size));
  link.expect(std::move(codec), options_.size.all());
  return {};
}

Status Crew::make_link(Place& place, std::uint32_t worker) {
  TIDELINE_CHECK_OK(guarded([&] { place.link = std::make_unique<WorkerLink>(worker, job_.new_head.has_value(), answers_); }));
  place.counted = {};
  place.heard_at = std::chrono::steady_clock::now();
  place.is_called = place.is_busy = true;
  place.tag = ++last_tag_;
  return {};
}

Status Crew::call(std::uint32_t worker, std::span<const std::byte> state) {
  Place& place = places_[worker];
  TIDELINE_CHECK_OK(make_link(place, worker));
  TIDELINE_CHECK_OK(expect_updates(*place.link));
  place.link->call(place.tag, options_.transport, place.address, hello_, setup_message(worker, state.size()), class_names_,
                   model_, shared(state));
  return {};
}

Status Crew::find_classes() {
  watch_.emplace(options_.cancel.source(), [this] { answers_.wake(); });
  for (std::uint32_t worker = 0; worker < job_.workers; ++worker)
    places_[worker].address = {options_.workers[worker], options_.node_of(worker)};
  if (job_.target.is_regression() || (!job_.input && !job_.recordings)) return {};
  classes_ = job_.classes;
  if (classes_.empty()) {
    TIDELINE_TRY(classes_, ask_for_classes());
  }
  if (!classes_.empty() && options_.on_classes) TIDELINE_CHECK_OK(options_.on_classes(classes_));
  class_names_ = std::make_shared<const std::vector<std::byte>>(write_names(classes_));
  return {};
}

Result<std::vector<std::string>> Crew::ask_for_classes() {
  std::size_t asked = 0;
  for (std::uint32_t worker = 0; worker < workers_with_samples(job_); ++worker) {
    Place& place = places_[worker];
    if (place.is_missing) continue;
    ++asked;
    if (const Status made = make_link(place, worker); !made) return of_worker(worker, made.error());
    place.link->ask_classes(place.tag, options_.transport, place.address, hello_);
  }
  std::set<std::string> all(options_.classes.begin(), options_.classes.end());
  const SteadyTime deadline = deadline_in(limits::kTrainOrphanPatience);
  for (std::size_t answered = 0; answered < asked; ++answered) {
    TIDELINE_TRY(Answer answer, next_called(deadline));
    if (!answer.status) {
      places_[answer.worker].is_called = places_[answer.worker].is_busy = false;
      TIDELINE_CHECK_OK(start_without(answer.worker, answer.status.error()));
      continue;
    }
    all.insert(answer.classes.begin(), answer.classes.end());
  }
  return std::vector<std::string>(all.begin(), all.end());
}

void Crew::drop_silent() {
  for (Place& place : places_) {
    if (!place.is_called || options_.cancel.cancelled()) continue;
    if (responds(options_.transport, place.address, options_.cancel)) {
      place.heard_at = std::chrono::steady_clock::now();
    } else if (std::chrono::steady_clock::now() - place.heard_at >= job_.deadlines.patience) {
      place.is_silent = true;
      place.link->shutdown();
    }
  }
}

Result<Answer> Crew::next_called(SteadyTime deadline) {
  const auto pause = std::min(kProbePause, std::chrono::duration_cast<std::chrono::nanoseconds>(job_.deadlines.patience));
  const bool lists_classes = !class_names_ && !job_.target.is_regression() && (job_.input || job_.recordings);
  const bool probes = job_.new_head || lists_classes;
  while (true) {
    auto answer = answers_.pop(probes ? std::min(deadline, deadline_in(pause)) : deadline);
    if (options_.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    if (answer && places_[answer->worker].is_silent)
      answer->status = Error{ErrorCode::kDeadlineExceeded, "it has stopped responding"};
    if (answer) return std::move(*answer);
    if (std::chrono::steady_clock::now() >= deadline)
      return Error{ErrorCode::kDeadlineExceeded, "not every worker was ready before the timeout"};
    if (probes) drop_silent();
  }
}

// What a worker says of itself before it is believed anything.
Status Crew::judge(const Answer& answer) {
  if (!answer.status) return answer.status;
  const TrainReady& said = answer.ready;
  if (said.parameters != options_.size.parameters || said.buffers != options_.size.buffers)
    return Error{ErrorCode::kCorrupt, "it read a different model from the file"};
  const bool needs_samples = answer.worker < workers_with_samples(job_);
  if ((said.samples == 0 && needs_samples) || said.samples > kSamplesMax)
    return Error{ErrorCode::kCorrupt, fmt::format("it reports {} samples", said.samples)};
  samples_[answer.worker] = said.samples;
  return {};
}

Status Crew::set_up() {
  if (options_.resume) bytes_by_worker_ = options_.resume->bytes_by_worker;
  for (std::uint32_t worker = 0; worker < job_.workers; ++worker) {
    Place& place = places_[worker];
    if (place.is_missing) continue;
    const std::span<const std::byte> state = state_of(worker);
    if (place.link == nullptr) {
      if (const Status called = call(worker, state); !called) return of_worker(worker, called.error());
      continue;
    }
    TIDELINE_CHECK_OK(expect_updates(*place.link));
    place.tag = ++last_tag_;
    place.link->setup(place.tag, setup_message(worker, state.size()), class_names_, model_, shared(state));
  }
  // For a new head, running the trunk on all images is most of the work, and the rounds would be over before a slow node joined.
  const SteadyTime deadline = job_.new_head ? deadline_in(limits::kTrainPatienceMax) : deadline_for_data(job_);
  while (std::ranges::any_of(places_, &Place::is_called)) {
    const auto answer = next_called(deadline);
    if (!answer) {
      if (answer.error().code == ErrorCode::kCancelled) return answer.error();
      for (std::uint32_t worker = 0; worker < job_.workers; ++worker)
        if (places_[worker].is_called) TIDELINE_CHECK_OK(start_without(worker, answer.error()));
      break;
    }
    Place& place = places_[answer->worker];
    place.is_called = place.is_busy = false;
    const Status good = judge(*answer);
    place.is_there = static_cast<bool>(good);
    if (!good) TIDELINE_CHECK_OK(start_without(answer->worker, good.error()));
  }
  return {};
}

bool Crew::may_return() const {
  return options_.find_again != nullptr &&
         std::any_of(places_.begin(), places_.end(), [](const Place& place) { return place.is_trusted && !place.is_there; });
}

void Crew::call_later(Place& place) {
  place.is_waiting = false;
  place.pause = std::clamp(2 * place.pause, kCallPauseMin, kCallPauseMax);
  place.call_at = std::chrono::steady_clock::now() + place.pause;
}

void Crew::call_lost() {
  if (options_.find_again == nullptr) return;
  for (std::uint32_t worker = 0; worker < places_.size(); ++worker) {
    Place& place = places_[worker];
    const bool is_turn = !place.is_there && place.is_trusted && !place.is_waiting && !place.is_busy &&
                         std::chrono::steady_clock::now() >= place.call_at;
    if (!is_turn) continue;
    const auto address = options_.find_again(worker);
    if (address) {
      count(worker, true, peer_bytes_);
      place.address.address = *address;
    } else if (is_other_version(address.error())) {
      tell_obstacle(worker, address.error());
    }
    if (!address || !call(worker, {})) call_later(place);
  }
}

void Crew::tell_obstacle(std::uint32_t worker, const Error& error) {
  Place& place = places_[worker];
  // An unreachable worker has a new port, and so a new message, each time.
  const bool is_told = is_other_version(error) || (place.is_missing && !is_unreachable(error));
  if (is_told && std::exchange(place.obstacle, error.message) != error.message)
    tell(fmt::format("{} cannot join: {}", name_of(worker), printable(place.obstacle, 400)));
}

void Crew::settle_call(const Answer& answer) {
  Place& place = places_[answer.worker];
  place.is_called = place.is_busy = false;
  if (const Status good = judge(answer); !good) {
    tell_obstacle(answer.worker, good.error());
    place.link->shutdown();
    return call_later(place);
  }
  place.pause = {};
  // What it was set up with is no part of a round.
  place.counted = place.link->counters();
  if (job_.exchange == Exchange::kParameterServer) {
    place.is_there = true;
    tell(std::exchange(place.is_missing, false) ? name_of(answer.worker) + " has joined"
                                                : fmt::format("worker {} is back", answer.worker));
  } else {
    place.is_waiting = true;
  }
}

std::vector<std::uint32_t> Crew::waiting() const {
  std::vector<std::uint32_t> workers;
  for (std::uint32_t worker = 0; worker < places_.size(); ++worker)
    if (places_[worker].is_waiting) workers.push_back(worker);
  return workers;
}

void Crew::admit(std::uint32_t worker, std::span<const std::byte> state) {
  Place& place = places_[worker];
  place.is_busy = true;
  place.tag = ++last_tag_;
  place.link->setup(place.tag, setup_message(worker, state.size()), class_names_, model_, shared(state));
  const auto answer = next_of(worker, deadline_in(std::chrono::duration_cast<std::chrono::nanoseconds>(job_.deadlines.patience)));
  if (!answer || !judge(*answer)) {
    place.link->shutdown();
    return call_later(place);
  }
  place.is_waiting = false;
  place.is_there = true;
  place.counted = place.link->counters();
  tell(fmt::format("worker {} is back", worker));
}

std::optional<Answer> Crew::take(SteadyTime deadline) {
  std::optional<Answer> answer;
  if (!kept_.empty()) {
    answer = std::move(kept_.front());
    kept_.pop_front();
  } else {
    answer = answers_.pop(deadline);
  }
  if (!answer) return std::nullopt;
  Place& place = places_[answer->worker];
  if (place.is_called && answer->tag == place.tag) {
    settle_call(*answer);
    return std::nullopt;
  }
  if (answer->tag == place.tag) place.is_busy = false;
  count_server_bytes(*answer);
  if (answer->is_lost) lose(answer->worker, answer->status.error().message);
  return answer;
}

std::optional<Answer> Crew::next_of(std::uint32_t worker, SteadyTime deadline) {
  const auto is_it = [&](const Answer& answer) { return answer.worker == worker && answer.tag == places_[worker].tag; };
  while (std::chrono::steady_clock::now() < deadline) {
    std::optional<Answer> answer;
    if (const auto kept = std::find_if(kept_.begin(), kept_.end(), is_it); kept != kept_.end()) {
      answer = std::move(*kept);
      kept_.erase(kept);
    } else {
      answer = answers_.pop(deadline);
    }
    if (!answer) continue;
    if (!is_it(*answer)) {
      kept_.push_back(std::move(*answer));
      continue;
    }
    places_[worker].is_busy = false;
    count_server_bytes(*answer);
    if (answer->is_lost) lose(worker, answer->status.error().message);
    return answer;
  }
  return std::nullopt;
}

std::vector<std::uint32_t> Crew::able() const {
  std::vector<std::uint32_t> workers;
  for (std::uint32_t worker = 0; worker < places_.size(); ++worker)
    if (is_alive(worker) && !is_busy(worker)) workers.push_back(worker);
  return workers;
}

std::size_t Crew::alive() const {
  return static_cast<std::size_t>(
      std::count_if(places_.begin(), places_.end(), [](const Place& place) { return place.is_there && place.is_trusted; }));
}

WorkerLink& Crew::ask(std::uint32_t worker) {
  Place& place = places_[worker];
  place.is_busy = true;
  place.tag = ++last_tag_;
  return *place.link;
}

void Crew::work(std::uint32_t worker, TrainWork work, SharedBytes model) {
  ask(worker).work(last_tag_, std::move(work), std::move(model));
}
void Crew::stage(std::uint32_t worker, TrainStage order, SharedBytes state, std::uint64_t bytes_max) {
  ask(worker).stage(last_tag_, std::move(order), std::move(state), bytes_max);
}
void Crew::measure(std::uint32_t worker, TrainMeasure question) { ask(worker).measure(last_tag_, std::move(question)); }

std::string Crew::address(std::uint32_t worker) const { return format_member_address(places_[worker].address); }

void Crew::tell(std::string news) {
  if (options_.on_news) options_.on_news(news);
  if (news_.size() < limits::kTrainNewsMax) news_.push_back(std::move(news));
}

void Crew::quarantine(std::uint32_t worker, std::string_view why) {
  if (!places_[worker].is_trusted) return;
  places_[worker].is_trusted = false;
  tell(fmt::format("worker {} is quarantined: {}", worker, printable(why)));
}

std::optional<Answer> Crew::next_among(std::set<std::uint32_t>& pending, SteadyTime deadline) {
  while (true) {
    auto answer = next(deadline);
    if (answer && pending.erase(answer->worker) > 0) return answer;
    if (answer || std::chrono::steady_clock::now() < deadline) continue;
    for (const std::uint32_t worker : pending) lose(worker, "it timed out");
    return std::nullopt;
  }
}

void Crew::lose(std::uint32_t worker, std::string_view why) {
  Place& place = places_[worker];
  if (!place.is_there) return;
  place.is_there = false;
  set_away(worker);
  call_later(place);
  place.link->shutdown();
  tell(fmt::format("worker {} is lost: {}", worker, printable(why)));
}

bool Crew::use_grace(std::uint32_t worker) {
  std::uint32_t& left = places_[worker].grace;
  if (left > 0) --left;
  return left > 0;
}

void Crew::count_peer_bytes(std::uint32_t worker, std::uint64_t sent, std::uint64_t received) {
  peer_bytes_.up += sent;
  peer_bytes_.down += received;
  bytes_by_worker_[worker] += sent + received;
}

void Crew::count_server_bytes(const Answer& answer) {
  if (job_.servers.count > 0 && answer.status)
    count_peer_bytes(answer.worker, answer.update.peer_sent_bytes, answer.update.peer_received_bytes);
}

void Crew::count(std::uint32_t worker, bool are_of_round, MovedBytes& moved) {
  Place& place = places_[worker];
  if (place.link == nullptr || place.is_missing) return;
  const ConnectionCounters now = place.link->counters();
  const std::uint64_t up = now.received_bytes - place.counted.received_bytes;
  const std::uint64_t down = now.sent_bytes - place.counted.sent_bytes;
  place.counted = now;
  moved.up += up;
  moved.down += down;
  if (are_of_round) bytes_by_worker_[worker] += up + down;
}

MovedBytes Crew::take_bytes(bool are_of_round) {
  MovedBytes moved = peer_bytes_;
  peer_bytes_ = {};
  for (std::uint32_t worker = 0; worker < places_.size(); ++worker) {
    const Place& place = places_[worker];
    // Between two rounds a late worker still exchanges the model and its update; those bytes count in the next round.
    const bool is_late = !are_of_round && place.is_there && place.is_busy;
    if (!place.is_called && !place.is_waiting && !is_late) count(worker, are_of_round, moved);
  }
  return moved;
}

Result<Answer> Crew::fetch(std::uint32_t worker, TrainFetch fetch) {
  Place& place = places_[worker];
  place.is_busy = true;
  place.tag = ++last_tag_;
  place.link->fetch(place.tag, fetch);
  auto answer = next_of(worker, deadline_in(std::chrono::duration_cast<std::chrono::nanoseconds>(job_.deadlines.patience)));
  if (!answer) {
    lose(worker, "it timed out");
    return Error{ErrorCode::kDeadlineExceeded, fmt::format("worker {} timed out", worker)};
  }
  if (!answer->status) return of_worker(worker, answer->status.error());
  return std::move(*answer);
}

Result<std::vector<std::byte>> Crew::fetch_state(std::uint32_t worker, bool commit) {
  TIDELINE_TRY(Answer answer, fetch(worker, {.what = TrainFetch::What::kState, .commit = commit}));
  return std::move(answer.bytes);
}

std::vector<std::vector<std::byte>> Crew::fetch_states(bool commit) {
  std::vector<std::vector<std::byte>> states(places_.size());
  for (const std::uint32_t worker : able())
    if (auto state = fetch_state(worker, commit)) states[worker] = std::move(*state);
  return states;
}

Result<std::vector<float>> Crew::fetch_model(std::uint32_t worker, bool commit) {
  TIDELINE_TRY(Answer answer, fetch(worker, {.what = TrainFetch::What::kModel, .commit = commit}));
  if (answer.numbers.size() != options_.size.all())
    return Error{ErrorCode::kCorrupt, fmt::format("worker {} sent a model of the wrong size", worker)};
  return std::move(answer.numbers);
}

std::vector<Summary> Crew::summaries(std::span<const float> model) {
  std::vector<Summary> all(places_.size());
  if (options_.cancel.cancelled()) return all;
  const SharedBytes bytes = shared(std::as_bytes(model));
  std::set<std::uint32_t> pending;
  for (const std::uint32_t worker : able()) {
    ask(worker).summarise(last_tag_, bytes);
    pending.insert(worker);
  }
  const SteadyTime deadline = deadline_in(std::chrono::duration_cast<std::chrono::nanoseconds>(job_.deadlines.patience));
  while (!pending.empty() && !options_.cancel.cancelled() && std::chrono::steady_clock::now() < deadline) {
    const auto answer = next(deadline);
    if (!answer || pending.erase(answer->worker) == 0) continue;
    places_[answer->worker].counted = places_[answer->worker].link->counters();  // these bytes belong to no round
    if (auto summary = read_summary(answer->bytes); summary && answer->status) all[answer->worker] = std::move(*summary);
  }
  return all;
}

void Crew::finish() {
  take_bytes(false);  // reading the final model belongs to no round
  // Those who are still at a round that nobody waits for any more: their answers are dropped, but they are not cut short.
  const SteadyTime deadline = deadline_in(limits::kConnectTimeout);
  const auto owes = [](const Place& place) { return place.is_there && place.is_busy; };
  while (std::any_of(places_.begin(), places_.end(), owes) && std::chrono::steady_clock::now() < deadline) (void)take(deadline);
  take_bytes(true);
  for (Place& place : places_)
    if ((place.is_there || place.is_waiting) && !place.is_busy) place.link->finish(deadline_in(limits::kConnectTimeout));
}

}  // namespace tideline::train
