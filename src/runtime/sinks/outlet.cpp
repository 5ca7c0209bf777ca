#include "runtime/sinks/outlet.h"

#include <algorithm>
#include <atomic>
#include <iterator>
#include <mutex>
#include <set>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/platform/disk_room.h"
#include "core/platform/wall_time.h"
#include "runtime/sinks/backlog.h"
#include "runtime/sinks/delivery.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/event_filter.h"
#include "runtime/sinks/filter_state.h"
#include "runtime/sinks/mqtt_sink.h"
#include "runtime/sinks/site_id.h"
#include "runtime/sinks/spool_migration.h"

namespace tideline::answers {

// One destination.
struct OutletLane {
  OutletLane(AnswerSink first, Destination where, const std::string& store, std::string first_name)
      : config(std::move(first)),
        destination(std::move(where)),
        path(spool_path(store, destination)),
        health(std::move(first_name), kind_name(config.kind)) {}
  const AnswerSink config;  // of its first entry
  const Destination destination;
  const std::string path;  // of its spool, if it has one
  std::string name;        // in its status; an edit may add a sink from which it must differ
  SinkHealth health;
  std::unique_ptr<Delivery> delivery;
  std::mutex mutex;             // orders publishers, and guards `tasks` and the filters of its entries
  std::set<std::string> tasks;  // whose events may be queued
};

namespace {

constexpr const char* kSinkRemoved = "an edit removed the sink, and no new sink of the same kind and filter took its events";

constexpr std::chrono::seconds kBetweenDiskChecks{1};
constexpr std::chrono::hours kBetweenDiskAlarms{24};

// A run has no successor that would deliver what is left, so it is more patient than a site.
DeliverySettings delivery_settings(bool is_site, bool has_spool) {
  using std::chrono::seconds;
  if (is_site) return {};
  return {.drain = seconds(60), .drain_idle = seconds(has_spool ? 5 : 60), .grace = seconds(30)};
}

// How Home Assistant tells this outlet's tasks from each other, and from those of other sites.
struct Discovery {
  SiteId site_id;
  std::shared_ptr<DiscoveryIds> ids;
};

// Pictures are too large, and the standard output of one run is not that of the next.
bool needs_spool(const AnswerSink& sink, bool is_site) {
  return sink.kind != AnswerSink::Kind::kPictures && (is_site || sink.kind != AnswerSink::Kind::kFile || sink.target != "-");
}

// A broker gets only the newest picture, through Sink::observe().
bool queues_pictures(const AnswerSink& sink) { return sink.wants_pictures() && sink.kind != AnswerSink::Kind::kMqtt; }

// The entries as they select their destinations. A task without images inherits a webhook without its `picture`, and shares the
// queue of the original. That is safe, because publish() removes the pictures that an entry does not ask for.
std::vector<AnswerSink> as_destinations(std::vector<AnswerSink> sinks) {
  for (AnswerSink& sink : sinks) {
    if (sink.kind != AnswerSink::Kind::kPost || sink.picture) continue;
    AnswerSink original = sink;
    original.picture = true;
    sink.picture = std::ranges::find(sinks, original) != sinks.end();
  }
  return sinks;
}

// Whether each enter gets a leave, also if the process ends first.
bool is_owed_leaves(const AnswerSink& sink) { return sink.filter.cooldown_ms == 0 && !sink.notifies(); }

// What a Sink is opened with, as opposed to what the Outlet or update_mqtt_sink() applies.
AnswerSink connection_part(AnswerSink sink) {
  sink.filter = {};
  if (sink.kind == AnswerSink::Kind::kMqtt) sink.picture = sink.home_assistant = false;
  return sink;
}

// By task, the entries that give Home Assistant its states through this connection.
std::map<std::string, std::vector<AnswerSink>> announcing_entries(const Routing& routing, const AnswerSink& connection) {
  std::map<std::string, std::vector<AnswerSink>> tasks;
  for (const Route& route : routing.routes)
    if (const AnswerSink& sink = routing.sinks[route.sink];
        sink.home_assistant && connection_part(sink) == connection && std::ranges::count(tasks[route.task], sink) == 0)
      tasks[route.task].push_back(sink);
  return tasks;
}

class DeliveryOutlet final : public Outlet {
 public:
  DeliveryOutlet() = default;
  ~DeliveryOutlet() override {
    guarded("closing the sinks", [this] {
      close();
      for (const std::string& line : take_news()) log(LogLevel::kWarning, line);
    });
  }
  DeliveryOutlet(const DeliveryOutlet&) = delete;
  DeliveryOutlet& operator=(const DeliveryOutlet&) = delete;

