#include "site_change.h"

#include <filesystem>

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

}  // namespace

Status commit_site_edit(const Context& context, site::FolderEdit& edit, const std::string& socket) {
  std::error_code unknown;
  const std::string request =
      fleet::write_control({.command = fleet::ControlCommand::kReload,
                            .file = std::filesystem::absolute(site::path_in(edit.folder(), site::kFleetFile), unknown).string()});
  const auto line =
      ask_local(socket, request, limits::kControlAnswerBytesMax, deadline_in(kEditReloadTimeout), context.interrupted);
  if (!line && line.error().code == ErrorCode::kDisconnected) {
    edit.commit();
    return {};
  }
  const auto reply = line ? fleet::parse_answer(*line) : line;
  if (!reply) {
    edit.undo();
    // The coordinator has read the new secrets, and after an interruption it may have applied the edit.
    (void)ask_local(socket, request, limits::kControlAnswerBytesMax, deadline_in(kUndoReloadTimeout));
    return with_context(reply.error(), "the site stays as it was");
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
  TIDELINE_TRY(const auto edit, site::FolderEdit::begin(folder));
  TIDELINE_TRY(const watch::StoredSite stored, watch::StoredSite::open(folder));
  TIDELINE_TRY(const bool is_removed, watch::remove_task(*edit, stored, task));
  if (is_removed) TIDELINE_CHECK_OK(commit_site_edit(context, *edit, socket));
  return is_removed;
}

}  // namespace tideline::app
