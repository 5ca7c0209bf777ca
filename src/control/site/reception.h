// Reception: the coordinator's side of invitations.h. It runs the site's issuer. When an invited node responds, it measures the
// link to it and adds both to the cluster file. It also follows members whose address has changed (members.h). Works on threads
// of its own; failures are logged and retried. Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <string>

#include "control/site/host.h"
#include "control/site/invitations.h"
#include "core/base/backoff.h"
#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "net/authority/issuer.h"

namespace tideline::site {

class Reception {
 public:
  // Does nothing unless the host has a site with certificates, and has started its node. `host` must outlive it.
  // `of_sites`: the hooks of a server, of which it takes those for the role site.
  Reception(const Host& host, std::string cluster_file, authority::IssuerHooks of_sites = {});
  ~Reception();
  Reception(const Reception&) = delete;
  Reception& operator=(const Reception&) = delete;

  // Whether it has added or moved a node since the last call. The fleet then needs a reload.
  bool take_change() { return has_changed_.exchange(false); }

 private:
  struct Retry {
    Backoff backoff{std::chrono::seconds(1), std::chrono::seconds(10)};
    SteadyTime at = {};
    std::string logged = {};
  };
  // A node has contacted the issuer from `host`.
  struct Sighting {
    std::string host;
    SteadyTime since = {};
    bool is_checked = false;
  };
  void poll();
  void see(const trust::Identity& holder, const std::string& peer);
  void follow_members();
  void attempt(const std::string& activity, const std::function<Status()>& work);
  Status follow_withdrawals();
  Status follow_issuer_address();
  Status admit(const Invitation& invitation);

  const Host& host_;
  const std::string folder_;
  const std::string cluster_file_;
  const authority::IssuerHooks of_sites_;
  const CancelToken stop_;
  std::atomic<bool> has_changed_ = false;
  Mutex sightings_mutex_;
  std::map<std::string, Sighting> sightings_ TIDELINE_GUARDED_BY(sightings_mutex_);  // by the node's name
  // Of the pool's thread:
  std::unique_ptr<authority::RunningIssuer> issuer_;
  std::optional<std::filesystem::file_time_type> followed_revision_;
  std::map<std::string, Retry> retries_;
  ThreadPool pool_{1};  // last: its job uses the members above
};

}  // namespace tideline::site