  Status start(const std::vector<AnswerSink>& sinks, const std::string& store, const OutletOptions& options, Backlog& backlog) {
    add_entries(sinks, store, backlog);
    TIDELINE_TRY(const Discovery discovery, prepare_discovery(options));
    store_ = store;
    options_ = options;
    site_id_ = discovery.site_id;
    published_ = backlog.published;
    filter_state_ = backlog.filter_state;
    // All are checked before any of them touches a spool or a broker.
    std::vector<std::unique_ptr<Sink>> opened;
    for (const auto& lane : lanes_) {
      auto sink = lane->delivery ? std::unique_ptr<Sink>() : open_sink(*lane, options, discovery);
      if (!sink) return with_context(sink.error(), "sink " + lane->health.name());
      opened.push_back(std::move(*sink));
    }
    for (const Route& route : options.routes) entries_.at(route.sink)->lane->tasks.insert(route.task);
    const std::vector<AnswerSink> destinations = as_destinations(sinks);
    destinations_ = destinations;
    const Replacements replacements(backlog, {destinations, options.routes}, store);
    move_spools(backlog, replacements, options.owed_leaves.get());
    SpoolMigration migration = migrate_spools(store, destinations, options.routes, options.is_same_config);
    orphans_ = std::move(migration.orphans);
    news_.insert(news_.end(), migration.news.begin(), migration.news.end());
    try {
      if (options.is_site && std::ranges::any_of(entries_, [](const auto& entry) { return entry->filter.has_state(); }))
        remember_changes(store + ".changes");
      for (std::size_t i = 0; i < lanes_.size(); ++i) {
        Lane& lane = *lanes_[i];
        if (lane.delivery) continue;
        const bool has_spool = needs_spool(lane.config, options.is_site);
        DeliverySettings settings = delivery_settings(options.is_site, has_spool);
        settings.may_send = options.may_send;
        if (has_spool && may_get_leaves(lane)) settings.owed_leaves = options.owed_leaves;
        settings.destination = lane.destination.key;
        const auto earlier = std::ranges::find(backlog.queues, lane.path, &Backlog::Queue::path);
        lane.delivery =
            std::make_unique<Delivery>(std::move(opened[i]), has_spool ? lane.path : "", settings, lane.health,
                                       earlier == backlog.queues.end() ? std::vector<Event>() : earlier->with_pictures);
      }
    } catch (const std::system_error& failure) {
      return Error{ErrorCode::kOverloaded, fmt::format("cannot start a delivery thread: {}", failure.what())};
    }
    for (const auto& lane : std::exchange(backlog.open_lanes, {}))
      if (lane->config.kind == AnswerSink::Kind::kMqtt && lane_at(lane->path) == lane.get())
        update_mqtt_sink(lane->delivery->sink(), mqtt_settings(*lane, options, discovery));
    if (options.owed_leaves) send_inherited(*options.owed_leaves, options.routes);
    adopt(backlog, replacements, options.routes);
    return {};
  }

  // Those of the backlog must outlast this outlet.
  void release_lanes(const Backlog& backlog) {
    std::erase_if(lanes_, [&](const auto& lane) { return std::ranges::count(backlog.open_lanes, lane) > 0; });
  }

