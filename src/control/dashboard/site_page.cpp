#include "control/dashboard/site_page.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <utility>

#include <fmt/format.h>
#include <pthread.h>

#include "control/dashboard/files.h"
#include "control/dashboard/fleet_metrics.h"
#include "control/dashboard/guard.h"
#include "control/dashboard/limits.h"
#include "control/dashboard/patch.h"
#include "control/dashboard/visit_routes.h"
#include "control/site/folder.h"
#include "core/base/address.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/platform/host.h"
#include "core/platform/wall_time.h"
#include "net/http/form.h"

namespace tideline::page {
namespace {

using http::Response;
using http::SharedText;

// Sites whose pages take the default port, one after the other; then any.
constexpr int kPortsTried = 100;
constexpr std::string_view kPicture = "/picture/";

std::string text_of(const nlohmann::json& json) { return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace); }

SharedText share(std::string text) { return std::make_shared<const std::string>(std::move(text)); }

Response refuse(int status, std::string why) { return {.status = status, .body = text_of({{"error", std::move(why)}})}; }

Response refuse(const Error& error) { return refuse(http_status_of(error), error.message); }

// What a browser shows when its prompt for the login is cancelled.
Response error_with_phone_login(int status, std::string_view message) {
  if (status != 401) return http::plain_error(status, message);
  return http::plain_error(status, fmt::format("{}. Reload and log in as owner; the password is in {} in the site's folder",
                                               message, site::kPhoneLoginFile));
}

class PageWatcher final : public EventWatcher {
 public:
  PageWatcher(std::shared_ptr<NewestAnswers> answers, std::shared_ptr<SensorBoard> sensors, std::shared_ptr<VisitHistory> history)
      : answers_(std::move(answers)), sensors_(std::move(sensors)), history_(std::move(history)) {}
  bool wants(const std::string& task, const std::string& source) override { return answers_->wants(task, source); }
  bool is_watching() const override { return answers_->is_watching(); }
  void see(answers::Event event) override { answers_->see(std::move(event)); }
  void see_sensor(const answers::Event& event, const std::vector<ValueSection>& values) override {
    sensors_->see(event, values, std::chrono::steady_clock::now());
  }
  bool wants_visits() const override { return history_ != nullptr; }
  bool wants_all_visits() const override { return history_ != nullptr && history_->records_all(); }
  void see_visit(const answers::Event& event) override { history_->record(event); }

 private:
  const std::shared_ptr<NewestAnswers> answers_;
  const std::shared_ptr<SensorBoard> sensors_;
  const std::shared_ptr<VisitHistory> history_;
};

}  // namespace

Result<std::unique_ptr<SitePage>> SitePage::open(const std::string& address, ShownSite site, Exposure exposure,
                                                 http::Security security, std::optional<HistorySettings> history) {
  Address wanted{.host = "127.0.0.1", .port = kDefaultPort};
  if (!address.empty()) {
    TIDELINE_TRY(wanted, parse_address(address));
  }
  std::unique_ptr<SitePage> page(new SitePage(std::move(site), std::move(exposure), std::move(security)));
  if (history && !history->file.empty())
    page->sensor_history_.emplace(std::filesystem::path(history->file).replace_extension(".sensors").string(), *page->sensors_);
  if (history) page->history_ = std::make_shared<VisitHistory>(std::move(*history));
  const auto handler = [raw = page.get(), own_name = wanted.host](const http::Request& request) {
    return raw->answer(request, own_name);
  };
  // Nodes may be started later.
  const auto is_of_a_node = [&](std::uint16_t port) {
    const std::vector<Node>& nodes = page->site_.cluster.nodes;
    return std::any_of(nodes.begin(), nodes.end(), [port](const Node& node) { return node.port == port; });
  };
  for (int tried = 0;; ++tried) {
    if (!address.empty() || wanted.port == 0 || !is_of_a_node(wanted.port)) {
      auto server =
          http::Server::open({.listen = wanted,
                              .body_bytes_max = kQuestionBytesMax,
                              .error_reply = page->exposure_.has_phone_login ? error_with_phone_login : http::plain_error,
                              .security = page->security_},
                             handler);
      if (server) {
        page->server_ = std::move(*server);
        return page;
      }
      if (!address.empty() || server.error().code != ErrorCode::kOverloaded || wanted.port == 0)
        return with_context(server.error(), "--dashboard");
    }
    wanted.port = tried < kPortsTried ? static_cast<std::uint16_t>(wanted.port + 1) : 0;
  }
}

