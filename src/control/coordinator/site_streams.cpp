#include "control/coordinator/site_streams.h"

#include <algorithm>
#include <system_error>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/site_edit.h"
#include "core/base/backoff.h"
#include "core/base/error_kinds.h"
#include "core/base/error_reason.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "net/wire/stream_cursor.h"

namespace tideline::fleet {
namespace {

// While an acknowledgement is due. The node writes a result to its disk if that takes a second.
constexpr std::chrono::milliseconds kAcknowledgePeriod{250};
// Between reports of a node's sinks, which would otherwise come with every result.
constexpr std::chrono::milliseconds kSinksPeriod{500};
constexpr std::chrono::seconds kReadTimeout{30};
constexpr std::chrono::seconds kSayTimeout{10};
constexpr std::chrono::seconds kProbeTimeout{5};
constexpr std::chrono::milliseconds kSilentDelay{250}, kSilentDelayMax{2'000};
// A backlog is fetched no further ahead of the sinks, so that it does not overflow their queues.
constexpr std::uint64_t kUnsecuredMax = 256;
// Well below the limits of a sink's queue, past which it drops events.
constexpr std::uint64_t kUndeliveredMax = 10'000;
// Of those that a node has merged: a day's, at one a second.
constexpr std::uint32_t kFailuresCounted = 100'000;
// A stream of another owner that has not been read for this long is orphaned; one that is still read after kOrphanWatch belongs
// to another fleet.
constexpr std::chrono::seconds kOrphanSilence{5}, kOrphanWatch{15};
constexpr std::chrono::seconds kSweepPeriod{1};

// The id of a source's stream that is stored without a format. Others have their format in the id, so that results are never read
// in another format, even if the state has lost the stream or could not store it.
Sha256 first_stream_id(const std::string& owner, const std::string& task, const std::string& node) {
  return sha256(fmt::format("{}\n{}\n{}", owner, task, node));
}

// All streams of one source share so many bytes of first_stream_id().
constexpr std::ptrdiff_t kSourceIdBytes = 16;

Sha256 stream_id(const Sha256& first, const std::string& format) {
  Sha256 id = sha256(first.hex() + format);
  std::copy_n(first.bytes.begin(), kSourceIdBytes, id.bytes.begin());
  return id;
}

bool is_of_source(const Sha256& id, const Sha256& first) {
  return std::equal(first.bytes.begin(), first.bytes.begin() + kSourceIdBytes, id.bytes.begin());
}

std::string not_stopped(const StoredStream& stream) {
  return fmt::format(
      "task '{}' could not be stopped on node '{}', which is unreachable: it may keep running there and publishing "
      "to the node's sinks",
      printable(stream.task), stream.node);
}

// Empty if the node has stored none.
Result<std::string> stored_format(Peer& peer, const Sha256& id, const Patience& patience) {
  TIDELINE_TRY(const auto reading, peer.read_streams({.patience_ms = 0, .streams = {{id}}, .wants_list = true}, patience));
  return std::string(reinterpret_cast<const char*>(reading.payload.data()), reading.payload.size());
}

class UnpublishedResults final : public SiteStreams::Listener {
 public:
  explicit UnpublishedResults(Error why) : why_(std::move(why)) {}
  Status take(std::uint64_t /*run*/, const wire::StreamAnswer& answer, std::span<const std::byte> /*payload*/) override {
    return answer.failed > 0 ? Status() : Status(why_);
  }
  void hear(const Result<wire::StreamNews::Stream>& /*news*/) override {}

 private:
  const Error why_;
};

std::string without_model_hash(const std::string& format) {
  nlohmann::json json = nlohmann::json::parse(format, nullptr, false);
  if (!json.is_object() || json.erase("hash") == 0) return format;
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace

void count_unanswered(const wire::StreamAnswer& answer, std::uint32_t dropped, const RequestSink& sink) {
  if (dropped > 0) sink.dropped(dropped);
  for (std::uint32_t i = 0; i < std::min(answer.failed, kFailuresCounted); ++i) sink.failed(answer.why);
}

SiteStreams::SiteStreams(ClientPool& clients, Cluster cluster, std::string owner, const StoredFleet& before,
                         Watermarks watermarks, std::shared_ptr<FleetTerm> term)
    : clients_(clients),
      cluster_(std::make_shared<const Cluster>(std::move(cluster))),
      owner_(std::move(owner)),
      watermarks_(std::move(watermarks)),
      term_(term ? std::move(term) : std::make_shared<FleetTerm>(owner_)),
      formats_(before.result_formats),
      lost_(before.lost) {
  for (const auto& [text, stored] : before.streams) {
    const std::size_t node = node_index(*cluster_, stored.node);
    const auto id = parse_sha256(text);
    if (!id || node == cluster_->nodes.size()) {
      log(LogLevel::kWarning,
          fmt::format("task '{}': node '{}' is no longer in the cluster file, so any results that it still holds are lost",
                      printable(stored.task), printable(stored.node)));
      continue;
    }
    const auto stream = site(node).streams[*id] = std::make_shared<Stream>();
    stream->stored = stored;
    stream->progress = StreamProgress(stored.acknowledged);
    next_order_ = std::max(next_order_, stored.order + 1);
  }
}

void SiteStreams::stop() {
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
    for (const auto& [node, site] : sites_) site->news.cancel();
    changed_.notify_all();
  }
  for (const auto& [node, site] : sites_)
    if (site->thread.joinable()) site->thread.join();
  pausing_.finish();
  const std::lock_guard lock(mutex_);
  for (const auto& [node, site] : sites_)
    for (const auto& [id, stream] : site->streams) log_lost(*stream);
}

std::shared_ptr<const Cluster> SiteStreams::present_cluster() const {
  const std::lock_guard lock(cluster_mutex_);
  return cluster_;
}

void SiteStreams::set_cluster(Cluster cluster) {
  const std::lock_guard sites(mutex_);
  const std::lock_guard lock(cluster_mutex_);
  // A removed node's streams have yet to be drained and ended.
  for (std::size_t node = 0; node < cluster_->nodes.size(); ++node)
    if (is_removed_node(cluster.nodes[node])) cluster.nodes[node] = cluster_->nodes[node];
  for (const auto& [node, site] : sites_)
    if (cluster.nodes[node].host != cluster_->nodes[node].host || cluster.nodes[node].port != cluster_->nodes[node].port)
      site->news.cancel();
  cluster_ = std::make_shared<const Cluster>(std::move(cluster));
}

void SiteStreams::release(const std::string& task) {
  const std::lock_guard lock(mutex_);
  for (const auto& [node, site] : sites_)
    for (const auto& [id, stream] : site->streams)
      if (stream->stored.task == task && !stream->is_retired) stream->is_released = true;
}

SiteStreams::Site& SiteStreams::site(std::size_t node) {
  std::unique_ptr<Site>& found = sites_[node];
  if (!found) found = std::make_unique<Site>();
  return *found;
}

Status SiteStreams::wake(std::size_t node) {
  Site& at = site(node);
  at.quiet_from = deadline_in(2 * wire::kStreamStatePeriod);
  at.news.cancel();
  changed_.notify_all();
  if (at.thread.joinable() || stop_) return {};
  try {
    at.thread = std::thread([this, node] { work(node); });
  } catch (const std::system_error& error) {
    return Error{ErrorCode::kOverloaded, fmt::format("cannot start a thread for node '{}': {}", name_of(node), error.what())};
  }
  return {};
}

Result<Sha256> SiteStreams::listen(const Source& source, std::shared_ptr<Listener> listener) {
  const std::string node = name_of(source.node);
  const Sha256 first = first_stream_id(owner_, source.task, node);
  const std::lock_guard lock(mutex_);
  TIDELINE_CHECK_OK(wake(source.node));
  auto& streams = site(source.node).streams;
  // A stream that a release up to 1.3.0 has stored goes on, with its numbers and its recurrent state.
  const std::string earlier = without_model_hash(source.format), earlier_hash = sha256(earlier).hex();
  const bool is_earlier = std::ranges::any_of(streams, [&](const auto& each) {
    return each.second->stored.task == source.task && each.second->stored.format == earlier_hash && !each.second->is_retired;
  });
  const std::string& text = is_earlier ? earlier : source.format;
  const std::string format = sha256(text).hex();
  const Sha256 other = stream_id(first, format);
  const auto found = streams.find(first);
  const bool goes_on = found != streams.end() && (found->second->stored.format == format ||
                                                  (found->second->stored.format.empty() && source.is_model_unchanged));
  const Sha256 id = goes_on && !streams.contains(other) ? first : other;
  std::shared_ptr<Stream>& stream = streams[id];
  if (!stream) stream = std::make_shared<Stream>();
  stream->stored.node = node;
  stream->stored.task = source.task;
  stream->stored.format = format;
  stream->stored.order = next_order_++;
  stream->camera = source.camera;
  stream->listener = std::move(listener);
  stream->is_retired = stream->is_drained = stream->is_removed = stream->is_released = false;
  formats_[format] = text;
  return id;
}

void SiteStreams::begin(const std::vector<std::string>& tasks, ListenerFor listener_for, const std::set<std::string>& withheld) {
  const std::lock_guard lock(mutex_);
  tasks_ = {tasks.begin(), tasks.end()};
  listener_for_ = std::move(listener_for);
  const auto exists = [&](const std::string& task) { return tasks_.contains(task); };
  std::map<std::string, std::string> present_formats;  // by task
  for (const auto& [node, site] : sites_)
    for (const auto& [id, stream] : site->streams)
      if (stream->listener && !stream->is_released) present_formats[stream->stored.task] = stream->stored.format;
  const auto listener_of = [&](std::size_t node, const StoredStream& stored) -> Result<std::shared_ptr<Listener>> {
    if (!exists(stored.task)) return Error{ErrorCode::kNotFound, "the task is no longer in the fleet"};
    const bool is_assumed = !formats_.contains(stored.format);
    const auto format = formats_.find(is_assumed ? present_formats[stored.task] : stored.format);
    if (format == formats_.end()) return Error{ErrorCode::kNotFound, "the model that computed them is unknown"};
    return listener_for_({.task = stored.task, .node = node, .format = format->second, .is_format_assumed = is_assumed});
  };
  for (const auto& [node, site] : sites_)
    for (const auto& [id, stream] : site->streams) {
      if (!std::exchange(stream->is_released, false) && stream->listener) continue;
      StoredStream& stored = stream->stored;
      if (!stream->listener && withheld.contains(stored.task)) continue;
      // A state file may list a stream without its task.
      for (auto task = tasks.begin(); stored.task.empty() && task != tasks.end(); ++task)
        if (first_stream_id(owner_, *task, stored.node) == id) stored.task = *task;
      auto listener = listener_of(node, stored);
      stream->listener = listener ? std::move(*listener) : std::make_shared<UnpublishedResults>(listener.error());
      stream->is_retired = true;
      stream->is_removed = !exists(stored.task);
      stream->wish = Wish::kRest;
      if (const Status woken = wake(node); !woken) log(LogLevel::kWarning, woken.error().message);
    }
  for (auto entry = lost_.begin(); entry != lost_.end();) {
    if (entry->first.empty() || exists(entry->first) || withheld.contains(entry->first)) {
      ++entry;
      continue;
    }
    lost_[""] += entry->second;
    entry = lost_.erase(entry);
  }
  // The previous leader may have started a stream that it never stored, for a task that is gone by now. A node that was
  // away at the takeover joins with a later reload, and may still run such a task.
  if (watermarks_.progress_of) wake_source_nodes();
  has_begun_ = true;
  changed_.notify_all();
}

void SiteStreams::search_orphans() {
  const std::lock_guard lock(mutex_);
  has_new_state_ = true;
  wake_source_nodes();
}

void SiteStreams::wake_source_nodes() {
  const auto cluster = present_cluster();
  for (std::size_t node = 0; node < cluster->nodes.size(); ++node) {
    // Sources of tier cloud are rare, so only an elected coordinator looks there.
    if (cluster->nodes[node].tier == Tier::kCloud && !watermarks_.progress_of) continue;
    if (is_removed_node(cluster->nodes[node]) || site(node).thread.joinable()) continue;
    if (const Status woken = wake(node); !woken) log(LogLevel::kWarning, woken.error().message);
  }
}

Cluster SiteStreams::seen_from(std::size_t node) const {
  Cluster seen = *present_cluster();
  seen.source = static_cast<NodeId>(node);
  return seen;
}

Status SiteStreams::start(std::size_t node, ClusterClient& client, wire::StartStream stream, ConstPieces inputs,
                          const CancelToken& cancel) {
  std::shared_ptr<Stream> own;
  {
    const std::lock_guard lock(mutex_);
    const auto found = site(node).streams.find(stream.id);
    if (found != site(node).streams.end()) own = found->second;
  }
  const Error removed{ErrorCode::kCancelled, "the task has been removed"};
  if (!own) return removed;
  const std::lock_guard saying(own->saying);
  std::string format;
  {
    const std::lock_guard lock(mutex_);
    if (own->is_retired) return removed;
    own->wish = Wish::kAsItIs;
    format = formats_[own->stored.format];
  }
  const Patience patience(deadline_in(limits::kForwardTimeout), cancel);
  TIDELINE_TRY(const auto peer, client.peer(node, patience));
  TIDELINE_CHECK_OK(sweep(node, *peer, patience));
  TIDELINE_TRY(stream.claim, term_->claim_for(name_of(node), *peer, patience));
  std::vector<std::span<const std::byte>> payload(inputs.begin(), inputs.end());
  stream.description_bytes = static_cast<std::uint32_t>(format.size());
  payload.insert(payload.end() - (stream.format_bytes > 0 ? 1 : 0), std::as_bytes(std::span(format)));
  TIDELINE_CHECK_OK(peer->start_stream(stream, payload, patience));
  // Ending a poll costs a connection, and the present one already follows a stream that only gets another plan.
  const std::lock_guard lock(mutex_);
  return own->exists && !site(node).is_unreachable ? Status() : wake(node);
}

Status SiteStreams::end_stream(std::size_t node, Peer& peer, wire::EndStream request, const Patience& patience) {
  TIDELINE_TRY(request.claim, term_->claim_for(name_of(node), peer, patience));
  return peer.end_stream(request, patience);
}

const SiteStreams::Stream* SiteStreams::twin_of(const Site& at, const wire::ListedStream& other) const {
  if (!has_new_state_ || other.is_paused || other.camera.empty()) return nullptr;
  for (const auto& [id, stream] : at.streams)
    if (!stream->is_retired && stream->stored.task == other.task && stream->camera == other.camera) return stream.get();
  return nullptr;
}

Status SiteStreams::sweep(std::size_t node, Peer& peer, const Patience& patience) {
  std::unique_lock lock(mutex_);
  Site& at = site(node);
  lock.unlock();
  const std::lock_guard sweeping(at.sweeping);
  lock.lock();
  const SteadyTime now = std::chrono::steady_clock::now();
  if (!peer.hosts_streams()) at.sweep_due.reset();
  if (!at.sweep_due || now < *at.sweep_due) return {};
  lock.unlock();
  TIDELINE_TRY(const auto reading, peer.read_streams({.patience_ms = 0, .streams = {}, .wants_list = true}, patience));
  bool has_suspect = false;
  for (const wire::ListedStream& stream : reading.news.listed) {
    const bool is_own = is_of_source(stream.id, first_stream_id(owner_, stream.task, name_of(node)));
    lock.lock();
    const bool is_known = at.streams.contains(stream.id);
    const Stream* const twin = twin_of(at, stream);
    const std::string twin_format = twin != nullptr ? twin->stored.format : "";
    lock.unlock();
    if (is_known || (!is_own && twin_format.empty())) continue;
    if (!is_own && stream.unread < kOrphanSilence) {
      has_suspect = true;
      continue;
    }
    TIDELINE_TRY(const std::string format, stored_format(peer, stream.id, patience));
    if (is_own || sha256(format).hex() == twin_format) TIDELINE_CHECK_OK(take_over(node, peer, stream, format));
  }
  lock.lock();
  at.first_sweep = at.first_sweep.value_or(now);
  at.sweep_due = has_suspect && now - *at.first_sweep < kOrphanWatch ? std::optional(now + kSweepPeriod) : std::nullopt;
  changed_.notify_all();
  return {};
}

Status SiteStreams::take_over(std::size_t node, Peer& peer, const wire::ListedStream& orphan, const std::string& format) {
  const std::string name = name_of(node);
  // Not cancelled: another owner's stream is not found again once it is paused.
  if (!orphan.is_paused)
    TIDELINE_CHECK_OK(end_stream(node, peer, {.id = orphan.id, .keeps_answers = true}, uncancellable(deadline_in(kSayTimeout))));
  const std::lock_guard lock(mutex_);
  std::shared_ptr<Listener> listener;
  if (tasks_.contains(orphan.task) && !format.empty())
    if (auto made = listener_for_({.task = orphan.task, .node = node, .format = format})) listener = std::move(*made);
  if (!listener) {
    if (!orphan.is_paused)
      log(LogLevel::kWarning,
          fmt::format("task '{}': stopped its stream on node '{}', which the state file does not list; its {} unfetched results "
                      "are lost unless the task returns with the same model within a week",
                      printable(orphan.task), name, orphan.waiting));
    return {};
  }
  const auto stream = std::make_shared<Stream>();
  // Order 0 is before every stream that this coordinator has started.
  stream->stored = {.node = name, .task = orphan.task, .format = sha256(format).hex(), .order = 0};
  stream->listener = std::move(listener);
  stream->is_retired = true;
  formats_[stream->stored.format] = format;
  site(node).streams.try_emplace(orphan.id, stream);
  log(LogLevel::kWarning, fmt::format("task '{}': took over its stream on node '{}', which the state file does not list, with {} "
                                      "unfetched results",
                                      printable(orphan.task), name, orphan.waiting));
  return {};
}

void SiteStreams::rest(std::size_t node, const Sha256& id) {
  const std::lock_guard lock(mutex_);
  const auto found = site(node).streams.find(id);
  if (found == site(node).streams.end() || found->second->is_retired) return;
  const std::shared_ptr<Stream> stream = found->second;
  stream->wish = Wish::kRest;
  // A pause waits for the requests in flight, which starve on a full node. The results of its other tasks must not wait too.
  const auto pause = [this, node, id, stream] {
    const auto say = [&](ClusterClient& client) {
      (void)say_wish(node, client, id, *stream);
      return Status();
    };
    guarded("pausing a stream", [&] { (void)clients_.lend(seen_from(node), say); });
    const std::scoped_lock done(mutex_);
    stream->is_pausing = false;
    if (stream->wish != Wish::kAsItIs) (void)wake(node);
  };
  stream->is_pausing = stream->is_pausing || pausing_.post(pause);
  if (!stream->is_pausing) (void)wake(node);  // its thread runs since listen()
}

void SiteStreams::retire(std::size_t node, const Sha256& id) {
  const std::lock_guard lock(mutex_);
  const auto found = site(node).streams.find(id);
  if (found == site(node).streams.end()) return;
  Stream& stream = *found->second;
  stream.wish = Wish::kRest;
  stream.is_retired = stream.is_removed = true;
  if (const auto lost = lost_.extract(stream.stored.task)) lost_[""] += lost.mapped();
  (void)wake(node);
}

void SiteStreams::wait_until_heard(SteadyTime deadline) {
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, deadline, [&] {
    for (const auto& [node, site] : sites_) {
      const bool is_gateway = present_cluster()->nodes[node].tier != Tier::kCloud;
      if (watermarks_.progress_of && is_gateway && site->sweep_due && !site->first_sweep) return false;
      for (const auto& [id, stream] : site->streams)
        if (stream->wish != Wish::kAsItIs) return false;
    }
    return true;
  });
}

void SiteStreams::probe_nodes() {
  const Patience patience = uncancellable(deadline_in(kProbeTimeout));
  const auto probe = [&](std::size_t node) {
    const Status asked = clients_.lend(seen_from(node), [&](ClusterClient& client) -> Status {
      TIDELINE_CHECK_OK(client.status(node, patience));
      return {};
    });
    const std::scoped_lock lock(mutex_);
    if (!asked && is_unreachable(asked.error())) site(node).is_unreachable = true;
  };
  ThreadPool probes;  // waits for its jobs after the lock is released
  const std::scoped_lock lock(mutex_);
  for (const auto& [node, at] : sites_)
    if (!at->streams.empty() && !at->is_unreachable) (void)probes.post([&probe, node] { probe(node); });
}

std::vector<std::string> SiteStreams::unstoppable(const std::string& task) const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> warnings;
  for (const auto& [node, site] : sites_)
    for (const auto& [id, stream] : site->streams)
      if (site->is_unreachable && (task.empty() || task == stream->stored.task) &&
          (!stream->is_retired || stream->wish == Wish::kRest))
        warnings.push_back(not_stopped(stream->stored));
  return warnings;
}

std::vector<std::string> SiteStreams::unstopped() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> warnings;
  for (const auto& [node, site] : sites_)
    for (const auto& [id, stream] : site->streams)
      if (stream->wish == Wish::kRest) warnings.push_back(not_stopped(stream->stored));
  return warnings;
}