  Status try_sinks(const std::vector<AnswerSink>& sinks, const std::string& store, const OutletOptions& options,
                   const std::vector<AnswerSink>& open) {
    add_entries(sinks, store, {});
    TIDELINE_TRY(const Discovery discovery, prepare_discovery(options));
    std::set<std::string> open_paths;
    for (const AnswerSink& sink : as_destinations(open)) open_paths.insert(spool_path(store, destination_of(sink, store)));
    for (const auto& lane : lanes_) {
      // A broker's topics depend on the tasks.
      if (open_paths.contains(lane->path) && lane->config.kind != AnswerSink::Kind::kMqtt) continue;
      if (const auto sink = open_sink(*lane, options, discovery); !sink) {
        Error error = with_context(sink.error(), "sink " + lane->health.name());
        // An address may hold a password.
        const bool is_path = lane->config.kind == AnswerSink::Kind::kFile || lane->config.kind == AnswerSink::Kind::kPictures;
        if (is_path && !error.place) error.place = FilePlace{lane->config.target};
        return error;
      }
    }
    return {};
  }

  void publish(std::size_t sink, Event event) override {
    guarded("checking the disks", [this] { raise_disk_alarm(); });
    Entry& entry = *entries_.at(sink);
    Lane& lane = *entry.lane;
    const std::lock_guard lock(lane.mutex);
    const bool is_queued = guarded("queuing an event", [&] {
      std::optional<Event> passed = entry.filter.pass(event, std::chrono::steady_clock::now());
      lane.delivery->sink().observe(entry.config, event, passed ? &*passed : nullptr);
      if (!passed) {
        if (entry.config.home_assistant) lane.delivery->queue().wake();
        return;
      }
      // The other sinks send only the line, and their queues count only its bytes.
      if (!queues_pictures(entry.config) || !passed->picture) {
        passed->picture = nullptr;
        passed->result = nullptr;
      }
      add_site(passed->line, site_id_.name);
      enqueue(lane, std::move(*passed));
    });
    if (!is_queued) lane.health.count_lost(1, "an internal error; see the log");
  }

  void publish_to_all(const Event& event) override {
    for (const auto& lane : lanes_) {
      const std::lock_guard lock(lane->mutex);
      if (lane->config.kind != AnswerSink::Kind::kPictures) enqueue(*lane, event);
    }
  }

  std::string awaited_sink(const std::vector<AnswerSink>& sinks) const override {
    for (const auto& entry : entries_) {
      const Lane& lane = *entry->lane;
      // A webhook that is down may stay so, and its spool keeps the events.
      const bool keeps_pictures = queues_pictures(entry->config) && !lane.health.is_failing();
      if (lane.delivery->queue().is_nearly_full(keeps_pictures) && std::ranges::count(sinks, entry->config) > 0) return lane.name;
    }
    return {};
  }

  std::uint64_t published() const override { return published_; }

  std::uint64_t secured() const override {
    std::uint64_t mark = published_;
    for (const auto& lane : lanes_) {
      // Under this lock an event has either no sequence number yet, or is in the queue.
      const std::lock_guard lock(lane->mutex);
      if (const auto first = lane->delivery->queue().first_unsecured()) mark = std::min(mark, *first - 1);
    }
    return mark;
  }

  DeliveryProgress progress_of(const std::string& task) const override {
    DeliveryProgress progress{.delivered = published_.load()};
    for (const auto& lane : lanes_) {
      const std::lock_guard lock(lane->mutex);
      if (!lane->tasks.contains(task)) continue;
      const EventQueue& queue = lane->delivery->queue();
      progress.backlog = std::max(progress.backlog, queue.backlog_of(task));
      const std::optional<std::uint64_t> first = queue.first_undelivered(task);
      if (first && *first == 0) progress.delivered.reset();
      if (first && progress.delivered) progress.delivered = std::min(*progress.delivered, *first - 1);
    }
    return progress;
  }