SitePage::~SitePage() {
  const std::lock_guard lock(mutex_);
  for (const auto& page : pages_) page->end();
}

std::string SitePage::url() const { return security_.url(server_->address()) + "/"; }

std::shared_ptr<EventWatcher> SitePage::watcher() const { return std::make_shared<PageWatcher>(answers_, sensors_, history_); }

void SitePage::set_cluster(Cluster cluster) {
  const std::lock_guard lock(mutex_);
  site_.cluster = std::move(cluster);
}

void SitePage::extend(Extension extension) {
  const std::lock_guard lock(mutex_);
  extension_ = std::move(extension);
}

void SitePage::tell(const std::vector<std::string>& events) {
  const std::lock_guard lock(mutex_);
  for (const std::string& text : events) events_.push_back({++events_told_, wall_ms(), text});
  while (events_.size() > kEventsMax) events_.pop_front();
}

std::shared_ptr<void> SitePage::allow_edits(std::string file, PageEditor::Ask ask, PageEditor::Accept accept) {
  const std::lock_guard lock(mutex_);
  editor_ = std::make_shared<PageEditor>(std::move(file), std::move(ask), std::move(accept));
  return {editor_.get(), [this](PageEditor* editor) {
            editor->stop();
            const std::lock_guard ending(mutex_);
            editor_ = nullptr;
          }};
}

std::shared_ptr<void> SitePage::show(Source source) {
  // Ends before what it shows does.
  struct Showing {
    SitePage& page;
    const std::shared_ptr<WhatIf> what_if;
    std::thread thread = {};
    Showing(SitePage& shown_on, std::shared_ptr<WhatIf> asked) : page(shown_on), what_if(std::move(asked)) {}
    Showing(const Showing&) = delete;
    Showing& operator=(const Showing&) = delete;
    ~Showing() {
      {
        const std::lock_guard lock(page.mutex_);
        page.is_over_ = true;
        if (page.view_) page.last_view_ = page.view_();
        page.view_ = nullptr;
        page.what_if_ = nullptr;
        page.changed_.notify_all();
      }
      what_if->end();
      if (thread.joinable()) thread.join();
    }
  };
  source.fleet.tasks.clear();
  const auto showing = std::make_shared<Showing>(
      *this, std::make_shared<WhatIf>(std::move(source.fleet), source.profiles, std::move(source.plan)));
  {
    const std::lock_guard lock(mutex_);
    is_over_ = false;
    view_ = std::move(source.view);
    what_if_ = showing->what_if;
  }
  // Without the thread the page gets no updates; the site keeps running.
  guarded("starting the dashboard's thread", [&] { showing->thread = std::thread([this] { watch(); }); });
  return showing;
}

void SitePage::watch() {
  // For who looks at what takes the processor.
  ::pthread_setname_np(::pthread_self(), "page");
  std::unique_lock lock(mutex_);
  while (!is_over_) {
    // A machine that has much else to do makes no page dearer.
    const Nanos begin = thread_cpu_time();
    guarded("updating the dashboard", [this] { look(); });
    auto pause = std::max<Nanos>(kPeriod, kPausesPerLook * (thread_cpu_time() - begin));
    while (!changed_.wait_for(lock, std::min<Nanos>(pause, kHeartbeat), [this] { return is_over_; }) && pause > kHeartbeat) {
      pause -= kHeartbeat;
      guarded("updating the dashboard", [this] { send(nlohmann::json::object()); });
    }
  }
}

