#include "control/api/missing_profiles.h"

#include <algorithm>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/confirming_profiles.h"
#include "control/api/profile_cache.h"
#include "core/base/error_kinds.h"
#include "core/base/text.h"
#include "models/load/inputs.h"
#include "net/access/node_access.h"
#include "planning/choose/measure_model.h"
#include "planning/choose/named_profiles.h"

namespace tideline {
namespace {

// A goal on accuracy uses whichever codecs a profile has. An inherited one lacks their errors, so they are asked for.
bool would_inherit(const ProfileCache& cache) {
  if (const auto own = cache.find(""); own && !own->is_short) return is_inherited_profile(own->file);
  const auto inherited = cache.inherit("");
  return inherited && inherited->lacks_codec_errors;
}

FindProfiles node_profile_finder(const TaskCaller& caller, const TaskSpec& spec, std::function<void()>* refine,
                                 bool* is_incomplete) {
  const bool is_local = spec.profile_source == ProfileSource::kEmulation;
  // A service starts without a node that denies it.
  const bool needs_all = !spec.takes_requests();
  const bool may_lose = spec.choice.question.may_lose_accuracy();
  return [caller, folder = profiles_folder(spec.cluster), is_local, needs_all, may_lose, refine, is_incomplete](
             const Cluster& cluster, const std::vector<std::size_t>& nodes, const PlanInputArguments& arguments,
             const LoadedModel& loaded, const Control& control) -> Result<std::vector<std::string>> {
    // A node with a named profile is asked only to confirm it. An emulated one follows that profile.
    TIDELINE_TRY(const std::vector<std::string> named, profile_files(cluster, arguments.profiles));
    const bool confirms = std::ranges::none_of(nodes, [&](std::size_t node) { return named[node].empty(); });
    if (confirms && is_local) return std::vector<std::string>(nodes.size());
    std::vector<std::string> codecs = arguments.codecs;
    const auto inherits = [&](std::size_t node) {
      return would_inherit({folder, loaded, is_local ? "" : cluster.nodes[node].name, {}});
    };
    if (may_lose && std::ranges::any_of(nodes, inherits)) codecs.push_back(measured_codecs().front());
    const SiteProfileOptions options{
        .folder = folder,
        .time = Millis{arguments.profile_seconds * 1e3},
        .codecs = std::move(codecs),
        .may_be_short = !confirms && refine != nullptr && arguments.profile_seconds > kWaitedSecondsMax};
    if (confirms) return confirming_profiles(caller, cluster, nodes, arguments.model, loaded, options);
    const auto transport = make_node_transport(caller.access);
    const auto found = is_local ? local_profiles(cluster, nodes, loaded, options, control)
                                : site_profiles(cluster, nodes, arguments.model, loaded, *transport, options, control);
    std::vector<std::string> files(nodes.size());
    if (!found && found.error().code == ErrorCode::kCancelled) return found.error();
    if (found && needs_all)
      for (const SiteProfile& each : *found)
        if (each.error && is_denial(each.error->code)) return *each.error;
    std::set<std::string> noted;  // The nodes behind a gateway repeat its error.
    const auto leave_out = [&](const Error& why) {
      if (noted.insert(why.message).second) caller.note(printable(why.message, 800) + "; profiling this host instead");
      if (is_incomplete != nullptr) *is_incomplete = true;
    };
    if (!found) {
      leave_out(found.error());
      return files;
    }
    note_profiles(caller, *found, folder, loaded.model.graph().name, options.may_be_short);
    if (options.may_be_short && std::ranges::any_of(*found, &SiteProfile::is_short))
      *refine = [access = caller.access, cancel = control.cancel, cluster, nodes, model = arguments.model, &loaded, options,
                 earlier = *refine] {
        // The model comes before its variants.
        if (earlier) earlier();
        (void)site_profiles(cluster, nodes, model, loaded, *make_node_transport(access), options, {.cancel = cancel});
      };
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      files[i] = (*found)[i].file;
      if (!(*found)[i].error) continue;
      files[i].clear();
      leave_out(*(*found)[i].error);
    }
    return files;
  };
}

// Other gateways get neither the model nor its sample, and may be off. Nothing runs there, so any profile can stand for theirs.
FindProfiles on_reached_nodes(FindProfiles find) {
  return
      [find = std::move(find)](const Cluster& cluster, const std::vector<std::size_t>& nodes, const PlanInputArguments& arguments,
                               const LoadedModel& loaded, const Control& control) -> Result<std::vector<std::string>> {
        const std::vector<bool> reached = reached_from_source(cluster);
        std::vector<std::size_t> asked = nodes;
        std::erase_if(asked, [&](std::size_t node) { return !reached[node]; });
        if (asked.empty()) return std::vector<std::string>(nodes.size());
        TIDELINE_TRY(const std::vector<std::string> found, find(cluster, asked, arguments, loaded, control));
        std::vector<std::string> files(nodes.size(), found.front());
        for (std::size_t i = 0, next = 0; i < nodes.size(); ++i)
          if (reached[nodes[i]]) files[i] = found[next++];
        return files;
      };
}

}  // namespace

