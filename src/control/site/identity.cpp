#include "control/site/identity.h"

#include <filesystem>
#include <fstream>

#include <fmt/format.h>

#include "control/site/host.h"
#include "control/site/members.h"
#include "control/site/records.h"
#include "core/base/hash.h"
#include "core/platform/command_folder.h"
#include "core/platform/private_file.h"
#include "runtime/sinks/site_id.h"

namespace tideline::site {
namespace {

constexpr const char* kPlaceFile = ".place.json";

struct SitePlace {
  std::string machine = {};  // a hash; empty: it has no id, as in most containers
  std::string path = {};
  bool operator==(const SitePlace&) const = default;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(SitePlace, machine, path)

SitePlace present_place(const std::string& folder) {
  std::string machine;
  std::ifstream("/etc/machine-id") >> machine;
  std::error_code ignored;
  return {machine.empty() ? "" : sha256("tideline site " + machine).hex(), std::filesystem::canonical(folder, ignored).string()};
}

// Where its original is; empty if the folder is no copy.
std::string original_of(const std::string& folder) {
  const auto stored = read_record<SitePlace>(path_in(folder, kPlaceFile));
  const auto own = answers::read_site_id(folder);
  if (!stored || stored->path.empty() || !own) return {};
  const SitePlace present = present_place(folder);
  if (!stored->machine.empty() && !present.machine.empty() && stored->machine != present.machine) return "on another machine";
  if (std::error_code ignored; !is_site(stored->path) || std::filesystem::equivalent(stored->path, folder, ignored)) return {};
  const auto other = answers::read_site_id(stored->path);
  return other && other->name == own->name ? "in " + printable(stored->path, 400) : "";
}

}  // namespace

bool has_place(const std::string& folder) { return has(folder, kPlaceFile); }

bool is_copy(const std::string& folder) { return !original_of(folder).empty(); }

Status claim_identity(const std::string& folder) {
  if (const std::string original = original_of(folder); !original.empty())
    return with_fix(
        {ErrorCode::kInvalidArgument,
         fmt::format("{} is a copy, with the name and the keys of a site {}", printable(folder, 400), original)},
        fmt::format("for a further site, run `tideline watch --site {} --identity new`; if the site has moved here, use "
                    "`--identity keep`",
                    suggested_word(folder)));
  // A site runs on a full disk too.
  if (const auto stored = read_record<SitePlace>(path_in(folder, kPlaceFile)); !stored || *stored != present_place(folder))
    (void)keep_identity(folder);
  return {};
}

Status keep_identity(const std::string& folder) {
  return write_private_file(path_in(folder, kPlaceFile), stored_record(present_place(folder)));
}

Status rename_site(const std::string& folder, const std::string& name) {
  TIDELINE_TRY(answers::SiteId id, answers::read_site_id(folder));
  id.name = name;
  return write_private_file(path_in(folder, answers::kSiteIdFile), answers::site_id_file(id));
}

Result<std::string> renew_identity(const std::string& folder) {
  if (is_running(folder)) return Error{ErrorCode::kInvalidArgument, "stop the site before it gets a new identity"};
  TIDELINE_TRY(const Settings settings, read_settings(folder));
  const std::string file = path_in(folder, kClusterFile);
  if (const auto cluster = load_cluster(file);
      cluster && has(folder, kCoordinatorTrust) && own_node_in(*cluster, settings) != nullptr) {
    TIDELINE_TRY(std::string text, read_file(file, limits::kYamlFileBytesMax));
    for (const Node& node : cluster->nodes) {
      if (node.name == settings.own_node) continue;
      TIDELINE_TRY(text, without_member(text, file, node.name));
    }
    TIDELINE_CHECK_OK(write_private_file(file, text));
  }
  std::error_code error;
  // Its history, undelivered events, traffic and fits are the original's too.
  std::vector<std::filesystem::path> gone{path_in(folder, kTrustFolder), path_in(folder, kSitesFolder),
                                          path_in(folder, kNodeFolder), file + ".profiles"};
  const std::string state = std::string(kFleetFile) + ".state";
  for (std::filesystem::directory_iterator each(folder, error), end; !error && each != end; each.increment(error))
    if (const std::string name = each->path().filename(); name.starts_with(state) && name != state + ".models")
      gone.push_back(each->path());
  for (const std::filesystem::path& path : gone)
    if (std::filesystem::remove_all(path, error); error)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("cannot delete {}: {}", printable(path.native(), 400), error.message())};
  const std::string name = answers::new_site_id(folder).name;
  TIDELINE_CHECK_OK(rename_site(folder, name));
  TIDELINE_CHECK_OK(keep_identity(folder));
  return name;
}

}  // namespace tideline::site
