#include "node/streams/streams.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "net/metrics/names.h"
#include "net/wire/stored_messages.h"
#include "net/wire/stream_cursor.h"

namespace tideline::streams {
namespace {

constexpr std::chrono::milliseconds kTick{250};
// While there was never a stream.
constexpr std::chrono::seconds kIdleTick{10};
constexpr std::chrono::milliseconds kAskWhetherOver{200};
// Answers that come together travel together.
constexpr std::chrono::milliseconds kGather{5};
constexpr std::chrono::seconds kFarewell{2};
constexpr std::chrono::minutes kLookForForgotten{1};
// Of the time that the node was up.
constexpr std::chrono::hours kForgotten{24 * 7};
// The connection of who asks does nothing else meanwhile.
constexpr std::chrono::seconds kPatienceMax{5};
// Of one stream, so that others have their turn.
constexpr std::size_t kAnswersAtOnce = 64;
// With these the troubles of all streams leave room for answers in one message, and cameras for the rest of a status.
constexpr std::size_t kTroubleBytesMax = 120;
constexpr std::size_t kAwayToldMax = 64;
constexpr std::size_t kStreamMetaBytesMax = 64 + kTroubleBytesMax;
// A name, a kind, three counters and two errors.
constexpr std::size_t kSinkMetaBytesMax = 104 + 2 * wire::StreamNews::Sink::kErrorBytesMax;
static_assert(1024 + limits::kNodeConnectionsMax * kStreamMetaBytesMax + limits::kAnswerSinksMax * kSinkMetaBytesMax <
              limits::kFrameMetaBytesMax);

// At most what the answer takes of a message's meta.
std::size_t meta_bytes_of(const wire::StreamAnswer& answer) {
  // The stored head has the same fields, and more.
  std::vector<std::byte> head;
  return wire::encode_stored({answer}, head) ? head.size() : 0;
}

Error owned_by_another(const std::string& caller) {
  return {ErrorCode::kPermissionDenied,
          fmt::format("the stream belongs to another identity than '{}'; use the certificate name that started it", caller)};
}

}  // namespace

Result<std::unique_ptr<Streams>> Streams::open(StreamsOptions options, Transport& transport) {
  const std::string prefix = fmt::format("{}/{}", options.folder, file_name_of_node(options.node));
  // The store's lock comes first: a second node of this name must not touch a broker or a spool of the first.
  TIDELINE_TRY(auto store, StreamStore::open(prefix + ".sqlite", options.bytes, real_clock(), options.quota));
  const NodeSinks::Options named{
      .node = options.node, .sinks = options.sinks, .folder = options.sinks_folder, .store = prefix + ".events"};
  TIDELINE_TRY(auto sinks, NodeSinks::open(named));
  return std::unique_ptr<Streams>(new Streams(std::move(options), std::move(store), std::move(sinks), transport));
}

Streams::Streams(StreamsOptions options, std::unique_ptr<StreamStore> store, std::unique_ptr<NodeSinks> sinks,
                 Transport& transport)
    : options_(std::move(options)),
      store_(std::move(store)),
      sinks_(std::move(sinks)),
      feeds_(fmt::format("{}/{}.inputs", options_.folder, file_name_of_node(options_.node))),
      transport_(transport) {}

Streams::~Streams() { stop(); }

void Streams::serve(Address node) {
  // What listens everywhere is called here.
  if (node.host == "0.0.0.0") node.host = "127.0.0.1";
  if (node.host == "::") node.host = "::1";
  const std::lock_guard lock(mutex_);
  if (place_ || stop_) return;
  place_.emplace(StreamPlace{.node = options_.node,
                             .address = std::move(node),
                             .transport = transport_,
                             .cameras = options_.cameras,
                             .open = options_.open,
                             .store = *store_,
                             .sinks = *sinks_,
                             .feeds = feeds_,
                             .device_limits = options_.device_limits,
                             .workers = options_.workers,
                             .has_news = [this] {
                               const std::lock_guard news(mutex_);
                               ++news_;
                               changed_.notify_all();
                             }});
  resume_stored();
  thread_ = std::thread([this] { work(); });
}

void Streams::resume_stored() {
  auto stored = store_->streams();
  if (!stored || stop_) return;
  for (StreamStore::Stream& stream : *stored) {
    const Sha256 id = stream.request.id;
    if (streams_.contains(id)) continue;
    if (options_.may_resume && !options_.may_resume(stream.owner)) {
      log(LogLevel::kWarning,
          fmt::format("task '{0}' is paused, and its results are kept: '{1}' does not own this node's sources; "
                      "if it should, add --owner {1}",
                      printable(stream.request.task), stream.owner));
      store_->pause(id);
      continue;
    }
    streams_.emplace(id, std::make_shared<CameraStream>(*place_, std::move(stream))).first->second->resume();
  }
}

void Streams::stop() {
  std::map<Sha256, std::shared_ptr<CameraStream>> ending;
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
    ending.swap(streams_);
    changed_.notify_all();
  }
  // All at the same time.
  std::vector<std::thread> ends;
  for (const auto& [id, stream] : ending) ends.emplace_back([&stream = *stream] { stream.stop(kFarewell); });
  for (std::thread& end : ends) end.join();
  if (thread_.joinable()) thread_.join();
  guarded("closing the node's sinks", [this] { sinks_->close(); });
}

