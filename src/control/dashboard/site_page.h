// SitePage: one page for a site: a map, tasks beside their promises, the newest answers, events, and what if. A small HTTP server
// (docs/operate/service.md): the page's own files, the state as one JSON document, and what changes in it as server-sent
// events. What is sent is made once for all open pages, and not at all while none is open.
//
// Thread-safe.
//
//   TIDELINE_TRY(const auto page, SitePage::open("", {.name = "home", .cluster = fleet.cluster}));
//   fmt::print(stderr, "page at {}\n", page->url());
//   {
//     const auto showing = page->show({.view = [&] { return coordinator->view(); }, .fleet = fleet, .profiles = profiles});
//     ...
//   }
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include <nlohmann/json.hpp>

#include "control/coordinator/fleet_view.h"
#include "control/dashboard/accepted_list.h"
#include "control/dashboard/guard.h"
#include "control/dashboard/newest_answers.h"
#include "control/dashboard/page_editor.h"
#include "control/dashboard/past.h"
#include "control/dashboard/sensor_history.h"
#include "control/dashboard/site_json.h"
#include "control/dashboard/visit_history.h"
#include "control/dashboard/what_if.h"
#include "core/base/result.h"
#include "net/http/server.h"
#include "net/metrics/exposition.h"

namespace tideline::page {

// Below the ports that examples and people give to nodes.
inline constexpr std::uint16_t kDefaultPort = 7300;

class SitePage {
 public:
  // `address`: as parse_address() has it. Empty: loopback at kDefaultPort, or the next port that is free and no node of the
  // site's. kOverloaded when the address that was asked for is taken.
  // `history`: none: visits are not recorded.
  // Sensors are kept beside its file, with the extension .sensors.
  static Result<std::unique_ptr<SitePage>> open(const std::string& address, ShownSite site, Exposure exposure = {},
                                                http::Security security = {}, std::optional<HistorySettings> history = {});
  ~SitePage();
  SitePage(const SitePage&) = delete;
  SitePage& operator=(const SitePage&) = delete;

  std::string url() const;
  Address address() const { return server_->address(); }
  std::shared_ptr<EventWatcher> watcher() const;
  // After a reload, before the next show().
  void set_cluster(Cluster cluster);
  // Lines for people, as they stand in the log.
  void tell(const std::vector<std::string>& events);
  // The page can edit `file` until the result is destroyed, which ends an edit in progress.
  [[nodiscard]] std::shared_ptr<void> allow_edits(std::string file, PageEditor::Ask ask, PageEditor::Accept accept);
  void read_accepted_with(AcceptedList::Read read) { accepted_.read_with(std::move(read)); }
  // Further keys of the state, and further metrics. Both are called on any thread.
  struct Extension {
    std::function<nlohmann::json()> state = nullptr;
    std::function<void(metrics::Exposition&)> metrics = nullptr;
  };
  void extend(Extension extension);

  struct Source {
    std::function<std::shared_ptr<const fleet::FleetView>()> view;  // from any thread
    fleet::Fleet fleet;                                             // its tasks do not matter
    const fleet::FleetProfiles& profiles;
    fleet::FleetPlanOptions plan;
  };
  // The page shows this until the result is destroyed. One at a time.
  [[nodiscard]] std::shared_ptr<void> show(Source source);

 private:
  SitePage(ShownSite site, Exposure exposure, http::Security security)
      : site_(std::move(site)), exposure_(std::move(exposure)), security_(std::move(security)) {}
  void watch();
  // With mutex_:
  void look();
  void send(const nlohmann::json& patch);
  nlohmann::json state_now();
  const http::SharedText& whole();

  http::Response answer(const http::Request& request, std::string_view own_name);
  http::Response answer_below_path(const http::Request& request);
  http::Response answer_known(const http::Request& request);
  http::Response scrape();
  http::Response follow();
  http::Response what_if(const std::string& question);
  http::Response edit(const http::Request& request, std::string_view path);
  // Null while nothing is shown.
  std::shared_ptr<const fleet::FleetView> shown_view();

  ShownSite site_;  // guarded by mutex_
  const Exposure exposure_;
  const http::Security security_;
  const std::shared_ptr<NewestAnswers> answers_ = std::make_shared<NewestAnswers>();
  const std::shared_ptr<SensorBoard> sensors_ = std::make_shared<SensorBoard>();
  std::shared_ptr<VisitHistory> history_;  // may be null; constant after open()
  std::optional<SensorHistory> sensor_history_;
  AcceptedList accepted_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable changed_;
  bool is_over_ = false;
  std::function<std::shared_ptr<const fleet::FleetView>()> view_;  // empty: nothing is shown
  std::shared_ptr<const fleet::FleetView> last_view_;              // for scrapes during a reload
  std::shared_ptr<WhatIf> what_if_;
  std::shared_ptr<PageEditor> editor_;  // null: the page is read-only
  Extension extension_;
  Past past_;
  std::deque<PageEvent> events_;
  std::uint64_t events_told_ = 0;
  std::vector<std::shared_ptr<http::Feed>> pages_;
  nlohmann::json state_;                  // as the open pages know it; null: none is open
  http::SharedText whole_;                // the same as text; null: nobody has asked for it
  std::unique_ptr<http::Server> server_;  // last, so that it ends first
};

}  // namespace tideline::page