std::vector<answers::SinkStatus> SiteStreams::sink_statuses() const {
  const std::lock_guard lock(mutex_);
  std::vector<answers::SinkStatus> statuses;
  for (const auto& [node, site] : sites_) {
    if (site->streams.empty()) continue;
    for (const wire::StreamNews::Sink& sink : site->sinks)
      statuses.push_back({.name = fmt::format("{}/{}", name_of(node), sink.name),
                          .kind = sink.kind,
                          .delivered = sink.delivered,
                          .queued = sink.queued,
                          .lost = sink.lost,
                          .error = site->is_unreachable ? "the node is unreachable; these are its last counters" : sink.error,
                          .last_error = sink.last_error});
  }
  return statuses;
}

void SiteStreams::save_to(StoredFleet& fleet) {
  const std::lock_guard lock(mutex_);
  fleet.streams.clear();
  fleet.result_formats.clear();
  for (const auto& [node, site] : sites_)
    for (const auto& [id, stream] : site->streams) {
      // Not while it runs: each result would cost a write of the state.
      if (stop_) {
        (void)secure(*stream, watermarks_.secured());
        stream->stored.acknowledged = stream->progress.secured();
      }
      fleet.streams[id.hex()] = stream->stored;
      if (const auto format = formats_.find(stream->stored.format); format != formats_.end())
        fleet.result_formats.insert(*format);
    }
  fleet.lost = lost_;
}

