#include "planning/choose/read_inputs.h"

#include "core/base/limits.h"
#include "core/platform/source.h"

namespace tideline {

Result<Cluster> read_cluster(const std::string& path) {
  if (path != kStandardInput) return load_cluster(path);
  TIDELINE_TRY(const std::string text, read_source(path, limits::kYamlFileBytesMax));
  return parse_cluster(text, source_name(path));
}

Result<Table> read_table(const std::string& path) {
  if (path != kStandardInput) return load_table(path);
  TIDELINE_TRY(const std::string text, read_source(path, limits::kConfigFileBytesMax));
  return parse_table(text, source_name(path));
}

}  // namespace tideline