FindProfiles profile_finder(const TaskCaller& caller, const TaskSpec& spec, std::function<void()>* refine, bool* is_incomplete) {
  // Nothing can be kept beside standard input.
  if (spec.cluster.empty() || spec.cluster == "-" || spec.profile_source == ProfileSource::kThisHost) return {};
  FindProfiles find = node_profile_finder(caller, spec, refine, is_incomplete);
  if (spec.has_own_sources || spec.profile_source == ProfileSource::kEmulation) return find;
  return on_reached_nodes(std::move(find));
}

bool has_kept_profiles(const std::string& cluster_file) {
  return !cluster_file.empty() && is_folder(profiles_folder(cluster_file));
}

std::vector<std::string> kept_profiles(const TaskSpec& spec, const Cluster& cluster, const LoadedModel& loaded) {
  const PlanChoice& choice = spec.choice;
  const std::vector<std::string>& codecs = choice.question.tolerance && !choice.is_given() ? measured_codecs() : choice.codecs;
  const auto entry_of = [&](const Node& node) {
    const ProfileCache cache(profiles_folder(spec.cluster), loaded,
                             spec.profile_source == ProfileSource::kEmulation ? "" : node.name, codecs);
    auto entry = node.profile.empty() ? cache.find("") : ProfileCache::Entry{.file = node.profile};
    if (!entry) entry = cache.derive("");
    return entry;
  };
  const std::vector<bool> reached = reached_from_source(cluster);
  std::vector<std::string> profiles;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    auto entry = entry_of(cluster.nodes[node]);
    if (!entry && !reached[node]) entry = entry_of(cluster.nodes[static_cast<std::size_t>(cluster.source)]);
    if (!entry) return {};
    profiles.push_back(cluster.nodes[node].name + "=" + entry->file);
  }
  return profiles;
}

void note_profiles(const TaskCaller& caller, const std::vector<SiteProfile>& found, const std::string& folder,
                   std::string_view model, bool may_be_short) {
  const auto is_saved = [&](const SiteProfile& profile) {
    return !profile.error && profile.is_new && !is_inherited_profile(profile.file) && profile.file.starts_with(folder);
  };
  const auto count = std::count_if(found.begin(), found.end(), is_saved);
  if (count > 0) caller.note(fmt::format("profiled {}; saved in {}", printable(model), printable(folder, 400)));
  if (std::ranges::any_of(found, [](const SiteProfile& profile) { return profile.is_new && is_inherited_profile(profile.file); }))
    caller.note(fmt::format("{} has new weights in a known graph; a short run has confirmed its profile", printable(model)));
  if (may_be_short && std::ranges::any_of(found, &SiteProfile::is_short))
    caller.note(fmt::format("planning with a short profile of {}; the full one is measured in the background", printable(model)));
  std::set<std::string> notes;
  for (const SiteProfile& profile : found)
    if (!profile.error && !profile.note.empty() && notes.insert(profile.note).second) caller.note(profile.note);
}

}  // namespace tideline
