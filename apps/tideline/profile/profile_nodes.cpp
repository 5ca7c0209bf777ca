#include "profile_nodes.h"

#include <numeric>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/api/site_profiles.h"
#include "core/base/error_json.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/load/variants.h"
#include "options/model_options.h"
#include "options/trust_option.h"
#include "planning/choose/choose.h"
#include "planning/choose/profile_file.h"
#include "planning/choose/source_node.h"
#include "planning/profile/profile.h"

namespace tideline::app {
namespace {

using report::Table;

Result<std::vector<std::size_t>> nodes_of(const Cluster& cluster, const std::vector<std::string>& names) {
  std::vector<std::size_t> nodes(cluster.nodes.size());
  std::iota(nodes.begin(), nodes.end(), 0);
  if (names.empty()) return nodes;
  nodes.clear();
  for (const std::string& name : names) {
    nodes.push_back(node_index(cluster, name));
    if (nodes.back() == cluster.nodes.size())
      return Error{ErrorCode::kInvalidArgument, fmt::format("--node {}: the cluster has no such node", printable(name))};
  }
  return nodes;
}

}  // namespace

Status profile_nodes(Context& context, const ProfileNodesArguments& arguments) {
  TIDELINE_TRY(const SourcedCluster sourced, read_with_source(arguments.cluster, {}));
  const Cluster& cluster = sourced.cluster;
  TIDELINE_TRY(const std::vector<std::size_t> nodes, nodes_of(cluster, arguments.nodes));
  TIDELINE_TRY(LoadedModel loaded, load_model(arguments.model, StepBar(context).control()));
  TIDELINE_CHECK_OK(load_variants(loaded, arguments.model, 0, StepBar(context).control()));
  note_made_up(context, loaded.made_up_inputs);
  print_note(context, loaded.width_note);
  const SiteProfileOptions options{
      .folder = profiles_folder(arguments.cluster), .time = arguments.time, .codecs = arguments.codecs, .anew = true};
  const auto transport = make_node_transport(context.access());
  TIDELINE_TRY(std::vector<SiteProfile> found,
               site_profiles(cluster, nodes, arguments.model, loaded, *transport, options, StepBar(context).control()));
  for (const LoadedVariant& variant : loaded.variants) {
    TIDELINE_TRY(const std::vector<SiteProfile> own,
                 site_profiles(cluster, nodes, variant_arguments(arguments.model, variant.name, variant.file), *variant.loaded,
                               *transport, options, StepBar(context).control()));
    for (std::size_t i = 0; i < nodes.size(); ++i)
      if (own[i].error && !found[i].error)
        found[i].error = with_context(*own[i].error, fmt::format("variant '{}'", variant.name));
  }
  Table table({{"node", "node", Table::kLeft},
               {"whole model", "whole_ms"},
               {"+-", "spread_ms"},
               {"memory", "memory_bytes"},
               {"threads", "threads"},
               {"profile", "file", Table::kLeft}});
  nlohmann::json json = nlohmann::json::array();
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    const std::string& name = cluster.nodes[nodes[i]].name;
    if (found[i].error) {
      table.add({name});
      table.add_note("  " + printable(found[i].error->message, kMessageBytesMax));
      json.push_back({{"node", name}, {"file", nullptr}, {"error", error_json(*found[i].error)}});
      if (context.exit_code == kExitOk) context.exit_code = exit_code_of(*found[i].error);
      continue;
    }
    TIDELINE_TRY(const Profile profile, read_profile_file(found[i].file));
    table.add({name,
               {format_millis(profile.whole), profile.whole.count()},
               {format_millis(profile.whole_spread), profile.whole_spread.count()},
               {format_bytes(profile.whole_memory_bytes), static_cast<double>(profile.whole_memory_bytes)},
               profile.threads,
               {printable(found[i].file, 400), found[i].file}});
    json.push_back({{"node", name},
                    {"file", found[i].file},
                    {"whole_ms", profile.whole.count()},
                    {"whole_memory_bytes", profile.whole_memory_bytes},
                    {"threads", profile.threads},
                    {"engine", profile.engine},
                    {"host", profile.host}});
  }
  if (context.output == Output::kJson)
    fmt::print("{}\n", nlohmann::json{{"model", loaded.model.graph().name}, {"nodes", std::move(json)}}.dump(
                           2, ' ', false, nlohmann::json::error_handler_t::replace));
  else
    print_table(context, table);
  return {};
}

}  // namespace tideline::app
