// Site: what `tideline watch` runs, and the cluster and fleet files that say the same. A value.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "control/watch/pace.h"
#include "control/watch/secrets.h"
#include "core/endpoints/answer_sink.h"
#include "core/endpoints/zone.h"
#include "planning/task/task_spec.h"

namespace tideline::watch {

inline constexpr const char* kNodeName = "gateway";
inline constexpr const char* kClusterFile = "cluster.yaml";
inline constexpr const char* kFleetFile = "fleet.yaml";
inline constexpr const char* kConfigFile = "model.yaml";
inline constexpr const char* kSampleFile = "sample.jpg";

struct Source {
  std::string task = {};     // camera1, camera2; of a video its name
  std::string address = {};  // without secrets; a file's path is absolute
  std::string shown = {};    // for messages
  bool has_readings = false;
};

struct Site {
  std::string model = {};   // an absolute path, or a name of the hub
  std::string config = {};  // an absolute path; empty: kConfigFile
  std::vector<Source> sources = {};
  std::vector<answers::AnswerSink> sinks = {};  // like the sources; commands run in the current folder
  std::vector<Secret> secrets = {};             // that sources and sinks refer to
  std::string device = {};                      // empty: the processor
  Pace pace = {};
  std::vector<Zone> zones = {};  // of every source
  TaskSpec task = {};            // with absolute paths
  bool has_images = true;        // and so kSampleFile
  std::string node = kNodeName;  // where the frames enter
  double fixed_rate_hz = 0;      // of sound
};

// A site with the sources and sinks of a command line. No error shows a secret.
Result<Site> site_of(const std::vector<std::string>& sources, const std::vector<std::string>& sinks);

// `address`: the node's.
std::string cluster_yaml(const Site& site, const std::string& address);
// For a folder with kClusterFile, kSampleFile and, unless the site names its own, kConfigFile.
std::string fleet_yaml(const Site& site);

// By name: the content.
using Files = std::map<std::string, std::string>;
// kInvalidArgument if `folder` is no folder, or has one of the site's files.
Status check_unused(const std::string& folder, const Site& site);
// Creates the folder if need be. Never replaces a file; after an error none of the new ones remains.
Status write_new_files(const std::string& folder, const Files& files);

}  // namespace tideline::watch