nlohmann::json SitePage::state_now() {
  const auto view = view_ ? view_() : std::make_shared<const fleet::FleetView>();
  nlohmann::json state = site_json(site_, *view, past_, events_, wall_ms());
  state["answers"] = answers_->show();
  if (auto sensors = sensors_->summary(std::chrono::steady_clock::now()); !sensors.is_null())
    state["sensors"] = std::move(sensors);
  if (!security_.open_to.empty()) state["open_to"] = to_strings(security_.open_to);
  if (extension_.state) state.update(extension_.state());
  if (editor_) state["editable"] = true;
  if (view->site && site::is_site(view->site->folder)) {
    state["commands"] = true;
    if (const std::size_t periods = accepted_.of(view->site->folder).size(); periods > 0) state["accepted"] = periods;
  }
  if (!history_) return state;
  const VisitHistory::Summary visits = history_->summary();
  state["visits"] = {{"revision", visits.revision}, {"lost", visits.lost}};
  if (!visits.error.empty()) state["visits"]["error"] = visits.error;
  return state;
}

void SitePage::look() {
  const auto view = view_();
  const SteadyTime now = std::chrono::steady_clock::now();
  past_.look(*view, now);
  std::map<std::string, SensorBoard::Task> tasks;
  for (const fleet::TaskView& task : view->tasks) tasks[task.task.name] = {task.state == fleet::TaskState::kEnded};
  sensors_->set_tasks(std::move(tasks), now);
  std::erase_if(pages_, [](const auto& page) { return page->is_over(); });
  answers_->set_open(!pages_.empty());
  whole_ = nullptr;
  if (pages_.empty()) {
    state_ = nullptr;
    return;
  }
  nlohmann::json next = state_now();
  const auto patch = patch_between(state_, next);
  state_ = std::move(next);
  send(patch.value_or(nlohmann::json::object()));
}

void SitePage::send(const nlohmann::json& patch) {
  const SharedText event = share(fmt::format("event: change\ndata: {}\n\n", text_of(patch)));
  for (const auto& page : pages_) (void)page->send(event);
}

const SharedText& SitePage::whole() {
  if (state_.is_null()) state_ = state_now();
  if (!whole_) whole_ = share(text_of(state_));
  return whole_;
}

Response SitePage::answer(const http::Request& request, std::string_view own_name) {
  auto refused = refuse_stranger(request, own_name, exposure_.proxy, security_);
  Response response = refused ? std::move(*refused) : answer_below_path(request);
  for (auto& header : safe_headers(exposure_.embedders)) response.headers.push_back(std::move(header));
  return response;
}

// Some proxies remove their path from a request, and others pass it on.
Response SitePage::answer_below_path(const http::Request& request) {
  const std::string& prefix = exposure_.path;
  if (prefix.empty()) return answer_known(request);
  // The page's addresses are relative, so its own must end with a slash.
  if (request.path == prefix) return {.status = 308, .type = "text/plain", .body = "", .headers = {{"Location", prefix + "/"}}};
  if (!request.path.starts_with(prefix + "/")) return answer_known(request);
  http::Request inner = request;
  inner.path.erase(0, prefix.size());
  return answer_known(inner);
}

Response SitePage::answer_known(const http::Request& request) {
  const std::string_view path = request.path == "/" ? "/index.html" : std::string_view(request.path);
  const bool is_post = path == "/what-if" || PageEditor::takes(path);
  if (request.method != (is_post ? "POST" : "GET") && (is_post || request.method != "HEAD")) {
    Response response = refuse(405, is_post ? "method not allowed: use POST" : "method not allowed: this path is read-only");
    response.headers.emplace_back("Allow", is_post ? "POST" : "GET, HEAD");
    return response;
  }
  if (path == "/what-if") return what_if(request.body);
  if (is_post) return edit(request, path);
  if (path == "/sensors") {
    const auto find = http::find_field("application/x-www-form-urlencoded", request.query, true, "find");
    nlohmann::json list = sensors_->list(find.value_or(""), kSensorsListed, std::chrono::steady_clock::now());
    if (const auto view = shown_view()) accepted_.add_to(list, view->site->folder);
    return {.body = text_of(list)};
  }
  if (path == "/events") return follow();
  if (path == "/metrics") return scrape();
  if (path == "/state") {
    const std::lock_guard lock(mutex_);
    return {.body = *whole()};
  }
  if (path.starts_with(kPicture)) {
    const std::string_view digits = path.substr(kPicture.size());
    std::uint64_t number = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), number);
    const auto picture = error == std::errc() && end == digits.data() + digits.size() ? answers_->picture(number) : nullptr;
    // A newer one has taken its place, and that is no error.
    if (!picture) return {.status = 204, .type = "image/jpeg", .body = ""};
    return {.type = picture->starts_with("\x89") ? "image/png" : "image/jpeg", .body = *picture};
  }
  if (history_) {
    auto visits = answer_visits(*history_, request);
    // The history is damaged, and not the request.
    if (!visits && visits.error().code == ErrorCode::kCorrupt) return refuse(500, visits.error().message);
    if (!visits) return refuse(visits.error());
    if (*visits) return std::move(**visits);
  }
  if (const PageFile* const file = page_file(path)) return {.type = std::string(file->type), .body = std::string(file->content)};
  return refuse(404, fmt::format("not found; the paths are /, /state, /events, /sensors, /zones, /metrics{} and /what-if",
                                 history_ ? ", /visits" : ""));
}

