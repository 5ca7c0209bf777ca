// `fleet reload`: loads the edited files beside a running coordinator, and prints the reply in the client.
#pragma once

#include <functional>
#include <future>
#include <string>

#include <nlohmann/json_fwd.hpp>

#include "command.h"
#include "control/coordinator/coordinator.h"
#include "core/platform/thread_pool.h"

namespace tideline::app {

// Loads and profiles on a thread of its own, one reload after the other, so that the control socket is served meanwhile.
class Reloader {
 public:
  // Loads the fleet file as `fleet up` does, with the node indices of the running cluster.
  using Load = std::function<Result<fleet::CoordinatorSetup>(const Context& context, const Cluster& running)>;

  // `coordinator` must outlive it. `report` gets the log line of a rejected edit, on the reloader's thread.
  Reloader(const Context& context, std::string file, fleet::Coordinator& coordinator, Load load,
           std::function<void(const std::string& line)> report);
  ~Reloader() { context_.interrupted.cancel(); }
  Reloader(const Reloader&) = delete;
  Reloader& operator=(const Reloader&) = delete;

  // Returns at once; the future holds the reply of control.h. `file` must be the coordinator's.
  std::future<std::string> reload(const std::string& file);

 private:
  Result<std::string> run(const std::string& file);

  Context context_;  // with a token of its own
  const std::string file_;
  fleet::Coordinator& coordinator_;
  const Load load_;
  const std::function<void(const std::string&)> report_;
  ThreadPool pool_{1};  // last: its jobs use the members above
};

void print_reload(const nlohmann::json& reply);

}  // namespace tideline::app
