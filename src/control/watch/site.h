// Site: what `tideline watch` runs, and the cluster and fleet files that say the same. A value.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "control/site/folder.h"
#include "control/watch/pace.h"
#include "control/watch/phone_access.h"
#include "control/watch/secrets.h"
#include "core/endpoints/answer_sink.h"
#include "core/endpoints/reading_source.h"
#include "core/endpoints/zone.h"
#include "planning/task/task_spec.h"

namespace tideline::watch {

inline constexpr const char* kNodeName = site::kGatewayName;
inline constexpr const char* kConfigFile = "model.yaml";
inline constexpr const char* kSampleFile = "sample.jpg";
inline constexpr const char* kSecretsFolder = "secrets";
inline constexpr std::size_t kFingerprintDigits = 12;

// By name: the content.
using Files = std::map<std::string, std::string>;

struct Source {
  std::string task = {};     // as the user named it, or camera1, camera2; of a video its name
  std::string address = {};  // without secrets; a file's path is absolute
  std::string shown = {};    // for messages
  bool has_readings = false;
  std::string place = {};  // as place_of(); never shown or stored
  // Of readings that are written as a map, and have no `address`:
  site::Texts paths = {};              // by key
  std::vector<std::string> keys = {};  // the others, as "key: value"
};

struct Site {
  std::string model = {};   // an absolute path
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
  std::string node_note = {};    // why there; empty without a cluster
  double fixed_rate_hz = 0;      // of sound
  std::string model_name = {};   // as in ChosenModel
  std::string pinned = {};       // the same
  bool has_default_detector = false;
  Files files = {};                           // kSampleFile, kConfigFile, and the passwords of brokers
  std::optional<Millis> fixed_deadline = {};  // the user's, which every pace keeps
  double tolerance = 0;                       // of a lossy codec
  std::string model_entry = "model";          // the names under `models`
  std::string second_entry = "second";
  std::string second_name = {};     // as `model_name`
  bool has_home_assistant = false;  // as the last of `sinks`
  bool reports_changes = false;
  site::Texts handed_files = {};  // as in HandedFiles
  std::vector<std::string> classes = {};
  // Only for a site that exists:
  std::optional<double> rate_hz = {};  // the user's
  bool pauses = false;
  std::vector<std::string> named_tasks = {};  // by their name alone
  std::vector<std::string> unset = {};        // OPTION or OPTION=VALUE
  site::Texts dashboard = {};                 // as in site::Settings, with absolute paths
  std::optional<PhoneAccess> phone = {};
  // By position in `sinks`, the keys that the user has typed.
  std::multimap<std::size_t, std::string> typed_sink_keys = {};
};

// Whether the word is meant as a source, which need not exist or be valid.
bool is_source(const std::string& word);
// NAME and SOURCE of NAME=SOURCE; of any other word, nothing and the word.
std::pair<std::string, std::string> split_name(const std::string& word);

// A site with the sources and sinks of a command line. `home_assistant`: [USER:PASSWORD@]HOST[:PORT] of its broker, or empty. No
// error shows a secret. `stored`: the site's variables, which sinks do not take.
Result<Site> site_of(const std::vector<std::string>& sources, const std::vector<std::string>& sinks,
                     const std::string& home_assistant = "", const site::Texts& stored = {});
// What is read, without a login: equal for two sources that are the same camera, file or topic.
std::string place_of(const std::string& address);
std::string place_of(const series::ReadingSource& readings);

// `address`: the node's.
std::string cluster_yaml(const Site& site, const std::string& address);
// For a folder with site::kClusterFile, kSampleFile and, unless the site names its own, kConfigFile.
std::string fleet_yaml(const Site& site);
// Entries of `models` and of `tasks`, and that of `events` without the dash. Empty texts are left out.
std::string model_yaml(const std::string& name, const std::string& file, const std::string& config,
                       const std::string& input = "");
std::string task_yaml(const Site& site, const Source& source, bool shares_node);
std::string sink_yaml(const answers::AnswerSink& sink);
// Parts of a task: its `frames`, and the keys of its options other than rate, deadline and zones.
std::string frames_yaml(const TaskSpec& task, const Source& source);
site::Texts option_keys(const Site& site);
// The comment that explains a variable.
std::string secret_comment(const Secret& secret);

// The beginning of its SHA-256.
std::string fingerprint(std::string_view text);

}  // namespace tideline::watch
