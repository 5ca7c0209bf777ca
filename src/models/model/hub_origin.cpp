#include "models/model/hub_origin.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/yaml.h"
#include "core/platform/files.h"
#include "models/model/model_impl.h"

namespace tideline {
namespace {

// The longest names give 400 bytes.
constexpr Bytes kOriginFileBytesMax = 4096;

}  // namespace

std::string write_hub_origin(const HubOrigin& origin) {
  return fmt::format("version: 1\nrepository: \"{}\"\ncommit: \"{}\"\nsha256: \"{}\"\nbytes: {}\n", origin.repository,
                     origin.commit, origin.hash.hex(), origin.bytes);
}

Result<HubOrigin> parse_hub_origin(std::string_view text) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, "origin"));
  TIDELINE_TRY(YamlMap map, root.map());
  TIDELINE_TRY(const std::int64_t version, map.required("version").integer());
  if (version != 1) return root.error(fmt::format("this build reads version 1, found {}", version));
  HubOrigin origin;
  TIDELINE_TRY(origin.repository, map.required("repository").text());
  TIDELINE_TRY(origin.commit, map.required("commit").text());
  TIDELINE_TRY(const std::string hash, map.required("sha256").text());
  TIDELINE_TRY(origin.hash, parse_sha256(hash));
  TIDELINE_TRY(const std::int64_t bytes, map.required("bytes").integer());
  if (bytes < 1 || std::cmp_greater(bytes, limits::kModelFileBytesMax)) return root.error("expected the size of an ONNX file");
  origin.bytes = static_cast<Bytes>(bytes);
  return origin;
}

std::optional<HubOrigin> read_hub_origin(const std::string& model_file) {
  const auto text = read_file(hub_origin_file(model_file), kOriginFileBytesMax);
  if (!text) return std::nullopt;
  auto origin = parse_hub_origin(*text);
  return origin ? std::optional(std::move(*origin)) : std::nullopt;
}

const HubOrigin* hub_origin_of(const Model& model) {
  const std::optional<HubOrigin>& origin = model.impl().hub_origin;
  return origin ? &*origin : nullptr;
}

}  // namespace tideline
