// The command line of `watch`, and the steps that a site and a server of sites have in common.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "command.h"
#include "control/site/folder_edit.h"
#include "control/watch/handed_files.h"
#include "control/watch/site.h"
#include "fleet/fleet_up.h"

namespace tideline::app {

struct SitesArguments {
  std::string identity;
  std::string join;
  std::string token_file;
  std::string first;
  double trial_s = 0;  // 0: the default
  bool confirms = false;

  bool is_about_rollout() const { return !first.empty() || trial_s > 0 || confirms; }
};

struct WatchArguments {
  std::string model;
  std::vector<std::string> sources;
  std::string config;
  TaskSpec task{.entry = kAtWatch};
  double max_rate_hz = 5;
  bool has_rate = false;
  double tolerance = 0;
  std::string save;
  std::string site;
  std::string home_assistant;
  bool reports_changes = false;
  bool pauses = false;
  bool opens_to_phone = false;
  bool restores_previous = false;
  std::vector<std::string> classes;
  std::vector<std::string> unset;
  std::string accept;
  std::string accepted_key;
  std::string detector_size;
  PageArguments page;
  FleetPlanArguments plan;
  watch::HandedFiles handed;
  SitesArguments sites;
  bool has_acted = false;  // on the options of `sites`, so that a running site need not change any further

  const std::string& lasting_folder() const { return site.empty() ? save : site; }
};

std::string absolute_path_of(const std::string& path);
// False for a folder of other files, such as a camera's pictures.
bool may_hold_model(const std::string& path);
void print_run_note(const Context& context, const OwnedFleet& fleet);
Status print_site_notes(const Context& context, const Result<std::vector<std::string>>& notes);
// Everything of the command line but the models. Wrong flags should not wait for a download and a measurement.
Result<watch::Site> read_watch_arguments(const WatchArguments& arguments, const site::Texts& stored_secrets = {},
                                         Features known = {});
Status set_first_model(const Context& context, const std::string& word, watch::Site& site);
Result<std::string> inferred_config(const Context& context, const watch::Site& site, const std::string& photo);
Status report_changes(const Context& context, const std::string& folder);
// The stored options of the dashboard have to work, or the site would not start again. `options`: those of this run.
Status try_dashboard(const Context& context, const site::FolderEdit& edit, PageArguments options);
Status save_with_dashboard(const Context& context, const WatchArguments& arguments, const watch::Site& site,
                           const std::string& draft);
// Returns whether a running site has taken it.
Result<bool> commit_change(const Context& context, const WatchArguments& arguments, site::FolderEdit& edit,
                           const fleet::Fleet& before, const std::vector<std::string>& tasks);
// `committed` may be null. It keeps other edits waiting until the fleet has started and can check them.
Status run_until_ended(Context& context, const OwnedFleet& fleet, std::unique_ptr<site::FolderEdit> committed);
Status run_site(Context& context, const WatchArguments& arguments, std::unique_ptr<site::FolderEdit> committed);

}  // namespace tideline::app