  std::vector<SinkStatus> sink_statuses() const override {
    std::vector<SinkStatus> statuses;
    for (const auto& lane : lanes_) {
      // In this order, an event that has left the queue is already counted.
      const std::uint64_t queued = lane->delivery->queue().size();
      statuses.push_back(lane->health.status());
      statuses.back().name = lane->name;
      statuses.back().queued = queued;
      if (const std::string low = low_disk_of(*lane); !low.empty())
        statuses.back().error += (statuses.back().error.empty() ? "" : "; ") + low;
      statuses.back().id = lane->destination.key + "-" + lane->destination.access;
    }
    statuses.insert(statuses.end(), orphans_.begin(), orphans_.end());
    if (lost_with_sinks_ > 0)
      statuses.push_back({.name = "removed sinks", .kind = "orphan", .lost = lost_with_sinks_, .last_error = kSinkRemoved});
    return statuses;
  }

  std::vector<std::string> take_news() override {
    const std::lock_guard lock(news_mutex_);
    for (const auto& lane : lanes_)
      for (std::string& line : lane->health.take_news(is_closed_)) news_.push_back(std::move(line));
    return std::exchange(news_, {});
  }

  void close() override {
    drain();
    for (const auto& lane : lanes_)
      if (lane->delivery) lane->delivery->close();
    is_closed_ = true;
  }

  Backlog hand_over(const Routing& next) override {
    Backlog backlog{.routing = {destinations_, options_.routes}, .lost = lost_with_sinks_, .filter_state = filter_state_};
    backlog.open_lanes = staying_lanes(backlog, {as_destinations(next.sinks), next.routes});
    if (!backlog.open_lanes.empty()) backlog.published = published_;
    release_lanes(backlog);
    drain();
    for (const auto& lane : lanes_) {
      Backlog::Queue queue{.path = lane->path, .key = lane->destination.key, .name = lane->health.name(), .tasks = lane->tasks};
      lane->delivery->close(&queue.unspooled);
      queue.spooled = lane->delivery->queue().size();
      queue.with_pictures = lane->delivery->queue().spooled_with_pictures();
      if (queue.spooled > 0 || !queue.unspooled.empty()) backlog.queues.push_back(std::move(queue));
    }
    for (const auto& entry : entries_)
      if (entry->config.filter.cooldown_ms > 0 || entry->config.notifies() || lane_at(entry->lane->path) == nullptr)
        backlog.filters.push_back({entry->config, entry->filter});
    is_closed_ = true;
    return backlog;
  }

 private:
  using Lane = OutletLane;
  // One entry of the configuration.
  struct Entry {
    AnswerSink config;
    Lane* lane = nullptr;
    EventFilter filter;
  };

  // Of a sink that takes more and more of its disk; else empty.
  static std::string low_disk_of(const Lane& lane) {
    const AnswerSink& sink = lane.config;
    const bool is_path = (sink.kind == AnswerSink::Kind::kFile && sink.target != "-") || sink.kind == AnswerSink::Kind::kPictures;
    const bool is_spooling = lane.health.is_failing() || lane.delivery->queue().size() > EventQueue::kBatchMax;
    if (!is_path && !is_spooling) return {};
    const DiskRoom room = disk_room(is_path ? sink.target : lane.path);
    return room.is_low() ? room.describe() : "";
  }