Status Streams::start(const wire::StartStream& stream, std::span<const std::byte> inputs, const std::string& caller) {
  const StreamStore::Stream next{stream, {reinterpret_cast<const char*>(inputs.data()), inputs.size()}, caller};
  std::shared_ptr<CameraStream> own;
  bool is_new = false;
  bool had_answers = false;
  {
    const std::lock_guard lock(mutex_);
    if (!place_ || stop_) return Error{ErrorCode::kOverloaded, "the node is starting or stopping; try again"};
    if (store_->access(stream.id, caller) == StreamStore::Access::kDenied) return owned_by_another(caller);
    TIDELINE_CHECK_OK(store_->check_quota(next));
    const auto found = streams_.find(stream.id);
    is_new = found == streams_.end();
    if (is_new && streams_.size() >= limits::kNodeConnectionsMax)
      return Error{ErrorCode::kOverloaded, fmt::format("one node reads at most {} cameras", limits::kNodeConnectionsMax)};
    // One that rested goes on resting if it cannot begin.
    had_answers = store_->figures(stream.id).run != 0;
    // Its numbers are the store's, which has to know it first.
    if (is_new) TIDELINE_CHECK_OK(store_->keep(stream, next.inputs, caller));
    if (is_new)
      own = streams_[stream.id] = std::make_shared<CameraStream>(*place_, next);
    else
      own = found->second;
    changed_.notify_all();
  }
  Status started = own->start(next);
  if (started && !is_new) return store_->keep(stream, next.inputs, caller);
  if (!started && is_new) remove({.id = stream.id, .keeps_answers = had_answers});
  if (started)
    log(LogLevel::kInfo, fmt::format("source '{}' is read for task '{}'", printable(stream.camera), printable(stream.task)));
  return started;
}

Status Streams::end(const wire::EndStream& stream, const std::string& caller) {
  const StreamStore::Access access = store_->access(stream.id, caller);
  if (access == StreamStore::Access::kDenied) return owned_by_another(caller);
  if (access == StreamStore::Access::kGranted || caller.empty()) remove(stream);
  return {};
}

void Streams::remove(const wire::EndStream& stream) {
  // First, so that resume_stored() does not start it again.
  store_->pause(stream.id);
  std::shared_ptr<CameraStream> ending;
  {
    const std::lock_guard lock(mutex_);
    const auto found = streams_.find(stream.id);
    if (found != streams_.end()) {
      ending = std::move(found->second);
      streams_.erase(found);
    }
  }
  if (ending) ending->stop(stream.keeps_answers ? kFarewell : Nanos(0));
  if (stream.keeps_answers) return;
  store_->forget(stream.id);
  feeds_.close(stream.id);
}

