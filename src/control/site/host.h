// Host: what this machine supplies to a fleet file. For a site folder that is its secrets, its certificates and its own node; for
// a fleet without `cluster`, a node; otherwise nothing. The node is a child process, which ends with the Host and is
// restarted if it dies. A site without certificates uses a node of the right name that already listens at kOwnNodeAddress
// instead.
//
//   TIDELINE_TRY(const auto host, site::Host::open(file, credentials));
//   TIDELINE_TRY(const fleet::Fleet fleet, host->load_fleet(cancel));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "control/site/folder.h"
#include "core/base/cancel.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/fleet_loader.h"

namespace tideline::trust {
class Credentials;
}

namespace tideline::site {

class FolderEdit;

// The node of the cluster that a site's coordinator starts; null if the user has given it an address, or starts all nodes.
const Node* own_node_in(const Cluster& cluster, const Settings& settings);

class Host {
 public:
  // Sets the site's secrets in the environment, so no other thread may read that meanwhile. With `credentials` of their own,
  // users also start their own nodes.
  static Result<std::unique_ptr<Host>> open(const std::string& fleet_file, std::shared_ptr<trust::Credentials> credentials);
  ~Host();
  Host(const Host&) = delete;
  Host& operator=(const Host&) = delete;

  // For a temporary site, which must leave the user's node alone. Call it before load_fleet().
  void ignore_running_node() { may_use_running_node_ = false; }
  // For the site's coordinator: the node keeps its store and its log in the folder, and not in a temporary one. Call it before
  // load_fleet().
  void keep_node_in_folder() { keeps_node_in_folder_ = true; }
  // The fleet, with the real address of the own node. The first call starts that; later ones may come from another thread. Each
  // call reads the site's secrets again. With `edit` it is the staged fleet, and the secrets in use keep their values.
  Result<fleet::Fleet> load_fleet(const CancelToken& cancel, const FolderEdit* edit = nullptr,
                                  const fleet::ModelChoice& choose = nullptr);
  // Starts the own node again if it has exited, with a back-off. Call it regularly, on the thread of the first load_fleet().
  // Returns lines for the log.
  std::vector<std::string> supervise(const CancelToken& cancel);
  // Whether the site's files now differ in what a reload cannot change: the dashboard, the device or address of the own node,
  // or the server that it has joined.
  bool needs_restart() const;

  const std::string& fleet_file() const { return fleet_file_; }
  const std::optional<std::string>& folder() const { return folder_; }
  const Settings& settings() const { return settings_; }
  // As load_fleet() has last read them. Only for the thread that called it.
  const Texts& secrets() const { return secrets_; }
  const std::shared_ptr<trust::Credentials>& credentials() const { return credentials_; }
  // Null if there is none, or before load_fleet().
  const Node* own_node() const;

 private:
  struct Child;
  Host();
  Status read_variables(const FolderEdit* edit = nullptr);
  Status start(Node node, const CancelToken& cancel);

  std::string fleet_file_;
  std::optional<std::string> folder_;
  Settings settings_;
  Texts secrets_;
  std::shared_ptr<trust::Credentials> credentials_;
  std::string node_trust_;
  std::string listen_;  // as in Roster
  std::string uplink_;  // uplink_mark()
  bool may_use_running_node_ = true;
  bool keeps_node_in_folder_ = false;
  bool uses_running_node_ = false;
  bool has_loaded_ = false;
  std::unique_ptr<Child> child_;
};

}  // namespace tideline::site
