#include "missing_profiles.h"

#include <algorithm>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/error_kinds.h"
#include "core/base/text.h"
#include "model_options.h"
#include "trust_option.h"

namespace tideline::app {
namespace {

FindProfiles finder(const Context& context, const std::string& cluster_file, bool is_local,
                    std::function<void()>* refine = nullptr) {
  // Nothing can be kept beside standard input.
  if (cluster_file == "-") return {};
  return [&context, folder = profiles_folder(cluster_file), is_local, refine](
             const Cluster& cluster, const std::vector<std::size_t>& nodes, const PlanInputArguments& arguments,
             const LoadedModel& loaded, const Control& control) -> Result<std::vector<std::string>> {
    const SiteProfileOptions options{.folder = folder,
                                     .time = Millis{arguments.profile_seconds * 1e3},
                                     .codecs = arguments.codecs,
                                     .may_be_short = refine != nullptr && arguments.profile_seconds > kWaitedSecondsMax,
                                     .policy = arguments.policy};
    const auto transport = make_node_transport(context.credentials);
    const auto found = is_local ? local_profiles(cluster, nodes, loaded, options, control)
                                : site_profiles(cluster, nodes, arguments.model, loaded, *transport, options, control);
    std::vector<std::string> files(nodes.size());
    if (!found && found.error().code == ErrorCode::kCancelled) return found.error();
    if (found)
      for (const SiteProfile& each : *found)
        if (each.error && is_denial(each.error->code)) return *each.error;
    if (!found) {
      print_note(context, fmt::format("{}; profiling this host instead", printable(found.error().message, 400)));
      return files;
    }
    note_profiles(context, *found, folder, loaded.model.graph().name, options.may_be_short);
    if (options.may_be_short && std::ranges::any_of(*found, &SiteProfile::is_short))
      *refine = [&context, cluster, nodes, model = arguments.model, &loaded, options, earlier = *refine] {
        // The model comes before its variants.
        if (earlier) earlier();
        (void)site_profiles(cluster, nodes, model, loaded, *make_node_transport(context.credentials), options,
                            {.cancel = context.interrupted});
      };
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      files[i] = (*found)[i].file;
      if (!(*found)[i].error) continue;
      files[i].clear();
      print_note(context, fmt::format("{}; profiling this host instead", printable((*found)[i].error->message, 800)));
    }
    return files;
  };
}

}  // namespace

FindProfiles profiles_of_nodes(const Context& context, const std::string& cluster_file) {
  return finder(context, cluster_file, false);
}
FindProfiles profiles_of_this_machine(const Context& context, const std::string& cluster_file) {
  return finder(context, cluster_file, true);
}

FindProfiles short_profiles_of_nodes(const Context& context, const std::string& cluster_file, std::function<void()>& refine) {
  return finder(context, cluster_file, false, &refine);
}

void note_profiles(const Context& context, const std::vector<SiteProfile>& found, const std::string& folder,
                   std::string_view model, bool may_be_short) {
  const auto is_new = [](const SiteProfile& profile) { return !profile.error && profile.is_new; };
  const auto count = std::count_if(found.begin(), found.end(), is_new);
  if (count > 0) print_note(context, fmt::format("profiled {}; saved in {}", printable(model), printable(folder, 400)));
  if (may_be_short && std::ranges::any_of(found, &SiteProfile::is_short))
    print_note(context,
               fmt::format("planning with a short profile of {}; the full one is measured in the background", printable(model)));
  std::set<std::string> notes;
  for (const SiteProfile& profile : found)
    if (!profile.error && !profile.note.empty() && notes.insert(profile.note).second) print_note(context, profile.note);
}

}  // namespace tideline::app
