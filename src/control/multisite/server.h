// Server: the side of a site that others have joined. It replies to their reports, serves their downloads, raises their alarms,
// and follows the files that commands write. It uses a thread of its own and those of the issuer. Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/multisite/site_table.h"
#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "net/authority/issuer.h"
#include "net/metrics/exposition.h"
#include "runtime/sinks/event.h"

namespace tideline::multisite {

class Server {
 public:
  // `node`: the name of the site's own node.
  static Result<std::unique_ptr<Server>> open(const std::string& folder, const std::string& node);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // They must not outlive it.
  authority::IssuerHooks hooks();
  // Gives each new alarm to `publish`, until that returns false. Returns lines for the log. From one thread.
  std::vector<std::string> publish_alarms(const std::function<bool(const answers::Event&)>& publish);
  // See overview.h.
  nlohmann::json overview();
  void add_metrics(metrics::Exposition& out);

 private:
  Server(std::string folder, std::string node, Reports stored);
  Status follow_files() TIDELINE_REQUIRES(mutex_);
  Result<std::string> reply_to(const std::string& site, const std::string& text);
  void store(bool is_last);

  const std::string folder_;
  const std::string node_;
  const CancelToken stop_;
  Mutex mutex_;
  SiteTable table_ TIDELINE_GUARDED_BY(mutex_);
  std::string stamps_ TIDELINE_GUARDED_BY(mutex_);  // of the files that `table_` has
  Mutex store_mutex_;                               // taken before mutex_
  std::uint64_t stored_decisions_ TIDELINE_GUARDED_BY(store_mutex_) = 0;
  SteadyTime store_due_ TIDELINE_GUARDED_BY(store_mutex_);
  LogLimit failures_;
  ThreadPool pool_{1};  // last: its job uses the members above
};

}  // namespace tideline::multisite