  // In the log and at every notification sink. It is repeated daily.
  void raise_disk_alarm() {
    const SteadyTime now = std::chrono::steady_clock::now();
    if (SteadyTime due = disk_check_due_; now < due || !disk_check_due_.compare_exchange_strong(due, now + kBetweenDiskChecks))
      return;
    const auto low = std::ranges::find_if(lanes_, [](const auto& lane) { return !low_disk_of(*lane).empty(); });
    if (low == lanes_.end()) return;
    disk_check_due_ = now + kBetweenDiskAlarms;
    const std::string text = fmt::format("events for {} will be lost: {}", (*low)->name, low_disk_of(**low));
    (*low)->health.warn(text);
    Event alarm{.task = "storage", .source = options_.node.empty() ? "site" : options_.node, .taken_ms = wall_ms()};
    alarm.id = fmt::format("{:x}-disk", alarm.taken_ms);
    alarm.result = std::make_shared<const ModelResult>(OutputArrays());
    alarm.reports = {{.alarm = {.kind = Alarm::Kind::kDisk, .start_ms = alarm.taken_ms, .text = text}}};
    alarm.line = event_json(alarm);
    add_site(alarm.line, site_id_.name);
    for (const auto& lane : lanes_) {
      const std::lock_guard lock(lane->mutex);
      if (lane->config.notifies()) enqueue(*lane, alarm);
    }
  }

  // A task's states cannot pass from one entry to another, and the site's id decides about topics and connections.
  bool keeps_states(const AnswerSink& connection, const Routing& before, const Routing& after) const {
    const auto was = announcing_entries(before, connection), is = announcing_entries(after, connection);
    const auto id = site_id_of(options_);
    if (!id || id->name != site_id_.name) return false;
    if (was.empty() || is.empty()) return was.empty() == is.empty();
    return id->is_sparse == site_id_.is_sparse && std::ranges::all_of(was, [&](const auto& task) {
             return !is.contains(task.first) || is.at(task.first) == task.second;
           });
  }

  // Events move between spools only while both are closed.
  std::vector<std::shared_ptr<Lane>> staying_lanes(const Backlog& backlog, const Routing& after) const {
    const Replacements replacements(backlog, after, store_);
    std::map<std::string, std::vector<AnswerSink>> wanted;
    for (const AnswerSink& sink : after.sinks) wanted[spool_path(store_, destination_of(sink, store_))].push_back(sink);
    std::set<std::string> removed_keys;
    for (const auto& lane : lanes_)
      if (!wanted.contains(lane->path)) removed_keys.insert(lane->destination.key);
    std::vector<std::shared_ptr<Lane>> staying;
    for (const auto& lane : lanes_) {
      if (removed_keys.contains(lane->destination.key) || replacements.involves(lane->path)) continue;
      const std::vector<AnswerSink>& entries = wanted.at(lane->path);
      const AnswerSink connection = connection_part(lane->config);
      const bool gets_leaves = std::ranges::any_of(entries, is_owed_leaves);
      if (std::ranges::all_of(entries, [&](const AnswerSink& sink) { return connection_part(sink) == connection; }) &&
          (!options_.owed_leaves || gets_leaves == may_get_leaves(*lane)) && keeps_states(connection, backlog.routing, after))
        staying.push_back(lane);
    }
    return staying;
  }

  bool may_get_leaves(const Lane& lane) const {
    return std::ranges::any_of(entries_,
                               [&](const auto& entry) { return entry->lane == &lane && is_owed_leaves(entry->config); });
  }

  // REQUIRES: the lane's mutex is held, or start() is running.
  void enqueue(Lane& lane, Event event) {
    lane.tasks.insert(event.task);
    lane.delivery->queue().push(std::move(event), ++published_);
  }

  void send_inherited(OwedLeaves& leaves, const std::vector<Route>& routes) {
    // A sink may have been replaced while nobody led.
    for (const auto& [task, destination] : leaves.unclaimed()) {
      if (std::ranges::count(lanes_, destination, [](const auto& lane) { return lane->destination.key; }) > 0) continue;
      std::set<std::string> present;
      for (const Route& route : routes)
        if (const Entry& entry = *entries_[route.sink]; route.task == task && entry.config.filter.visits)
          present.insert(entry.lane->destination.key);
      if (present.size() == 1) leaves.redirect(task, destination, *present.begin());
    }
    for (const auto& lane : lanes_)
      for (Event& event : leaves.take_inherited(lane->destination.key)) enqueue(*lane, std::move(event));
  }