bool SiteStreams::say_wishes(std::size_t node, ClusterClient& client) {
  std::vector<std::pair<Sha256, std::shared_ptr<Stream>>> told;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [id, stream] : site(node).streams)
      if (stream->wish != Wish::kAsItIs && !stream->is_pausing) told.emplace_back(id, stream);
  }
  return std::ranges::all_of(told, [&](const auto& entry) { return say_wish(node, client, entry.first, *entry.second); });
}

bool SiteStreams::say_wish(std::size_t node, ClusterClient& client, const Sha256& id, Stream& stream) {
  // A concurrent start() overrides the pause or the end.
  const std::unique_lock saying(stream.saying, std::try_to_lock);
  std::unique_lock lock(mutex_);
  const Wish wish = stream.wish;
  if (!saying || wish == Wish::kAsItIs || (stop_ && stream.is_pausing)) return true;
  lock.unlock();
  // A coordinator that is stopping still ends its streams.
  const Patience deadline = uncancellable(deadline_in(kSayTimeout));
  const auto peer = client.peer(node, deadline);
  if (!peer) return false;
  const Status said = end_stream(node, **peer, {id, wish == Wish::kRest}, deadline);
  // A node that hosts no streams has none to end.
  if (!said && said.error().reason != ErrorReason::kMissingFeature) return false;
  lock.lock();
  // Only the site's thread confirms the pause of a retired stream: a reply from before the pause must not count as its last.
  if (stream.wish != wish || (stream.is_retired && stream.is_pausing)) return true;
  stream.wish = Wish::kAsItIs;
  // A task may have taken it over meanwhile.
  if (wish == Wish::kEnd && stream.is_retired) site(node).streams.erase(id);
  changed_.notify_all();
  return true;
}