Response SitePage::scrape() {
  std::unique_lock lock(mutex_);
  const auto view = view_ ? view_() : last_view_;
  const auto add_more = extension_.metrics;
  lock.unlock();
  if (!view) return refuse(503, "the fleet is starting; retry shortly");
  metrics::Exposition more;
  if (add_more) add_more(more);
  return {.type = metrics::kContentType, .body = fleet_metrics(*view) + more.text()};
}

Response SitePage::follow() {
  static const SharedText kBegin = share("retry: 1000\nevent: state\ndata: "), kEnd = share("\n\n");
  const auto page = std::make_shared<http::Feed>(kWaitingBytesMax);
  const std::lock_guard lock(mutex_);
  std::erase_if(pages_, [](const auto& one) { return one->is_over(); });
  if (pages_.size() >= kPagesMax)
    return refuse(503, fmt::format("the dashboard is already open in {} browser tabs: close one", kPagesMax));
  for (const SharedText& piece : {kBegin, whole(), kEnd}) (void)page->send(piece);
  pages_.push_back(page);
  answers_->set_open(true);
  // nginx buffers a response unless it has this header.
  return {.type = "text/event-stream", .body = "", .headers = {{"X-Accel-Buffering", "no"}}, .feed = page};
}

std::shared_ptr<const fleet::FleetView> SitePage::shown_view() {
  const std::lock_guard lock(mutex_);
  const auto view = view_ ? view_() : last_view_;
  return view && view->site ? view : nullptr;
}

Response SitePage::edit(const http::Request& request, std::string_view path) {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<PageEditor> editor = editor_;
  lock.unlock();
  if (!editor) return refuse(403, "this dashboard is read-only: start it with --dashboard-edit");
  // No form of another site can send this type, even through a proxy that drops `Origin`.
  if (!request.header("content-type").starts_with("application/json")) return refuse(415, "expected application/json");
  const Result<nlohmann::json> reply = editor->apply(path, request.body);
  // Only /zones has 404 among its statuses.
  if (!reply)
    return path != "/zones" && reply.error().code == ErrorCode::kNotFound ? refuse(400, reply.error().message)
                                                                          : refuse(reply.error());
  if (reply->value("accepted", false))
    for (const nlohmann::json& period : reply->at("periods"))
      sensors_->end_alerts(period["task"], period.value("sensor", ""), period["alarms"]);
  return {.body = text_of(*reply)};
}

Response SitePage::what_if(const std::string& question) {
  std::shared_ptr<WhatIf> what_if;
  std::vector<fleet::FleetTask> tasks;
  std::shared_ptr<const fleet::FleetProfiles> profiles;
  {
    const std::lock_guard lock(mutex_);
    if (!view_) return refuse(503, "the fleet is starting; retry shortly");
    what_if = what_if_;
    const auto view = view_();
    profiles = view->profiles;
    // Those that were submitted and fit no model any more have no source.
    for (const fleet::TaskView& task : view->tasks)
      if (!task.task.sources.empty()) tasks.push_back(task.task);
  }
  auto answer = what_if->ask(question, std::move(tasks), std::move(profiles));
  if (!answer) return refuse(answer.error());
  return {.body = std::move(*answer)};
}

}  // namespace tideline::page
