#include "planning/choose/read_inputs.h"

#include "core/base/limits.h"
#include "core/platform/source.h"
#include "planning/cluster/cluster_file.h"

namespace tideline {

Result<Cluster> read_cluster(const std::string& path) {
  TIDELINE_TRY(ClusterFile file, read_cluster_file(path));
  return std::move(file.cluster);
}

Result<Table> read_table(const std::string& path) {
  if (path != kStandardInput) return load_table(path);
  TIDELINE_TRY(const std::string text, read_source(path, limits::kConfigFileBytesMax));
  return parse_table(text, source_name(path));
}

}  // namespace tideline
