#include "site_change.h"

#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/control.h"
#include "control/watch/site_editor.h"
#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/descriptor.h"
#include "core/platform/local_socket.h"
#include "fleet_print.h"
#include "options/model_options.h"
#include "options/site_options.h"
#include "train/accept/accepted_periods.h"

namespace tideline::app {
namespace {

// A reload may have to profile a model.
constexpr std::chrono::minutes kEditReloadTimeout{10};
constexpr std::chrono::seconds kSilentWaitMax{3};
constexpr std::chrono::minutes kSiteRestartWaitMax{2};
constexpr int kSiteRestartPollMs = 50;

// Whether a site holds the lock of announce_restart() in fleet_up.cpp.
bool is_site_restarting(const std::string& folder) {
  const Descriptor opened(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  struct flock lock {};
  lock.l_type = F_WRLCK;
  return opened && ::fcntl(opened.get(), F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

// Both return notes.
Result<std::vector<std::string>> commit_to_stopped_site(Context context, site::FolderEdit& edit, const watch::EditCheck& check) {
  TIDELINE_TRY(const auto host, open_host(context, site::path_in(edit.folder(), site::kFleetFile)));
  const WaitNote note(context, "checking the change, which profiles any new model");
  return watch::check_and_commit({.control = {.cancel = context.interrupted}, .access = context.access()}, *host, edit, check);
}

Result<std::vector<std::string>> commit_to_running_site(const Context& context, const site::FolderEdit& edit,
                                                        const watch::EditCheck& check, const std::string& socket) {
  const WaitNote note(context, "waiting for the running site, which checks the change and profiles any new model");
  const std::string request = fleet::write_control({.command = fleet::ControlCommand::kReload,
                                                    .file = site::edited_file(site::path_in(edit.folder(), site::kFleetFile)),
                                                    .stage = edit.stage(),
                                                    .tasks = check.tasks});
  const auto line =
      ask_local(socket, request, limits::kControlAnswerBytesMax, deadline_in(kEditReloadTimeout), context.interrupted);
  if (!line && line.error().code == ErrorCode::kDisconnected) return Error{ErrorCode::kDisconnected, "it has stopped"};
  const auto reply = line ? fleet::parse_answer(*line) : line;
  if (!reply) return reply.error();
  const nlohmann::json changes = nlohmann::json::parse(*reply);
  std::vector<std::string> notes = changes.value("notes", std::vector<std::string>());
  for (const nlohmann::json& task : changes.value("not_running", nlohmann::json::array()))
    notes.push_back(task.value("starting", false) ? fmt::format("task {} is starting", task.value("name", ""))
                                                  : fmt::format("task {} ({}): {}", task.value("name", ""),
                                                                task.value("state", ""), task.value("why", "")));
  return notes;
}

Result<std::string> ask_site(const Context& context, const std::string& folder,
                             fleet::ControlCommand command = fleet::ControlCommand::kStatus) {
  const auto line = ask_local(site::path_in(folder, site::kFleetFile) + ".sock", fleet::write_control({.command = command}),
                              limits::kControlAnswerBytesMax, deadline_in(limits::kTransferTimeout), context.interrupted);
  return line ? fleet::parse_answer(*line) : line;
}

}  // namespace

WaitNote::WaitNote(const Context& context, std::string text) {
  // Without a thread, only the note is missing.
  (void)timer_.post([&context, text = std::move(text)] { print_note(context, text); }, deadline_in(kSilentWaitMax));
}

Result<std::unique_ptr<site::FolderEdit>> begin_site_edit(const Context& context, const std::string& folder) {
  const WaitNote note(context, fmt::format("waiting for another edit of {} to end", printable(folder, 400)));
  while (true) {
    TIDELINE_TRY(auto edit, site::FolderEdit::begin(folder, context.interrupted));
    if (!is_site_restarting(folder)) return edit;
    // A restart that fails edits the folder to fall back.
    edit.reset();
    const SteadyTime deadline = deadline_in(kSiteRestartWaitMax);
    while (is_site_restarting(folder)) {
      if (context.interrupted.cancelled()) return Error{ErrorCode::kCancelled, "the site stays as it was: interrupted"};
      if (std::chrono::steady_clock::now() > deadline)
        return Error{ErrorCode::kOverloaded, "the site is still restarting, and stays as it was: repeat the command later"};
      ::poll(nullptr, 0, kSiteRestartPollMs);
    }
  }
}

Result<bool> commit_site_edit(const Context& context, site::FolderEdit& edit, const watch::EditCheck& check,
                              const std::string& socket) {
  const bool is_running = site::has_coordinator(socket), had_changes = edit.has_changes();
  const auto notes =
      is_running ? commit_to_running_site(context, edit, check, socket) : commit_to_stopped_site(context, edit, check);
  const bool is_committed = (had_changes && !edit.has_changes()) || !edit.withdraw();
  if (notes) {
    for (const std::string& note : *notes) print_note(context, printable(note, 600));
    return is_running;
  }
  Error cause = notes.error();
  if (context.interrupted.cancelled()) cause = {cause.code, "interrupted"};
  if (!is_committed) return with_context(cause, "the site stays as it was");
  TIDELINE_CHECK_OK(site::FolderEdit::recover(edit.folder()));
  return with_context(cause, "the change is checked and saved, but the site has not confirmed that it runs it");
}

Status reload_running_site(const Context& context, const std::string& folder) {
  if (!site::is_running(folder)) return {};
  const std::string file = site::path_in(folder, site::kFleetFile);
  const std::string request = fleet::write_control({.command = fleet::ControlCommand::kReload, .file = site::edited_file(file)});
  const auto line =
      ask_local(file + ".sock", request, limits::kControlAnswerBytesMax, deadline_in(kEditReloadTimeout), context.interrupted);
  const auto reply = line ? fleet::parse_answer(*line) : line;
  if (!reply) return with_context(reply.error(), "the site's files have been changed, but it has not reloaded them");
  // It may be starting again.
  TIDELINE_CHECK_OK(begin_site_edit(context, folder));
  return {};
}

Result<std::optional<fleet::DashboardView>> running_dashboard(const Context& context, const std::string& folder) {
  TIDELINE_TRY(const std::string reply, ask_site(context, folder));
  const nlohmann::json dashboard = nlohmann::json::parse(reply).value("dashboard", nlohmann::json());
  if (!dashboard.is_object()) return std::optional<fleet::DashboardView>();
  return std::optional(fleet::DashboardView{dashboard.value("address", ""), dashboard.value("pinned", false)});
}

Status flush_site_readings(const Context& context, const std::string& folder) {
  if (site::is_running(folder)) TIDELINE_CHECK_OK(ask_site(context, folder, fleet::ControlCommand::kFlush));
  return {};
}

Status check_coordinator_version(const Context& context, const std::string& folder) {
  const auto reply = ask_site(context, folder);
  return !reply && reply.error().reason == ErrorReason::kOtherVersion ? reply.error() : Status();
}

Result<bool> remove_site_task(const Context& context, const std::string& folder, const std::string& task,
                              const std::string& socket) {
  TIDELINE_CHECK_OK(enter_site(context, folder));
  TIDELINE_TRY(const auto edit, begin_site_edit(context, folder));
  TIDELINE_TRY(const watch::StoredSite stored, watch::StoredSite::open(*edit));
  TIDELINE_TRY(const bool is_removed, watch::remove_task(*edit, stored, task));
  if (!is_removed) return false;
  TIDELINE_TRY(const watch::StoredSite changed, watch::StoredSite::open(*edit));
  TIDELINE_CHECK_OK(accepted::apply_periods(*edit, changed.fleet));
  TIDELINE_CHECK_OK(commit_site_edit(context, *edit, {stored.fleet, {}, FleetPlanArguments().profile_seconds}, socket));
  return true;
}

}  // namespace tideline::app