Streams::Reading Streams::read_now(const wire::ReadStreams& wanted, std::size_t turn, const std::string& caller) {
  const std::size_t count = wanted.streams.size();
  Reading reading;
  reading.news.streams.resize(count);
  std::vector<std::vector<std::string>> payloads(count);
  std::size_t meta_left = limits::kFrameMetaBytesMax - 1024 - count * kStreamMetaBytesMax;
  if (wanted.wants_sinks) reading.news.sinks = sinks_->statuses();
  meta_left -= reading.news.sinks.size() * kSinkMetaBytesMax;
  std::size_t counts_left = meta_left / 4;
  meta_left -= counts_left;
  const std::size_t meta_max = meta_left;
  Bytes left = limits::kPingPayloadBytesMax;
  bool is_full = false;
  std::vector<bool> is_granted(count);
  for (std::size_t i = 0; i < count; ++i) {
    is_granted[i] = store_->access(wanted.streams[i].id, caller) == StreamStore::Access::kGranted;
    if (is_granted[i] && !wire::is_cursor(wanted, i)) store_->release(wanted.streams[i]);
  }
  for (std::size_t k = 0; k < count; ++k) {
    const std::size_t i = (k + turn) % count;
    wire::StreamNews::Stream& told = reading.news.streams[i];
    told.index = static_cast<std::uint16_t>(i);
    const Sha256& id = wanted.streams[i].id;
    std::shared_ptr<CameraStream> stream;
    {
      const std::lock_guard lock(mutex_);
      const auto found = streams_.find(id);
      if (found != streams_.end()) stream = found->second;
    }
    const StreamStore::Figures figures = store_->figures(id);
    told.exists = is_granted[i] && figures.run != 0;
    if (!told.exists) continue;
    told.run = figures.run;
    if (wire::is_cursor(wanted, i + 1)) continue;
    if (stream) {
      const CameraStream::State state = stream->state();
      told.is_up = state.camera.is_up;
      told.has_ended = state.camera.has_ended;
      told.pictures = state.camera.frames;
      told.damaged = state.camera.bad;
      told.load = state.camera.load;
      // Results come first; the counts of the other streams have their turn in later replies.
      if (state.counts.size() <= counts_left) told.counts = state.counts;
      counts_left -= told.counts.size();
      told.lacks_plan = state.lacks_plan;
      told.is_on_fallback = state.is_on_fallback;
      told.lacks_fallback = state.lacks_fallback;
      told.trouble = printable(state.camera.trouble, kTroubleBytesMax);
    }
    // Also when there is no room for more: it has been heard of.
    for (const auto& kept : store_->after(wanted.streams[i], kAnswersAtOnce, left)) {
      told.run = kept->run;
      wire::StreamAnswer answer = kept->answer;
      // Among very many streams, a long error would never fit.
      if (Error& why = answer.why; answer.failed > 0 && meta_bytes_of(answer) > meta_max)
        why = {why.code, printable(why.message, kTroubleBytesMax), why.reason, why.node};
      const std::size_t meta = meta_bytes_of(answer);
      is_full = is_full || kept->payload.size() > left || meta > meta_left;
      if (is_full) break;
      left -= kept->payload.size();
      meta_left -= meta;
      told.answers.push_back(std::move(answer));
      payloads[i].push_back(kept->payload);
    }
    // Reading may have found damage.
    const StreamStore::Figures now = store_->figures(id);
    told.waiting = now.waiting;
    told.lost = now.lost;
  }
  for (auto& payload : payloads) std::move(payload.begin(), payload.end(), std::back_inserter(reading.payload));
  return reading;
}

Streams::Reading Streams::list(const wire::ReadStreams& wanted, const std::string& caller) const {
  Reading reading;
  auto stored = store_->streams(true);
  if (!stored) return reading;
  if (!caller.empty())
    std::erase_if(*stored, [&](const auto& stream) { return !stream.owner.empty() && stream.owner != caller; });
  const std::lock_guard lock(mutex_);
  std::partition(stored->begin(), stored->end(), [&](const auto& stream) { return streams_.contains(stream.request.id); });
  if (stored->size() > limits::kNodeConnectionsMax) stored->resize(limits::kNodeConnectionsMax);
  Bytes left = limits::kPingPayloadBytesMax;
  for (const StreamStore::Stream& stream : *stored) {
    const wire::StartStream& request = stream.request;
    const StreamStore::Figures figures = store_->figures(request.id);
    const auto running = streams_.find(request.id);
    wire::ListedStream listed{.id = request.id,
                              .task = request.task,
                              .unread = figures.silent,
                              .waiting = figures.waiting,
                              .camera = request.camera,
                              .is_paused = running == streams_.end(),
                              .is_on_fallback = running != streams_.end() && running->second->state().is_on_fallback};
    const auto is_this = [&](const wire::ReadStreams::Wanted& one) { return one.id == request.id; };
    if (request.description_bytes <= left && std::any_of(wanted.streams.begin(), wanted.streams.end(), is_this)) {
      listed.description_bytes = request.description_bytes;
      left -= request.description_bytes;
      reading.payload.push_back(stream.inputs.substr(stream.inputs.size() - request.format_bytes - request.description_bytes,
                                                     request.description_bytes));
    }
    reading.news.listed.push_back(std::move(listed));
  }
  return reading;
}