bool SiteStreams::secure(Stream& stream, std::uint64_t secured) const {
  if (!watermarks_.progress_of) {
    stream.progress.secure(secured);
    return true;
  }
  const answers::DeliveryProgress sinks = watermarks_.progress_of(stream.stored.task);
  if (sinks.delivered) stream.progress.secure(*sinks.delivered);
  return sinks.backlog < kUndeliveredMax;
}

SiteStreams::Poll SiteStreams::next_poll(std::size_t node) {
  const auto& streams = site(node).streams;
  // Of each task, the oldest stream that has results left: later ones wait, so that its events stay in order.
  std::map<std::string_view, std::uint64_t> draining;
  for (const auto& [id, stream] : streams) {
    if (!stream->is_retired || stream->is_drained) continue;
    std::uint64_t& order = draining.try_emplace(stream->stored.task, stream->stored.order).first->second;
    order = std::min(order, stream->stored.order);
  }
  const std::uint64_t secured = watermarks_.secured();
  std::size_t spare = limits::kNodeConnectionsMax - std::min(limits::kNodeConnectionsMax, streams.size());
  Poll poll{.request = {.patience_ms = static_cast<std::uint32_t>(wire::kStreamStatePeriod.count()), .streams = {}},
            .streams = {}};
  std::size_t settled = 0;
  for (const auto& [id, stream] : streams) {
    if (!stream->listener) ++settled;
    const auto first = draining.find(stream->stored.task);
    if (first != draining.end() && stream->stored.order > first->second) continue;
    if (poll.streams.size() == limits::kNodeConnectionsMax) break;
    if (!stream->listener || !secure(*stream, secured)) continue;
    const StreamProgress& progress = stream->progress;
    if (progress.unsecured() > 0 || (stream->is_retired && !awaits_successor(*stream, site(node))))
      poll.request.patience_ms = static_cast<std::uint32_t>(kAcknowledgePeriod.count());
    else if (stream->wish == Wish::kAsItIs && stream->unlogged == 0)
      ++settled;
    poll.request.streams.push_back({id, progress.secured().run, progress.secured().number});
    if (progress.unsecured() > 0 && spare > 0) {
      --spare;
      poll.streams.emplace_back();
      poll.request.streams.push_back({id, progress.fetched().run, progress.fetched().number});
    }
    poll.streams.push_back(stream);
  }
  poll.is_settled = settled == streams.size();
  return poll;
}

