#include "fleet_page.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "control/site/folder.h"
#include "core/base/address.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "net/http/generated_key.h"
#include "options/http_options.h"
#include "planning/fleet/fleet_loader.h"
#include "train/accept/accepted_periods.h"

namespace tideline::app {
namespace {

constexpr int kHistoryDaysMax = 3650;
// Room for a few snapshots.
constexpr Bytes kHistoryBytesMin = 1'000'000;

Result<std::optional<page::HistorySettings>> history_settings(const PageArguments& arguments, const std::string& file) {
  const bool is_off = arguments.address == "off" || arguments.history_days == 0;
  if (is_off && (arguments.history_days > 0 || arguments.history_bytes))
    return Error{ErrorCode::kInvalidArgument, arguments.address == "off"
                                                  ? "the visit history is part of the dashboard: remove --dashboard off"
                                                  : "--history-bytes has no effect with --history-days 0"};
  if (is_off) return std::optional<page::HistorySettings>();
  page::HistorySettings settings{.file = file, .records_all = arguments.records_all_visits};
  if (arguments.history_days) settings.retention.age = std::chrono::days(*arguments.history_days);
  if (!arguments.history_bytes) return std::optional(settings);
  const auto bytes = parse_bytes(*arguments.history_bytes);
  if (!bytes) return with_context(bytes.error(), "--history-bytes");
  if (*bytes < kHistoryBytesMin)
    return Error{ErrorCode::kInvalidArgument, fmt::format("--history-bytes must be at least {}", format_bytes(kHistoryBytesMin))};
  settings.retention.bytes = *bytes;
  return std::optional(settings);
}

Status print_access(const Context& context, const page::SitePage& page, const http::Security& security) {
  TIDELINE_TRY(const std::string client, http::prepare_client(security, page.address(), "/state"));
  // The dashboard is of use without it.
  if (const auto metrics = http::prepare_client(security, page.address(), "/metrics"); !metrics)
    log(LogLevel::kWarning, metrics.error().message);
  if (context.quiet) return {};
  fmt::print(stderr, "dashboard page at {}\n", page.url());
  if (client.empty()) return {};
  if (!security.gate.generated.empty())
    fmt::print(stderr, "in a browser, log in with any name and the key in {}\n",
               printable(security.gate.generated.front()->key_file(), 400));
  fmt::print(stderr, "{}\n", client);
  return {};
}

}  // namespace

void add_page_option(CLI::App& command, PageArguments& arguments) {
  command
      .add_option(
          "--dashboard,--page", arguments.address,
          fmt::format("Address of the web dashboard, or off (default: 127.0.0.1:{}, or the next free port)", page::kDefaultPort))
      ->type_name("ADDRESS|off");
  command
      .add_option("--dashboard-url,--page-url", arguments.url,
                  "Public URL of the dashboard behind a reverse proxy, such as https://site.example.org/tideline/")
      ->type_name("URL");
  command
      .add_option("--dashboard-embed", arguments.embedders,
                  "Origins whose pages may show the dashboard in a frame, separated by commas, such as "
                  "https://home.example.org:8123 (default: none)")
      ->type_name("ORIGINS");
  command.add_flag("--dashboard-edit", arguments.edits,
                   "Let the dashboard draw zones, pause cameras, accept incidents and forget sensors");
  const page::VisitRetention retention;
  command
      .add_option("--history-days", arguments.history_days,
                  fmt::format("Days for which the dashboard keeps visits and their snapshots; 0: none are recorded (default: as "
                              "last given, or {})",
                              std::chrono::duration_cast<std::chrono::days>(retention.age).count()))
      ->check(CLI::Range(0, kHistoryDaysMax));
  command
      .add_option("--history-bytes", arguments.history_bytes,
                  fmt::format("Size of that history; the oldest visits are deleted (default: as last given, or {})",
                              format_bytes(retention.bytes)))
      ->type_name("SIZE");
  add_http_options(command, arguments.http);
}

Status check_credentials_apply(const PageArguments& arguments, const fleet::Fleet& fleet) {
  if (!arguments.http.logins.empty() && arguments.address == "off")
    return Error{ErrorCode::kInvalidArgument, "--login-file needs the dashboard; recorders and sensors use --api-key-file"};
  if (!arguments.http.api_keys.empty() &&
      std::ranges::none_of(fleet.tasks, [](const fleet::FleetTask& task) { return task.frames.listens(); }))
    return Error{ErrorCode::kInvalidArgument,
                 "--api-key-file is for tasks that listen for pictures or readings, and there is none. The dashboard takes its "
                 "generated key or --login-file (docs/operate/security.md#keys-logins-and-https)"};
  return {};
}

Result<std::unique_ptr<page::SitePage>> open_page(const Context& context, const PageArguments& arguments, const std::string& file,
                                                  const fleet::Fleet& fleet, const http::Protection& protection,
                                                  double time_scale, const std::string& history_file) {
  TIDELINE_TRY(auto history, history_settings(arguments, history_file));
  const std::string& address = arguments.address;
  if (arguments.edits && address == "off")
    return Error{ErrorCode::kInvalidArgument, "--dashboard-edit needs the dashboard: remove --dashboard off"};
  if (!arguments.url.empty() && address == "off")
    return Error{ErrorCode::kInvalidArgument, "--dashboard-url (--page-url) needs the dashboard: remove --dashboard off"};
  if (!arguments.embedders.empty() && address == "off")
    return Error{ErrorCode::kInvalidArgument, "--dashboard-embed needs the dashboard: remove --dashboard off"};
  TIDELINE_TRY(page::Exposure exposure, page::parse_exposure(arguments.url, arguments.embedders));
  exposure.has_phone_login = arguments.http.logins.ends_with(site::kPhoneLoginFile);
  if (address == "off") return std::unique_ptr<page::SitePage>();
  const auto listen = parse_address(address.empty() ? "127.0.0.1:0" : address);
  if (!listen) return with_context(listen.error(), "--dashboard");
  TIDELINE_TRY(const http::Security security,
               http::protect(protection, {http::Purpose::kDashboard, *listen, exposure.proxy.host}));
  // "home" of site/home.yaml, and "site" of site/fleet.yaml.
  const std::filesystem::path path = std::filesystem::absolute(file);
  const std::string stem = path.stem().string(), folder = path.parent_path().filename().string();
  auto page = page::SitePage::open(
      address, {.name = stem == "fleet" && !folder.empty() ? folder : stem, .cluster = fleet.cluster, .time_scale = time_scale},
      std::move(exposure), security, std::move(history));
  if (!page && !(address.empty() && arguments.url.empty() && arguments.embedders.empty())) return page;
  if (!page) {
    log(LogLevel::kWarning, fmt::format("the dashboard is not available: {}", page.error().message));
    return std::unique_ptr<page::SitePage>();
  }
  (*page)->read_accepted_with(accepted::periods_json);
  TIDELINE_CHECK_OK(print_access(context, **page, security));
  return page;
}

std::shared_ptr<void> allow_page_edits(page::SitePage* page, const PageArguments& arguments, const std::string& file,
                                       page::PageEditor::Ask ask) {
  if (page == nullptr || !(arguments.edits || arguments.edits_by_default)) return nullptr;
  const auto accept = [file](site::FolderEdit& edit, const std::string& alarm, bool is_accepted) -> Result<nlohmann::json> {
    TIDELINE_TRY(const fleet::Fleet fleet, fleet::load_partial_fleet(file));
    std::vector<accepted::Period> periods;
    if (is_accepted) {
      TIDELINE_TRY(periods.emplace_back(), accepted::accept_period(edit, fleet, alarm));
    } else {
      TIDELINE_TRY(periods, accepted::withdraw_periods(edit, fleet, alarm));
    }
    nlohmann::json list = nlohmann::json::array();
    for (const accepted::Period& period : periods) list.push_back(period.json());
    return list;
  };
  return page->allow_edits(file, std::move(ask), accept);
}

void PageFollower::update() {
  const auto view = coordinator_.view();
  if (page_ == nullptr || (first_ && first_->site == view->site)) return;
  showing_.reset();
  first_ = view;
  page_->set_cluster(view->site->cluster);
  // The page must not see the tasks of another site before it has that site.
  const auto newest = [this, last = view]() mutable {
    if (auto now = coordinator_.view(); now->site == last->site) last = std::move(now);
    return last;
  };
  showing_ = page_->show({.view = newest, .fleet = *view->site, .profiles = *view->profiles, .plan = plan_options_(*view->site)});
}

void report_news(const std::vector<std::string>& news, page::SitePage* page) {
  constexpr std::size_t kNewsBytesMax = 600;
  for (const std::string& line : news) log(LogLevel::kInfo, printable(line, kNewsBytesMax));
  if (page != nullptr && !news.empty()) page->tell(news);
}

}  // namespace tideline::app