Streams::Reading Streams::read(const wire::ReadStreams& wanted, const std::function<bool()>& is_over, const std::string& caller) {
  if (wanted.wants_list) return list(wanted, caller);
  const SteadyTime until = deadline_in(std::min<Nanos>(std::chrono::milliseconds(wanted.patience_ms), kPatienceMax));
  while (true) {
    std::uint64_t seen = 0;
    std::size_t turn = 0;
    {
      const std::lock_guard lock(mutex_);
      seen = news_;
      turn = turns_++;
    }
    Reading reading = read_now(wanted, turn, caller);
    if (!reading.payload.empty() || std::chrono::steady_clock::now() >= until || is_over()) return reading;
    std::unique_lock lock(mutex_);
    while (news_ == seen && !stop_ && std::chrono::steady_clock::now() < until) {
      changed_.wait_until(lock, std::min(until, deadline_in(kAskWhetherOver)));
      if (news_ != seen || stop_) break;
      lock.unlock();
      const bool over = is_over();
      lock.lock();
      if (over) break;
    }
    if (stop_) return reading;
    changed_.wait_for(lock, kGather, [this] { return stop_; });
  }
}

Streams::Figures Streams::figures() const {
  const std::lock_guard lock(mutex_);
  Figures figures{.streams = static_cast<std::uint32_t>(streams_.size()), .away = {}};
  for (const auto& [id, stream] : streams_) {
    const CameraStream::State state = stream->state();
    const auto is_told = [&](const auto& other) { return other.camera == state.name; };
    if (state.camera.is_up || state.camera.has_ended || state.camera.trouble.empty() || figures.away.size() == kAwayToldMax ||
        std::any_of(figures.away.begin(), figures.away.end(), is_told))
      continue;
    figures.away.push_back({state.name, printable(state.camera.trouble, kTroubleBytesMax)});
  }
  return figures;
}

void Streams::add_metrics(metrics::Exposition& out) const {
  for (const wire::StreamNews::Sink& sink : sinks_->statuses())
    metrics::add_sink(out, {sink.name, sink.delivered, sink.lost, sink.queued, !sink.error.empty()});
  out.add(metrics::GaugeName{"tideline_node_cameras_offline", "Cameras of this node that send no frames."}, {},
          static_cast<double>(figures().away.size()));
  const std::lock_guard lock(mutex_);
  std::uint64_t waiting = 0;
  for (const auto& [id, stream] : streams_) waiting += store_->figures(id).waiting;
  out.add(metrics::GaugeName{"tideline_node_backlog_results", "Results of running cameras that await the coordinator."}, {},
          static_cast<double>(waiting));
}

void Streams::work() {
  SteadyTime look = deadline_in(kLookForForgotten);
  std::unique_lock lock(mutex_);
  while (!stop_) {
    const bool was_idle = streams_.empty() && store_->is_empty();
    changed_.wait_for(lock, was_idle ? Nanos(kIdleTick) : Nanos(kTick), [&] { return stop_ || (was_idle && !streams_.empty()); });
    lock.unlock();
    guarded("maintaining the node's sinks", [&] { sinks_->tick(); });
    guarded("committing input", [&] { feeds_.tick(store_->secured()); });
    guarded("maintaining the result store", [&] {
      if (store_->tick()) {
        const std::lock_guard resuming(mutex_);
        resume_stored();
      }
      if (std::chrono::steady_clock::now() < look) return;
      end_forgotten();
      look = deadline_in(kLookForForgotten);
    });
    lock.lock();
  }
}

void Streams::end_forgotten() {
  for (const Sha256& id : store_->silent_for(kForgotten)) {
    log(LogLevel::kWarning,
        fmt::format("no coordinator has read a stream for {} days: it is removed, and its {} results are lost",
                    kForgotten / std::chrono::hours(24), store_->figures(id).waiting));
    remove({.id = id});
  }
}

}  // namespace tideline::streams