void SiteStreams::fit_to_site(Poll& poll, const Site& at) {
  const SteadyTime now = std::chrono::steady_clock::now();
  poll.request.wants_sinks = at.sinks.empty() || now >= at.sinks_due;
  if (poll.is_settled && poll.request.wants_sinks && !at.sweep_due && now >= at.quiet_from)
    poll.request.patience_ms = static_cast<std::uint32_t>(wire::kQuietPollMax.count());
}

void SiteStreams::wait_for_sinks(std::size_t node, const CancelToken& news) {
  const auto is_behind = [&] {
    const std::uint64_t secured = watermarks_.secured();
    const std::lock_guard lock(mutex_);
    const Site& at = site(node);
    std::uint64_t unsecured = 0;
    for (const auto& [id, stream] : at.streams) {
      if (secure(*stream, secured)) unsecured += stream->progress.unsecured();
    }
    // Without room for cursors in a poll, the node would send these results again at once.
    if (2 * at.streams.size() > limits::kNodeConnectionsMax) return unsecured > 0;
    return at.has_backlog && unsecured > kUnsecuredMax;
  };
  // Bounded, so that a stuck sink does not stop the others.
  const SteadyTime until = deadline_in(kAcknowledgePeriod);
  Backoff backoff(std::chrono::milliseconds(1), std::chrono::milliseconds(20));
  while (is_behind() && std::chrono::steady_clock::now() < until && !news.wait_for(backoff.next())) {
  }
}

