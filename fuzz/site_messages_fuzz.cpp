// Any text as a site's report, which then goes through the server's table and overview; and as the server's orders and manifests.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include <nlohmann/json.hpp>

#include "control/multisite/overview.h"

using namespace tideline;
using namespace tideline::multisite;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto orders = decode_orders(text); orders && !decode_orders(encode(*orders))) std::abort();
  if (const auto manifest = decode_manifest(text))
    for (const VersionFile& file : manifest->files)
      if (file.name.empty() || file.name.starts_with('/') || ("/" + file.name + "/").find("/../") != std::string::npos)
        std::abort();
  const auto report = decode_report(text);
  if (!report) return 0;
  SiteTable table({}, {});
  table.set({.sites = {{"north", {}}}}, {.wanted = {.number = 1}, .first = "north"});
  if (!table.see("north", *report, {{}, 1})) std::abort();
  metrics::Exposition metrics;
  add_site_metrics(table, metrics);
  // dump() throws on invalid UTF-8.
  const std::string overview = overview_json(table).dump();
  if (overview.size() > 8000 || metrics.text().size() > 8000) std::abort();
  return 0;
}
