// Follower: the side of a site that has joined a server. It reports with each refresh of its certificate, gives the cluster file
// the server's node, and downloads, tries and if need be leaves the versions that it is sent (docs/internals/sites.md). It works
// on threads of its own, and nothing else at the site waits for it. Thread-safe.
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/coordinator/coordinator.h"
#include "control/multisite/download.h"
#include "control/multisite/download_pace.h"
#include "control/multisite/spot_checks.h"
#include "net/authority/renewer.h"

namespace tideline::multisite {

class Follower final : private authority::Reporter {
 public:
  // Reloads the site, and first checks and commits that stage if there is one, with `tasks` fitted to the machines. The future
  // has the reply of control.h.
  using Reload = std::function<std::future<std::string>(const std::string& stage, const std::vector<std::string>& tasks)>;

  // `checks` is the watcher of `coordinator`, which must outlive the follower.
  static Result<std::unique_ptr<Follower>> start(const std::string& folder, const fleet::Coordinator& coordinator,
                                                 std::shared_ptr<SpotChecks> checks, Reload reload);
  ~Follower() override;
  Follower(const Follower&) = delete;
  Follower& operator=(const Follower&) = delete;

  // The key `server` of the site's status.
  nlohmann::json status();
  // Lines for the log.
  std::vector<std::string> take_news();

 private:
  Follower(std::string folder, const fleet::Coordinator& coordinator, std::shared_ptr<SpotChecks> checks, Reload reload);
  bool is_due() override;
  std::string report() override;
  void take(const Result<std::string>& reply) override;

  void run();
  Status follow_terms(Uplink uplink);
  Status follow_order(const Order& order);
  Status switch_to(const Order& order);
  Status judge();
  void carry_edits(const Membership& versions);
  Status return_to_previous(Membership next);
  Result<HeldVersion> fetch(const HeldVersion& held);
  Status reload(const std::string& stage, const std::vector<std::string>& tasks = {});
  Status settle(Membership next);
  void show(std::uint64_t order, Phase phase, const std::string& note);
  void tell(std::string line);

  const std::string folder_;
  const fleet::Coordinator& coordinator_;
  const std::shared_ptr<SpotChecks> checks_;
  const Reload reload_;
  const CancelToken stop_;
  const SteadyTime started_ = std::chrono::steady_clock::now();
  std::string run_;

  // Of the pool's thread:
  Membership own_;  // as stored
  DownloadAllowance allowance_;
  std::optional<VersionDownload> download_;
  SteadyTime downloaded_at_;
  std::optional<Trial> trial_;
  std::string checked_hash_;  // of the version that `checks_` compare
  bool needs_reload_ = false;

  Mutex mutex_;
  Membership shown_ TIDELINE_GUARDED_BY(mutex_);  // `own_`, with the progress of a download or trial
  std::string problem_ TIDELINE_GUARDED_BY(mutex_);
  std::optional<Orders> orders_ TIDELINE_GUARDED_BY(mutex_);
  std::string error_ TIDELINE_GUARDED_BY(mutex_);  // of the last refresh
  std::int64_t contact_ms_ TIDELINE_GUARDED_BY(mutex_) = 0;
  bool has_new_contact_ TIDELINE_GUARDED_BY(mutex_) = false;
  SteadyTime reported_at_ TIDELINE_GUARDED_BY(mutex_);
  bool has_change_ TIDELINE_GUARDED_BY(mutex_) = false;  // since then
  std::vector<std::string> news_ TIDELINE_GUARDED_BY(mutex_);
  // Last: their threads use the members above.
  std::shared_ptr<void> reporting_;
  ThreadPool pool_{1};
};

}  // namespace tideline::multisite
