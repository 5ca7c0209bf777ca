#include "planning/choose/named_profiles.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/device.h"
#include "core/base/text.h"
#include "planning/choose/inherited_profile.h"
#include "planning/choose/profile_file.h"
#include "planning/profile/short_profile.h"

namespace tideline {

Result<std::vector<std::string>> profile_files(const Cluster& cluster, const std::vector<std::string>& options) {
  std::vector<std::string> files;
  std::string everyone;
  files.reserve(cluster.nodes.size());
  for (const Node& node : cluster.nodes) files.push_back(node.profile);
  for (const std::string& option : options) {
    const std::size_t equals = option.find('=');
    const std::string name = option.substr(0, equals);
    const auto node = std::ranges::find(cluster.nodes, name, &Node::name);
    if (equals != std::string::npos && node != cluster.nodes.end()) {
      files[static_cast<std::size_t>(node - cluster.nodes.begin())] = option.substr(equals + 1);
    } else if (everyone.empty()) {
      everyone = option;
    } else {
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("--profile {}: write NODE=FILE with a node of the cluster, or one FILE for all nodes", printable(option))};
    }
  }
  for (std::string& file : files)
    if (file.empty()) file = everyone;
  return files;
}

Result<NamedProfileCheck> check_named_profile(const Profile& named, const std::vector<std::size_t>& nodes, Millis time,
                                              const ProfileNodes& profile_nodes) {
  const std::string subject = fmt::format("the profile ({}, {}) is for the same architecture with different weights",
                                          printable(named.model_name), printable(named.date));
  std::vector<std::string> files;
  if (!named.prediction) {
    TIDELINE_TRY(files, profile_nodes(nodes, kShortProfileTime));
  }
  for (std::size_t i = 0; i < files.size(); ++i) {
    if (files[i].empty()) continue;
    TIDELINE_TRY(Profile measured, read_profile_file(files[i]));
    if (measured.host != named.host || measured.threads != named.threads ||
        device_of_engine(measured.engine) != device_of_engine(named.engine))
      continue;
    if (confirms_profile(measured, named)) return NamedProfileCheck{subject + "; a short run has confirmed its times"};
    TIDELINE_TRY(const std::vector<std::string> full, profile_nodes({nodes[i]}, time));
    if (!full.front().empty()) {
      TIDELINE_TRY(measured, read_profile_file(full.front()));
    }
    measured.variants = named.variants;
    std::string note = fmt::format("{}; using a new one, because the model now takes {} instead of {}", subject,
                                   format_millis(measured.whole), format_millis(named.whole));
    return NamedProfileCheck{std::move(note), std::move(measured)};
  }
  return NamedProfileCheck{subject + "; using its times, which no node on its host has confirmed"};
}

}  // namespace tideline
