#include "control/multisite/server.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/multisite/overview.h"
#include "control/multisite/versions.h"
#include "control/site/folder.h"
#include "core/base/guard.h"
#include "core/platform/file_stamp.h"
#include "core/platform/private_file.h"
#include "core/platform/wall_time.h"

namespace tideline::multisite {
namespace {

constexpr std::chrono::seconds kServerTickPeriod{1};
// A crash loses the counts of this time, which the next reports bring again.
constexpr std::chrono::minutes kReportsStorePeriod{5};

Moment moment_now() { return {std::chrono::steady_clock::now(), std::max<std::int64_t>(wall_ms(), 1)}; }

answers::Event event_of(const SiteAlarm& alarm) {
  using answers::Alarm;
  using Type = answers::AlarmReport::Type;
  answers::Event event{.task = "sites", .source = alarm.site, .taken_ms = alarm.time_ms};
  event.id = fmt::format("{:x}-{}-{}", alarm.start_ms, alarm.site,
                         alarm.is_of_rollout ? "rollout"
                         : alarm.is_end      ? "up"
                                             : "down");
  event.result = std::make_shared<const ModelResult>(OutputArrays());
  event.reports = {{.type = alarm.is_end ? Type::kEnd : Type::kStart,
                    .alarm = {.kind = alarm.is_of_rollout ? Alarm::Kind::kRollout : Alarm::Kind::kSilent,
                              .start_ms = alarm.start_ms,
                              .text = alarm.text}}};
  event.line = answers::event_json(event);
  answers::add_site(event.line, alarm.site);
  return event;
}

}  // namespace

Server::Server(std::string folder, std::string node, Reports stored)
    : folder_(std::move(folder)), node_(std::move(node)), table_(std::move(stored), std::chrono::steady_clock::now()) {}

Result<std::unique_ptr<Server>> Server::open(const std::string& folder, const std::string& node) {
  TIDELINE_TRY(Reports stored, read_reports(folder));
  std::unique_ptr<Server> server(new Server(folder, node, std::move(stored)));
  Server* const self = server.get();
  {
    const MutexLock lock(self->mutex_);
    TIDELINE_CHECK_OK(self->follow_files());
  }
  const auto tick = [self] {
    {
      const MutexLock lock(self->mutex_);
      if (const Status followed = self->follow_files(); !followed)
        self->failures_.log(LogLevel::kWarning, followed.error().message);
      self->table_.tick(moment_now());
    }
    self->store(false);
  };
  const auto run = [self, tick] {
    while (!self->stop_.wait_for(kServerTickPeriod)) guarded("following the sites", tick);
    self->store(true);
  };
  if (!self->pool_.post(run)) return Error{ErrorCode::kOverloaded, "cannot start a thread to follow the sites"};
  return server;
}

Server::~Server() { stop_.cancel(); }

Status Server::follow_files() {
  std::string stamps =
      file_stamp(site::path_in(folder_, site::kRosterFile)) + "\n" + file_stamp(site::path_in(folder_, kRolloutFile));
  if (stamps == stamps_) return {};
  TIDELINE_TRY(site::Roster roster, site::read_roster(folder_));
  TIDELINE_TRY(Rollout rollout, read_rollout(folder_));
  table_.set(std::move(roster), std::move(rollout));
  stamps_ = std::move(stamps);
  return {};
}

void Server::store(bool is_last) {
  const MutexLock storing(store_mutex_);
  Reports reports;
  std::uint64_t decisions = 0;
  {
    const MutexLock lock(mutex_);
    decisions = table_.decisions();
    if (!is_last && decisions == stored_decisions_ && std::chrono::steady_clock::now() < store_due_) return;
    reports = table_.reports();
  }
  if (const Status written = write_private_file(site::path_in(folder_, kReportsFile), reports_text(reports)); !written)
    return failures_.log(LogLevel::kWarning, "the sites' reports cannot be stored: " + written.error().message);
  stored_decisions_ = decisions;
  store_due_ = deadline_in(kReportsStorePeriod);
}

Result<std::string> Server::reply_to(const std::string& site, const std::string& text) {
  TIDELINE_TRY(const Report report, decode_report(text));
  std::optional<Orders> orders;
  bool has_advanced = false;
  {
    const MutexLock lock(mutex_);
    // The site may have been invited within this second. The tick reports an error.
    (void)follow_files();
    const Progress before = table_.reports().progress;
    orders = table_.see(site, report, moment_now());
    if (!orders) return Error{ErrorCode::kPermissionDenied, fmt::format("'{}' is no site of this server any more", site)};
    has_advanced = table_.reports().progress != before;
    const auto listen = parse_address(table_.roster().listen);
    orders->uplink = {node_, table_.roster().host, listen ? listen->port : 0U, orders->uplink.monthly_bytes};
  }
  // Before the site hears of it, so that a crash cannot make a second site the first.
  if (has_advanced) store(false);
  return encode(*orders);
}

authority::IssuerHooks Server::hooks() {
  const auto download = [this](const trust::Identity& site, const authority::Download& piece) -> Result<std::string> {
    {
      const MutexLock lock(mutex_);
      if (!table_.offers(site.name, piece.version)) return Error{ErrorCode::kNotFound, "the server does not offer that version"};
    }
    return read_piece(folder_, piece);
  };
  return {.on_report = [this](const trust::Identity& site, const std::string& text) { return reply_to(site.name, text); },
          .on_download = download};
}

std::vector<std::string> Server::publish_alarms(const std::function<bool(const answers::Event&)>& publish) {
  std::vector<std::string> news;
  const MutexLock lock(mutex_);
  for (const SiteAlarm& alarm : table_.reports().alarms) {
    if (!publish(event_of(alarm))) break;
    news.push_back(alarm.text);
  }
  table_.drop_alarms(news.size());
  return news;
}

nlohmann::json Server::overview() {
  const MutexLock lock(mutex_);
  // A status that follows a command shows its effect.
  (void)follow_files();
  return overview_json(table_);
}

void Server::add_metrics(metrics::Exposition& out) {
  const MutexLock lock(mutex_);
  add_site_metrics(table_, out);
}

}  // namespace tideline::multisite
