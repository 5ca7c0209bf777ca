#include "control/site/start_options.h"

#include "control/site/folder_edit.h"
#include "control/site/yaml_lists.h"
#include "core/base/limits.h"
#include "core/platform/files.h"
#include "core/yaml_edit/yaml_edit.h"
#include "planning/cluster/cluster.h"

namespace tideline::site {

Result<std::string> cluster_with_device(const std::string& file, std::size_t node, const std::string& device) {
  TIDELINE_TRY(const std::string text, read_file(file, limits::kYamlFileBytesMax));
  return edit_yaml(text, file, {"nodes", std::to_string(node), "device"},
                   device.empty() ? std::nullopt : std::optional(yaml_string(device)));
}

Status restore_start_options(const std::string& folder, const StartOptions& options, const CancelToken& cancel) {
  TIDELINE_TRY(const auto edit, FolderEdit::begin(folder, cancel));
  TIDELINE_TRY(Settings settings, read_settings(folder));
  settings.dashboard = options.dashboard;
  TIDELINE_CHECK_OK(edit->write(kSettingsFile, settings_yaml(settings)));
  if (!options.has_phone_login && has(folder, kPhoneLoginFile)) TIDELINE_CHECK_OK(edit->remove(kPhoneLoginFile));
  const std::string file = path_in(folder, kClusterFile);
  if (const auto cluster = load_cluster(file); cluster && options.device)
    if (const std::size_t node = node_index(*cluster, settings.own_node);
        node < cluster->nodes.size() && cluster->nodes[node].device != *options.device) {
      TIDELINE_TRY(const std::string text, cluster_with_device(file, node, *options.device));
      TIDELINE_CHECK_OK(edit->write(kClusterFile, text));
    }
  return edit->commit();
}

}  // namespace tideline::site
