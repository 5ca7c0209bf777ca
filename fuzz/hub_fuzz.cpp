// Any bytes as a model's name, as each reply of the hub and as a record of the cache. No accepted path leaves its folder.
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <string_view>

#include "core/http_client/retry.h"
#include "models/hub/listing.h"
#include "models/model/hub_origin.h"

using namespace tideline;

namespace {

void require(bool holds) {
  if (!holds) std::abort();
}

void require_inside(const std::string& path) {
  require(path.find('\0') == std::string::npos);
  require((std::filesystem::path("/cache") / path).lexically_normal().string() == "/cache/" + path);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto reference = hub::parse_reference(text)) {
    require(hub::to_string(*reference) == text);
    require_inside(reference->repository() + "/" + reference->file);
  }
  if (const auto commit = hub::parse_commit(text)) require_inside(*commit);
  require(hub::next_page_query(text).size() <= size);
  require(http_client::rate_limit_delay(text) <= http_client::kRetryAfterMax);
  if (const auto files = hub::parse_tree(text)) {
    for (const hub::File& file : *files) require_inside(file.path);
    if (const auto model = hub::choose_model({.owner = "o", .name = "n"}, *files))
      (void)hub::companions_of(*model, {files->back().path}, *files);
  }
  if (const auto snapshot = hub::parse_snapshot(text)) {
    for (const hub::File& file : snapshot->files) require_inside(snapshot->commit + "/" + file.path);
    const auto again = hub::parse_snapshot(hub::write_snapshot(*snapshot));
    require(again && *again == *snapshot);
  }
  if (const auto origin = parse_hub_origin(text)) require(origin->bytes > 0);
  return 0;
}
