#include "node/streams/sinks_file.h"

#include <filesystem>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/yaml.h"
#include "core/platform/files.h"

namespace tideline::streams {

Result<NamedSinks> parse_sinks(std::string_view yaml, const std::string& name) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(yaml, name));
  TIDELINE_TRY(const YamlMap map, root.map());
  NamedSinks sinks;
  for (const auto& [key, node] : map.entries()) {
    if (!is_name(key)) return node.error(fmt::format("'{}': a sink name must be {}", shown_value(key), kNameRule));
    if (sinks.size() == limits::kAnswerSinksMax)
      return node.error(fmt::format("one node has at most {} sinks", limits::kAnswerSinksMax));
    TIDELINE_TRY(answers::AnswerSink sink, answers::read_answer_sink(node));
    if (sink.kind == answers::AnswerSink::Kind::kFile && sink.target == "-")
      return node.error("a node does not write events to its standard output: name a file");
    sinks[key] = std::move(sink);
  }
  if (sinks.empty()) return root.error("expected sinks, each as `name: {mqtt: HOST:PORT}` or another sink entry");
  return sinks;
}

Result<NamedSinks> load_sinks(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(NamedSinks sinks, parse_sinks(text, path));
  const std::string folder = std::filesystem::absolute(path).parent_path().string();
  for (auto& [name, sink] : sinks) answers::resolve_paths(sink, folder);
  return sinks;
}

}  // namespace tideline::streams
