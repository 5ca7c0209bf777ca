#include "site_change.h"

#include <filesystem>
#include <optional>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/control.h"
#include "control/watch/site_editor.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/local_socket.h"
#include "options/model_options.h"
#include "options/site_options.h"

namespace tideline::app {
namespace {

// A reload may have to profile a model.
constexpr std::chrono::minutes kEditReloadTimeout{10};
constexpr std::chrono::seconds kUndoReloadTimeout{30};
constexpr std::chrono::seconds kInterruptedUndoTimeout{2};
constexpr std::chrono::seconds kSilentWaitMax{3};

// Has the coordinator return to the restored folder, and says what state that leaves. `is_refused`: it has not applied the edit.
Error reload_undone_edit(const Context& context, const std::string& socket, const std::string& request, Error cause,
                         bool is_refused) {
  const bool is_interrupted = context.interrupted.cancelled();
  // Also after a refusal, because the coordinator has read the new secrets.
  const auto line = ask_local(socket, request, limits::kControlAnswerBytesMax,
                              deadline_in(is_interrupted ? kInterruptedUndoTimeout : kUndoReloadTimeout),
                              is_interrupted ? CancelToken::none() : context.interrupted);
  if (!is_refused && cause.code == ErrorCode::kCancelled) cause.message = "interrupted";
  const bool is_restored = line ? fleet::parse_answer(*line).has_value() : line.error().code == ErrorCode::kDisconnected;
  if (is_refused || is_restored) return with_context(cause, "the site stays as it was");
  cause.message +=
      "; the files are restored, but the running site has not confirmed that. It may apply the change before it "
      "reads them again; `tideline fleet reload` waits for that";
  return cause;
}

}  // namespace

WaitNote::WaitNote(const Context& context, std::string text) {
  // Without a thread, only the note is missing.
  (void)timer_.post([&context, text = std::move(text)] { print_note(context, text); }, deadline_in(kSilentWaitMax));
}

Result<std::unique_ptr<site::FolderEdit>> begin_site_edit(const Context& context, const std::string& folder) {
  const WaitNote note(context, fmt::format("waiting for another edit of {} to end", printable(folder, 400)));
  return site::FolderEdit::begin(folder, context.interrupted);
}

Status commit_site_edit(const Context& context, site::FolderEdit& edit, const std::string& socket) {
  std::error_code unknown;
  const std::string request =
      fleet::write_control({.command = fleet::ControlCommand::kReload,
                            .file = std::filesystem::absolute(site::path_in(edit.folder(), site::kFleetFile), unknown).string()});
  std::optional<WaitNote> note(
      std::in_place, context,
      "waiting for the running site to reload; it first profiles any new model or machine. Ctrl-C undoes the change");
  const auto line =
      ask_local(socket, request, limits::kControlAnswerBytesMax, deadline_in(kEditReloadTimeout), context.interrupted);
  note.reset();
  if (!line && line.error().code == ErrorCode::kDisconnected) {
    edit.commit();
    return {};
  }
  const auto reply = line ? fleet::parse_answer(*line) : line;
  if (!reply) {
    edit.undo();
    return reload_undone_edit(context, socket, request, reply.error(), line.has_value());
  }
  edit.commit();
  const nlohmann::json changes = nlohmann::json::parse(*reply);
  for (const nlohmann::json& task : changes.value("not_running", nlohmann::json::array()))
    print_note(
        context,
        printable(fmt::format("task {} ({}): {}", task.value("name", ""), task.value("state", ""), task.value("why", "")), 600));
  return {};
}

Result<bool> remove_site_task(const Context& context, const std::string& folder, const std::string& task,
                              const std::string& socket) {
  TIDELINE_CHECK_OK(enter_site(context, folder));
  TIDELINE_TRY(const auto edit, begin_site_edit(context, folder));
  TIDELINE_TRY(const watch::StoredSite stored, watch::StoredSite::open(folder));
  TIDELINE_TRY(const bool is_removed, watch::remove_task(*edit, stored, task));
  if (is_removed) TIDELINE_CHECK_OK(commit_site_edit(context, *edit, socket));
  return is_removed;
}

}  // namespace tideline::app
