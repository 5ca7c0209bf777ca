// A site folder: fleet.yaml with everything that it needs (docs/guides/sites.md). It is a stored format. Stateless.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline::site {

inline constexpr const char* kSettingsFile = "tideline-site.yaml";
inline constexpr const char* kFleetFile = "fleet.yaml";
inline constexpr const char* kClusterFile = "cluster.yaml";
inline constexpr const char* kSecretsFile = "secrets.env";
// Written by `watch --phone`.
inline constexpr const char* kPhoneLoginFile = "secrets/phone-login";
inline constexpr const char* kCameraKeysFolder = "camera-keys";
inline constexpr const char* kTrustFolder = "trust";
inline constexpr const char* kAuthorityFolder = "trust/authority";
inline constexpr const char* kCoordinatorTrust = "trust/coordinator";
inline constexpr const char* kNodeTrust = "trust/node";
// Of a site that has joined a server (net/access/node_access.h).
inline constexpr const char* kUplinkTrust = "trust/uplink";
// Of a server: its sites, their reports, and the model versions for them.
inline constexpr const char* kSitesFolder = "sites";
// The own node of a site that was created with a source.
inline constexpr const char* kGatewayName = "gateway";
// The store and the log of the node that the coordinator starts.
inline constexpr const char* kNodeFolder = "node";
// Stands in the cluster file for the node that the coordinator starts, which takes any free port.
inline constexpr const char* kOwnNodeAddress = "127.0.0.1:7411";

using Texts = std::map<std::string, std::string>;

// The content of kSettingsFile.
struct Settings {
  std::int64_t version = 2;        // A stored folder of version 1 stays so until it needs a key of version 2.
  std::string own_node = {};       // empty: the user starts all nodes
  Texts dashboard = {};            // defaults of its options, by flag without dashes
  double deadline_s = 0;           // as `watch` last wrote it. Tasks with another one have been edited
  bool is_deadline_fixed = false;  // by --deadline
  // The names that models were given by, and the hashes of the originals of their files, so that repeating a command keeps the
  // user's edits of the copies.
  Texts origins = {};
  // Since version 2:
  bool records_all_visits = false;  // also of cameras without a zone
  bool reports_changes = false;     // by --changes
  // Only 1.0.0 wrote these: the rate that was asked for, and the one that it had lowered the tasks to.
  double max_rate_hz = 0;
  double rate_hz = 0;
  bool states_encodings = true;  // false until encoding_migration.h has seen a folder of 1.3.0 or earlier
  bool operator==(const Settings&) const = default;
};

std::string path_in(const std::string& folder, std::string_view name);
bool has(const std::string& folder, std::string_view name);
inline bool is_site(const std::string& folder) { return has(folder, kSettingsFile); }
// Empty unless this user is denied access to the file, which then looks missing.
std::string access_problem(const std::string& path);
// kFleetFile in a folder; any other path as it is.
std::string fleet_file_of(const std::string& path);
// The site whose kFleetFile this is.
std::optional<std::string> folder_of(const std::string& fleet_file);
// The absolute path of the file that an edit of this fleet replaces. Outside a site, that is the target of a link.
std::string edited_file(const std::string& fleet_file);
// Whether a coordinator listens at the site's default control socket.
bool is_running(const std::string& folder);
// The same for any socket.
bool has_coordinator(const std::string& socket);

Result<Settings> read_settings(const std::string& folder);
std::string settings_yaml(const Settings& settings);

// NAME=VALUE lines, taken literally. A missing file has none. Errors quote nothing.
Result<Texts> read_secrets(const std::string& folder);
// `text` of such a file, with these variables set; those with an empty value are removed. Other lines stay.
std::string with_secrets(std::string_view text, const Texts& secrets);

// Creates the authority, and the certificates of the coordinator and of `node`, where they are missing.
Status create_trust(const std::string& folder, const std::string& node);

}  // namespace tideline::site