  void drain() {
    for (const auto step : {&Delivery::begin_drain, &Delivery::end_drain})
      for (const auto& lane : lanes_)
        if (lane->delivery) (*lane->delivery.*step)();
  }

  // Null: there is none.
  Lane* lane_at(const std::string& path) const {
    const auto found = std::ranges::find_if(lanes_, [&](const auto& lane) { return lane->path == path; });
    return found == lanes_.end() ? nullptr : found->get();
  }

  void count_removed(Backlog& backlog, const std::string& sink, std::uint64_t count) {
    backlog.lost += count;
    if (count > 0) news_.push_back(fmt::format("{}: {} events lost: {}", sink, count, kSinkRemoved));
  }

  // Before the spools are opened.
  void move_spools(Backlog& backlog, const Replacements& replacements, OwedLeaves* owed_leaves) {
    for (Backlog::Queue& queue : backlog.queues) {
      const std::uint64_t before = queue.spooled;
      if (const Status moved = replacements.move_spooled(queue); !moved)
        news_.push_back(fmt::format("{}: cannot move its queued events: {}", queue.name, moved.error().message));
      if (queue.spooled < before)
        news_.push_back(fmt::format("{}: {} queued events go to the sink that replaces it", queue.name, before - queue.spooled));
      if (owed_leaves == nullptr) continue;
      for (const std::string& task : queue.tasks)
        if (const Lane* const next = lane_at(replacements.targets(queue.path, task).front()))
          owed_leaves->redirect(task, queue.key, next->destination.key);
      if (queue.spooled == 0 || lane_at(queue.path) != nullptr) continue;
      count_removed(backlog, queue.name, std::exchange(queue.spooled, 0));
      if (auto spool = Spool::open(queue.path, "")) spool->discard();
    }
  }

  void adopt(Backlog& backlog, const Replacements& replacements, const std::vector<Route>& routes) {
    std::set<std::string> routed;
    for (const Route& route : routes) routed.insert(route.task);
    for (Backlog::Queue& queue : std::exchange(backlog.queues, {})) {
      // The results of a task that has left the configuration stay on their node until these events are delivered.
      if (Lane* const same = lane_at(queue.path))
        std::ranges::set_difference(queue.tasks, routed, std::inserter(same->tasks, same->tasks.end()));
      std::uint64_t lost = 0;
      for (const Event& event : queue.unspooled)
        for (const std::string& path : replacements.targets(queue.path, event)) {
          if (Lane* const lane = lane_at(path))
            enqueue(*lane, event);
          else
            ++lost;
        }
      count_removed(backlog, queue.name, lost);
    }
    lost_with_sinks_ = backlog.lost;
  }

  void add_entries(const std::vector<AnswerSink>& sinks, const std::string& store, const Backlog& backlog) {
    const std::vector<AnswerSink> destinations = as_destinations(sinks);
    const std::vector<std::string> names = distinct_sink_names(destinations, store);
    for (std::size_t i = 0; i < sinks.size(); ++i) {
      const auto kept = std::ranges::find(backlog.filters, sinks[i], &Backlog::Filter::entry);
      entries_.push_back(std::make_unique<Entry>(
          Entry{.config = sinks[i],
                .lane = lane_for(destinations[i], names[i], store, backlog),
                .filter = kept == backlog.filters.end() ? EventFilter(sinks[i].filter, sinks[i].notifies()) : kept->filter}));
    }
  }

  Lane* lane_for(const AnswerSink& sink, const std::string& name, const std::string& store, const Backlog& backlog) {
    const Destination destination = destination_of(sink, store);
    if (Lane* const known = lane_at(spool_path(store, destination))) return known;
    const auto open = std::ranges::find(backlog.open_lanes, destination, &Lane::destination);
    lanes_.push_back(open != backlog.open_lanes.end() ? *open : std::make_shared<Lane>(sink, destination, store, name));
    lanes_.back()->name = name;
    return lanes_.back().get();
  }