void SiteStreams::note_lost(Stream& stream, std::uint64_t count, std::string why) {
  lost_[stream.is_removed ? "" : stream.stored.task] += count;
  stream.unlogged += count;
  stream.why_lost = std::move(why);
}

void SiteStreams::log_lost(Stream& stream) {
  if (stream.unlogged == 0) return;
  log(LogLevel::kWarning, fmt::format("task '{}': {} results of node '{}' are lost: {}", printable(stream.stored.task),
                                      std::exchange(stream.unlogged, 0), stream.stored.node, stream.why_lost));
}

void SiteStreams::take(Stream& stream, std::uint64_t run, const wire::StreamAnswer& answer, std::span<const std::byte> payload) {
  std::unique_lock lock(mutex_);
  if (stream.progress.fetched().covers(run, answer.number)) return;
  const std::shared_ptr<Listener> listener = stream.listener;
  lock.unlock();
  Status taken;
  if (!guarded("publishing a node's result", [&] { taken = listener->take(run, answer, payload); }))
    taken = Error{ErrorCode::kInternal, "publishing them failed"};
  const std::uint64_t published = watermarks_.published();
  lock.lock();
  stream.progress.fetch({run, answer.number}, published);
  // An earlier coordinator may have counted it and not acknowledged it.
  if (taken || stream.stored.last_unread.covers(run, answer.number)) return;
  stream.stored.last_unread = {run, answer.number};
  note_lost(stream, 1, taken.error().message);
}

