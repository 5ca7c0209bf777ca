#include "core/base/module_tags.h"

#include <algorithm>
#include <array>

namespace tideline {
namespace {

// tools/tidy checks that every tag in the sources is listed. Keep those that an earlier release may send.
constexpr auto kModuleTags = std::to_array<std::string_view>(
    {"adapt",    "address",  "batch",     "bottleneck", "calibrate",   "camera",   "client",   "cluster", "codec",
     "compress", "control",  "cost",      "data",       "engine",      "evaluate", "events",   "exits",   "files",
     "fleet",    "fork",     "frames",    "frigate",    "hash",        "http",     "image",    "input",   "kube",
     "local",    "model",    "neurons",   "node",       "noise",       "npy",      "operator", "output",  "page",
     "peer",     "pipeline", "place",     "plan",       "power",       "predict",  "privacy",  "process", "profile",
     "profiles", "reading",  "readings",  "runtime",    "safetensors", "schedule", "segment",  "sim",     "simulate",
     "sound",    "store",    "stream",    "streams",    "strips",      "table",    "tensor",   "tiles",   "tls",
     "together", "train",    "transport", "trust",      "two-party",   "units",    "wire",     "zoo"});

// The length of the tag at the start of `text` together with its separator, or 0.
std::size_t module_tag_length(std::string_view text) {
  for (const std::string_view tag : kModuleTags) {
    if (!text.substr(1).starts_with(tag)) continue;
    for (const std::string_view end : {"] ", "]: "})
      if (text.substr(1 + tag.size()).starts_with(end)) return 1 + tag.size() + end.size();
  }
  return 0;
}

}  // namespace

std::string without_tags(std::string_view text) {
  constexpr std::string_view kBeforeWord = " \n(\"";
  std::string shown;
  shown.reserve(text.size());
  while (!text.empty()) {
    const bool may_be_tag = text.front() == '[' && (shown.empty() || kBeforeWord.find(shown.back()) != std::string_view::npos);
    const std::size_t length = may_be_tag ? module_tag_length(text) : 0;
    if (length == 0) shown += text.front();
    text.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return shown;
}

std::vector<std::string> without_tags(std::vector<std::string> messages) {
  for (std::string& message : messages) message = without_tags(message);
  return messages;
}

}  // namespace tideline