  static Result<SiteId> site_id_of(const OutletOptions& options) {
    return options.is_site && options.node.empty() ? read_site_id(options.folder) : SiteId();
  }

  Result<Discovery> prepare_discovery(const OutletOptions& options) const {
    TIDELINE_TRY(SiteId site_id, site_id_of(options));
    std::vector<std::string> topics;
    for (const Route& route : options.routes)
      if (const AnswerSink& sink = entries_.at(route.sink)->config; sink.home_assistant && !route.task.empty())
        topics.push_back(with_names(site_topic_of(sink.topic, site_id.name), route.task, route.source));
    return Discovery{std::move(site_id), std::make_shared<DiscoveryIds>(std::move(topics))};
  }

  Result<std::unique_ptr<Sink>> open_sink(Lane& lane, const OutletOptions& options, const Discovery& discovery) const {
    const AnswerSink& config = lane.config;
    switch (config.kind) {
      case AnswerSink::Kind::kFile: return open_file_sink(config.target, config.bytes_max);
      case AnswerSink::Kind::kCommand: return open_command_sink(config, options.folder, lane.health);
      case AnswerSink::Kind::kPictures: return open_picture_sink(config.target, config.bytes_max);
      case AnswerSink::Kind::kPost: return open_post_sink(config, lane.health);
      case AnswerSink::Kind::kMqtt: break;
    }
    return open_mqtt_sink(mqtt_settings(lane, options, discovery), lane.health);
  }

  MqttSinkSettings mqtt_settings(const Lane& lane, const OutletOptions& options, const Discovery& discovery) const {
    MqttSinkSettings settings{
        .is_site = options.is_site, .discovery_ids = discovery.ids, .node = options.node, .site_id = discovery.site_id};
    for (std::size_t i = 0; i < entries_.size(); ++i) {
      if (entries_[i]->lane != &lane) continue;
      for (Route route : options.routes) {
        if (route.sink != i || route.task.empty()) continue;
        route.sink = settings.entries.size();
        settings.routes.push_back(std::move(route));
      }
      settings.entries.push_back(entries_[i]->config);
    }
    settings.accounts = options.accounts;
    return settings;
  }

  void remember_changes(const std::string& path) {
    if (!filter_state_) filter_state_ = std::make_shared<FilterState>(path);
    for (const auto& entry : entries_)
      entry->filter.remember_in(filter_state_->memory(memory_prefix(entry->lane->destination.key, entry->config.filter)));
  }

  std::string store_;
  OutletOptions options_;
  SiteId site_id_;
  std::vector<AnswerSink> destinations_;       // by entry
  std::shared_ptr<FilterState> filter_state_;  // null: nothing to remember
  std::vector<std::shared_ptr<Lane>> lanes_;
  std::vector<std::unique_ptr<Entry>> entries_;
  std::vector<SinkStatus> orphans_;
  std::uint64_t lost_with_sinks_ = 0;
  std::atomic<std::uint64_t> published_ = 0;
  std::atomic<bool> is_closed_ = false;
  std::atomic<SteadyTime> disk_check_due_;
  std::mutex news_mutex_;
  std::vector<std::string> news_;  // guarded by news_mutex_
};

}  // namespace

Result<std::unique_ptr<Outlet>> Outlet::open(const std::vector<AnswerSink>& sinks, const std::string& store,
                                             const OutletOptions& options, Backlog* backlog) {
  Backlog none;
  auto outlet = std::make_unique<DeliveryOutlet>();
  const Status started = outlet->start(sinks, store, options, backlog != nullptr ? *backlog : none);
  if (started) return std::unique_ptr<Outlet>(std::move(outlet));
  if (backlog != nullptr) outlet->release_lanes(*backlog);
  return started.error();
}

Status Outlet::check(const std::vector<AnswerSink>& sinks, const std::string& store, const OutletOptions& options,
                     const std::vector<AnswerSink>& open) {
  return DeliveryOutlet().try_sinks(sinks, store, options, open);
}

}  // namespace tideline::answers
