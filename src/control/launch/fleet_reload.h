// `fleet reload`: loads the edited files beside a running coordinator.
#pragma once

#include <functional>
#include <future>
#include <string>
#include <vector>

#include "control/coordinator/coordinator.h"
#include "control/launch/fleet_update.h"
#include "core/platform/thread_pool.h"

namespace tideline::fleet {

// Loads and profiles on a thread of its own, one reload after the other, so that the control socket is served meanwhile.
class Reloader {
 public:
  // Commits the request's staged edit, if it has one, and loads the fleet file as `fleet up` does, with the node indices of the
  // running cluster. `notes` go to the caller.
  using Load =
      std::function<Result<TriedSetup>(const CancelToken& stop, const ControlRequest& request, std::vector<std::string>& notes)>;

  // `coordinator` must outlive it. `report` gets the log line of a rejected edit, on the reloader's thread.
  Reloader(std::string file, Coordinator& coordinator, Load load, std::function<void(const std::string& line)> report);
  ~Reloader() { stop_.cancel(); }
  Reloader(const Reloader&) = delete;
  Reloader& operator=(const Reloader&) = delete;

  // Returns at once; the future holds the reply of control.h. The request's file must be the coordinator's.
  std::future<std::string> reload(const ControlRequest& request);

 private:
  Result<std::string> run(const ControlRequest& request);

  const CancelToken stop_;
  const std::string file_;
  Coordinator& coordinator_;
  const Load load_;
  const std::function<void(const std::string&)> report_;
  ThreadPool pool_{1};  // last: its jobs use the members above
};

}  // namespace tideline::fleet
