// PageEditor: applies the dashboard's edits in the running site: zones, pauses, accepted incidents and forgotten sensors
// (docs/reference/apis.md). Each is staged like the edit of a command, and passes the same check. Thread-safe.
#pragma once

#include <functional>
#include <future>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/coordinator/control.h"
#include "core/base/cancel.h"
#include "core/base/result.h"

namespace tideline::site {
class FolderEdit;
}

namespace tideline::page {

class PageEditor {
 public:
  // Passes a request to the coordinator, from any thread; the future holds the reply of control.h.
  using Ask = std::function<std::future<std::string>(const fleet::ControlRequest& request)>;
  // Stages that an alarm, named as for `watch --accept`, is accepted or no longer so. Returns the list of the periods concerned.
  using Accept = std::function<Result<nlohmann::json>(site::FolderEdit& edit, const std::string& alarm, bool is_accepted)>;
  PageEditor(std::string file, Ask ask, Accept accept)
      : file_(std::move(file)), ask_(std::move(ask)), accept_(std::move(accept)) {}

  static bool takes(std::string_view path);
  // A POST to such a path. Returns its reply once the edit is in effect, and waits for other edits first.
  Result<nlohmann::json> apply(std::string_view path, const std::string& request);
  // Ends the edit in progress. `ask` is not called afterwards.
  void stop();

 private:
  using Stage = std::function<Status(site::FolderEdit& edit)>;
  using Rewrite = std::function<Result<std::string>(const std::string& text)>;
  Result<nlohmann::json> pause(const std::string& task, bool is_paused);
  Result<nlohmann::json> accept(const std::string& alarm, bool is_accepted);
  // `tasks`: those that need capacity afterwards.
  Status rewrite_fleet_file(const Rewrite& rewrite, const std::vector<std::string>& tasks = {});
  Status commit(const Stage& stage, const std::vector<std::string>& tasks = {});
  Status ask(const fleet::ControlRequest& request);

  const std::string file_;
  const Ask ask_;
  const Accept accept_;
  const CancelToken stopped_;
  std::mutex mutex_;  // held during an edit
};

}  // namespace tideline::page