bool SiteStreams::awaits_successor(const Stream& stream, const Site& at) {
  return stream.is_drained && stream.exists && std::ranges::any_of(at.streams, [&](const auto& entry) {
           const Stream& next = *entry.second;
           // The state file does not store a stream's source.
           const bool has_same_source = !next.camera.empty() && (stream.camera.empty() || stream.camera == next.camera);
           return !next.is_retired && !next.was_there && next.stored.task == stream.stored.task && has_same_source;
         });
}

void SiteStreams::note_state(Stream& stream, const wire::StreamNews::Stream& told, Site& at) {
  // The node's count starts again, or goes back, with its store.
  if (told.lost > stream.stored.node_lost)
    note_lost(stream, told.lost - stream.stored.node_lost, "the node's store was full or damaged; see the node's log");
  stream.stored.node_lost = told.lost;
  stream.exists = told.exists;
  if (told.lacks_plan) at.quiet_from = deadline_in(wire::kStreamStatePeriod);
  // A stream whose start fails exists for a moment, and has no results.
  const bool has_run = told.exists && (stream.was_there || told.pictures > 0 || told.waiting > 0);
  if (std::exchange(stream.was_there, has_run) && !told.exists && !stream.is_retired)
    log(LogLevel::kWarning, fmt::format("task '{}': node '{}' no longer has its stream; any results that it held are lost",
                                        stream.stored.task, stream.stored.node));
  const bool has_more = told.waiting > stream.progress.unsecured();
  at.has_backlog = at.has_backlog || has_more;
  // One line for a whole backlog.
  if (stream.unlogged > 0 &&
      (stream.is_retired ? !has_more : stream.loss_log.allow(std::chrono::steady_clock::now()).has_value()))
    log_lost(stream);
  // Until the node has confirmed the pause it may add results.
  if (!stream.is_retired || stream.wish != Wish::kAsItIs || has_more) return;
  stream.is_drained = true;
  if (told.waiting == 0 && !awaits_successor(stream, at)) stream.wish = Wish::kEnd;
}

