#include "site_roles.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/site/roster.h"
#include "core/base/text.h"
#include "core/platform/wall_time.h"
#include "core/report/table.h"
#include "net/trust/standing.h"
#include "runtime/sinks/site_id.h"

namespace tideline::app {
namespace {

constexpr metrics::GaugeName kSiteName{"tideline_site_info", "The name of this site."};

std::string contact_text(const nlohmann::ordered_json& row) {
  const std::int64_t at_ms = row.value("last_contact_ms", std::int64_t{0});
  return at_ms == 0 ? "never"
                    : trust::format_age(std::chrono::seconds(std::max<std::int64_t>(0, wall_ms() - at_ms) / 1000)) + " ago";
}

std::string version_text(const nlohmann::ordered_json& row) {
  const std::string phase = row.value("phase", "");
  return row.value("model", "") + (phase == "trial" ? ", on trial" : phase == "downloading" ? ", downloading the next" : "");
}

void print_site_table(const nlohmann::ordered_json& sites) {
  using report::Table;
  Table table({{"site", "", Table::kLeft},
               {"state", "", Table::kLeft},
               {"last contact", "", Table::kLeft},
               {"program", "", Table::kLeft},
               {"model", "", Table::kLeft},
               {"model_hash", "", Table::kLeft},
               {"cameras", ""},
               {"alarms", ""},
               {"this month", ""}});
  for (const nlohmann::ordered_json& row : sites) {
    const auto count = [&](const char* key) { return row.value(key, std::uint64_t{0}); };
    table.add(
        {row.value("name", ""), row.value("state", ""), contact_text(row), row.value("program", ""), version_text(row),
         row.value("model_hash", ""), fmt::format("{} of {}", count("cameras_up"), count("cameras")), count("alarms"),
         format_bytes(count("month_bytes")) + (count("budget_bytes") > 0 ? " of " + format_bytes(count("budget_bytes")) : "")});
  }
  fmt::print("\n{}", table.text());
  for (const nlohmann::ordered_json& row : sites)
    if (const auto problems = row.value("problems", std::vector<std::string>()); !problems.empty())
      fmt::print("{}\n", printable(fmt::format("{}: {}", row.value("name", ""), fmt::join(problems, "; ")), 1000));
  fmt::print("\n");
}

}  // namespace

Result<SiteRoles> SiteRoles::open(const site::Host& host, fleet::CoordinatorSetup& setup, page::SitePage* page) {
  SiteRoles roles;
  roles.fleet_file_ = host.fleet_file();
  roles.folder_ = host.folder().value_or("");
  TIDELINE_TRY(const answers::SiteId id, answers::read_site_id(setup.fleet.folder));
  roles.name_ = id.name;
  if (host.folder() && site::has(roles.folder_, site::kRosterFile)) {
    TIDELINE_TRY(roles.server_, multisite::Server::open(roles.folder_, host.settings().own_node));
  } else if (host.folder() && site::has(roles.folder_, site::path_in(site::kUplinkTrust, trust::kCertificateFile))) {
    setup.watcher = roles.checks_ = std::make_shared<multisite::SpotChecks>(setup.watcher);
  }
  if (page == nullptr || id.name.empty()) return roles;
  const auto state = [name = id.name, server = roles.server_] {
    nlohmann::json keys = server ? server->overview() : nlohmann::json::object();
    keys["site_name"] = name;
    if (!server) return keys;
    // A change of the page's state replaces a list whole, and an object by its keys.
    nlohmann::json sites = nlohmann::json::object();
    for (nlohmann::json& row : keys["sites"]) {
      row["rank"] = sites.size();
      const std::string site = row["name"];
      sites[site] = std::move(row);
    }
    keys["sites"] = std::move(sites);
    return keys;
  };
  page->extend({state, [name = id.name, server = roles.server_](metrics::Exposition& out) {
                  out.add(kSiteName, {{"site", name}}, 1);
                  if (server) server->add_metrics(out);
                }});
  return roles;
}

Result<std::shared_ptr<void>> SiteRoles::follow_server(const fleet::Coordinator& coordinator, fleet::Reloader& reloader) {
  if (!checks_) return std::shared_ptr<void>();
  const auto reload = [&reloader, file = fleet_file_](const std::string& stage, const std::vector<std::string>& tasks) {
    return reloader.reload({.command = fleet::ControlCommand::kReload, .file = file, .stage = stage, .tasks = tasks});
  };
  TIDELINE_TRY(const std::shared_ptr<multisite::Follower> follower,
               multisite::Follower::start(folder_, coordinator, checks_, reload));
  follower_ = follower;
  return std::shared_ptr<void>(follower);
}

std::vector<std::string> SiteRoles::update(const fleet::Coordinator& coordinator) {
  if (server_)
    return server_->publish_alarms([&](const answers::Event& event) { return coordinator.publisher().publish_to_all(event); });
  const auto follower = follower_.lock();
  return follower ? follower->take_news() : std::vector<std::string>();
}

std::future<std::string> SiteRoles::complete_status(std::future<std::string> reply) const {
  if (name_.empty()) return reply;
  Result<std::string> status = fleet::parse_answer(reply.get());
  if (status) {
    auto keys = nlohmann::ordered_json::parse(*status);
    keys["site"] = name_;
    if (server_) keys.update(nlohmann::ordered_json(server_->overview()));
    if (const auto follower = follower_.lock()) keys["server"] = follower->status();
    *status = keys.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace);
  }
  std::promise<std::string> completed;
  completed.set_value(fleet::write_answer(status));
  return completed.get_future();
}

void print_site_roles(const nlohmann::ordered_json& status) {
  const auto line = [](std::string_view title, const std::string& text) {
    if (!text.empty()) fmt::print("{:<11} {}\n", title, printable(text, 1000));
  };
  line("site", status.value("site", ""));
  if (status.contains("server")) {
    const nlohmann::ordered_json& server = status["server"];
    const std::string error = server.value("error", ""), note = server.value("note", "");
    line("server", fmt::format("last contact {}{}{}", contact_text(server), error.empty() ? "" : "; ", error));
    line("version",
         version_text(server) + (note.empty() ? "" : (server["phase"] == "failed" ? "; refused the next: " : ": ") + note));
  }
  if (status.contains("rollout")) line("rollout", status["rollout"].value("text", ""));
  if (status.contains("sites")) print_site_table(status["sites"]);
}

}  // namespace tideline::app