Result<bool> SiteStreams::read(std::size_t node, ClusterClient& client, const CancelToken& news) {
  const Patience patience(deadline_in(kReadTimeout), news);
  const auto peer = client.peer(node, patience);
  // First, so that an orphan's results precede its successor's. After a failure it stays due.
  if (peer) (void)sweep(node, **peer, patience);
  if (peer) wait_for_sinks(node, news);
  std::unique_lock lock(mutex_);
  Poll poll = next_poll(node);
  Site& at = site(node);
  fit_to_site(poll, at);
  lock.unlock();
  if (poll.streams.empty()) return false;
  const auto hear = [&](const Stream& stream, const Result<wire::StreamNews::Stream>& state) {
    lock.lock();
    const std::shared_ptr<Listener> listener = stream.listener;
    lock.unlock();
    listener->hear(state);
  };
  const auto reading = [&]() -> Result<Peer::StreamReading> {
    if (!peer) return peer.error();
    const std::string name = name_of(node);
    TIDELINE_TRY(poll.request.claim, term_->claim_for(name, **peer, patience));
    const SteadyTime deadline = deadline_in(std::chrono::milliseconds(poll.request.patience_ms) + kReadTimeout);
    TIDELINE_TRY(auto reply, (*peer)->read_streams(poll.request, {deadline, news}));
    if (reply.news.refused) {
      TIDELINE_CHECK_OK(term_->renew(name, **peer, {deadline, news}));
    } else if (wire::is_quiet_poll(poll.request)) {
      if (Status restored = std::exchange(at.reported, {}).restore_unchanged(poll.request, reply.news); !restored) {
        // A new connection reports everything.
        (*peer)->shut_down();
        return restored.error();
      }
      at.reported = {poll.request, reply.news};
    }
    return reply;
  }();
  lock.lock();
  if (reading || !news.cancelled()) at.is_unreachable = !reading;
  if (reading) at.has_backlog = false;
  if (reading && poll.request.wants_sinks) {
    at.sinks = reading->news.sinks;
    at.sinks_due = deadline_in(kSinksPeriod);
  }
  lock.unlock();
  if (!reading) {
    for (const auto& stream : poll.streams)
      if (stream && !news.cancelled()) hear(*stream, reading.error());
    return reading.error();
  }
  std::span<const std::byte> payload = reading->payload.span();
  bool is_any_there = false;
  for (const wire::StreamNews::Stream& told : reading->news.streams) {
    if (told.index >= poll.streams.size()) return Error{ErrorCode::kCorrupt, "a node reports a stream that was not requested"};
    Stream* const stream = poll.streams[told.index].get();
    for (const wire::StreamAnswer& answer : told.answers) {
      const std::uint64_t bytes = wire::payload_bytes_of(answer);
      if (stream != nullptr) take(*stream, told.run, answer, payload.first(bytes));
      payload = payload.subspan(bytes);
    }
    if (stream == nullptr) continue;
    is_any_there = is_any_there || told.exists;
    hear(*stream, told);
    lock.lock();
    note_state(*stream, told, at);
    lock.unlock();
  }
  return is_any_there;
}

void SiteStreams::work(std::size_t node) {
  std::unique_ptr<ClusterClient> client;
  std::shared_ptr<const Cluster> cluster;  // of the client
  Backoff backoff(kSilentDelay, kSilentDelayMax);
  while (true) {
    CancelToken news;
    {
      std::unique_lock lock(mutex_);
      const auto has_work = [&] { return stop_ || (has_begun_ && (!site(node).streams.empty() || site(node).sweep_due)); };
      if (!has_work()) {
        // An idle node costs no connection.
        lock.unlock();
        client.reset();
        lock.lock();
      }
      changed_.wait(lock, has_work);
      if (stop_) return;
      site(node).news = news;
    }
    bool is_there = false;
    const bool is_done = guarded("fetching a node's results", [&] {
      if (const auto now = present_cluster(); std::exchange(cluster, now) != now) client.reset();
      if (!client) client = std::make_unique<ClusterClient>(clients_.transport(), seen_from(node));
      if (!say_wishes(node, *client)) {
        const std::lock_guard lock(mutex_);
        site(node).is_unreachable = true;
        return;
      }
      const Result<bool> heard = read(node, *client, news);
      is_there = heard && *heard;
    });
    // The node would not repeat the changes of a reply that was lost here.
    if (!is_done) client.reset();
    if (is_there)
      backoff.reset();
    else if (!news.cancelled())
      (void)news.wait_for(backoff.next());
  }
}

}  // namespace tideline::fleet
